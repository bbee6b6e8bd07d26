"""Handles requests for objects, with one method per verb: decode the request, execute it, encode the response."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import TypeAlias

import msgspec
import orjson

from ha.http import Request, Response, StreamingResponse, Tunnel
from ha.model.controlplane.apiserver.access.control import AccessControl
from ha.model.controlplane.apiserver.access.reviews import answer_review
from ha.model.controlplane.apiserver.applying import manager_of, names_manager, parse_apply
from ha.model.controlplane.apiserver.codec import codec_of
from ha.model.controlplane.apiserver.computed import ComputedObjects
from ha.model.controlplane.apiserver.decoding import Decoder, add_warnings
from ha.model.controlplane.apiserver.deletion import DeleteOptions, Deletion
from ha.model.controlplane.apiserver.eviction import Eviction
from ha.model.controlplane.apiserver.health import Health
from ha.model.controlplane.apiserver.list_options import parse_list_options
from ha.model.controlplane.apiserver.negotiation import (
    APPLY,
    HEADERS,
    check_kind,
    decode_body,
    decode_object,
    json_response,
    media_type_of,
    negotiate,
    require_object,
)
from ha.model.controlplane.apiserver.node_proxy import NodeProxy
from ha.model.controlplane.apiserver.ownership import Manager, apply
from ha.model.controlplane.apiserver.patching import parse_patch
from ha.model.controlplane.apiserver.pod_security import ENFORCE
from ha.model.controlplane.apiserver.proxying import Proxy
from ha.model.controlplane.apiserver.reading import Reader, initializing
from ha.model.controlplane.apiserver.registry import Part, Registry, Transform, WriteResult
from ha.model.controlplane.apiserver.representation import Representation, make_representation
from ha.model.controlplane.apiserver.routing import Route
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.controlplane.apiserver.subresources import (
    EVICTION,
    SCALE,
    bind,
    finalize,
    scale_of,
    set_replicas,
    update_ephemeral_containers,
    update_scale,
)
from ha.model.controlplane.apiserver.watching import Watches
from ha.model.kube import errors
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import API_SERVICE, BINDING, NAMESPACE, TOKEN_REQUEST, Kind, Object
from ha.model.kube.meta import labels_of, timestamp
from ha.model.kube.patch import PatchSyntaxError
from ha.world import Credentials, Network, with_tls

_Handler: TypeAlias = Callable[[Request, Strategy, Route], Awaitable[Response | StreamingResponse]]
_Writer: TypeAlias = Callable[[Request, Strategy, Route, Decoder], Awaitable[Response]]


class Handlers:
    def __init__(
        self,
        registry: Registry,
        reader: Reader,
        watches: Watches,
        health: Health,
        net: Network,
        kubelet_tls: Credentials | None,
        access: AccessControl,
    ) -> None:
        self._registry = registry
        self._reader = reader
        self._watches = watches
        self._deletion = Deletion(registry)
        self._eviction = Eviction(registry, reader, self._deletion)
        self._access = access
        self._node_proxy = NodeProxy(reader, net, kubelet_tls)
        self._proxy = Proxy(registry, reader, net, kubelet_tls)
        self._computed = ComputedObjects(registry, reader, health, with_tls(net, kubelet_tls))
        self._verbs: Mapping[str, _Handler] = {
            "GET": self._get,
            "LIST": self._list,
            "WATCH": self._watch,
            "POST": self._write,
            "PUT": self._write,
            "PATCH": self._write,
            "DELETE": self._delete,
            "DELETECOLLECTION": self._delete_collection,
        }
        self._writes: Mapping[str, _Writer] = {"POST": self._post, "PUT": self._put, "PATCH": self._patch}

    async def handle(self, request: Request, route: Route, verb: str) -> Response | StreamingResponse | Tunnel:
        """Raises ApiError."""
        if verb == "CONNECT":
            return await self._node_proxy.connect(request, route)
        if route.subresource == "proxy":
            return await self._proxy.forward(request, route)
        if route.kind.computed or (route.kind is API_SERVICE and verb in ("GET", "LIST")):
            return await self._computed.respond(request, route, verb)
        if route.kind == BINDING:
            return await self._post_binding(request, route)
        if not route.kind.storable:
            return await self._post_review(request, route)
        strategy = self._registry.strategies.get(route.kind)
        if strategy is None:  # its definition changed during authorization
            raise initializing()
        response = await self._verbs[verb](request, strategy, route)
        if strategy.deprecation and isinstance(response, Response):
            response = add_warnings(response, [strategy.deprecation])
        return response

    async def _write(self, request: Request, strategy: Strategy, route: Route) -> Response:
        decoder = Decoder(request)
        return decoder.add_warnings(await self._writes[request.method](request, strategy, route, decoder))

    async def _post(self, request: Request, strategy: Strategy, route: Route, decoder: Decoder) -> Response:
        if route.subresource == "binding":
            return await self._post_binding(request, route)
        if route.subresource == "eviction":
            return await self._post_eviction(request, route, decoder)
        if route.subresource == "token":
            return await self._post_token(request, route, decoder)
        body = decoder.decode(route.kind, decode_object(request, route.kind))
        return await self._create(request, strategy, route, body)

    async def _create(self, request: Request, strategy: Strategy, route: Route, body: Object) -> Response:
        (body.get("metadata") or {}).pop("managedFields", None)
        manager = manager_of(request, "") if names_manager(request) else None
        result = await self._registry.create(
            strategy,
            route.namespace,
            body,
            manager=manager,
            admit=self._access.admission(request, route),
            dry_run=_dry_run(request),
        )
        return self._respond(request, strategy, result)

    async def _get(self, request: Request, strategy: Strategy, route: Route) -> Response:
        assert route.name is not None, "a get has a name"
        version = request.query.get("resourceVersion", "") if "?" in request.target else ""
        entry = await self._reader.get(strategy, route.namespace, route.name, version)
        if route.subresource == "scale":
            return self._respond_scale(request, strategy, strategy.codec.decode(entry.raw, entry.revision))
        return json_response(request, self._represent(request, route.kind).encode(entry.raw, entry.revision))

    async def _list(self, request: Request, strategy: Strategy, route: Route) -> Response:
        listed = await self._reader.list(strategy, route.namespace, parse_list_options(request.query))
        return json_response(request, self._represent(request, route.kind, is_list=True).encode_list(listed))

    async def _watch(self, request: Request, strategy: Strategy, route: Route) -> StreamingResponse:
        options, representation = parse_list_options(request.query), self._represent(request, route.kind)
        watcher = await self._watches.start(strategy, route.namespace, options, representation)
        return StreamingResponse(200, watcher.run, headers=HEADERS)

    async def _put(self, request: Request, strategy: Strategy, route: Route, decoder: Decoder) -> Response:
        assert route.name is not None, "a put has a name"
        manager = manager_of(request, route.subresource)
        if route.subresource == "scale":
            scale = decoder.decode(SCALE, decode_object(request, SCALE))
            return await self._scale(request, strategy, route, lambda _old: scale, manager)
        body = decoder.decode(route.kind, decode_object(request, route.kind))
        self._registry.accept(strategy, route.namespace, body)
        if route.name != body["metadata"].setdefault("name", route.name):
            raise _name_mismatch(body, route.name)
        if route.subresource == "finalize":
            result = await self._registry.update(strategy, None, route.name, finalize(body), part="all")
            return self._respond(request, strategy, result)
        try:
            return await self._update(request, strategy, route, lambda _old: _copy(body), manager)
        except ApiError as error:
            creates = strategy.allow_create_on_update and not route.subresource
            if error.status != 404 or not creates or body["metadata"].get("resourceVersion"):
                raise
        return await self._create(request, strategy, route, body)

    async def _patch(self, request: Request, strategy: Strategy, route: Route, decoder: Decoder) -> Response:
        assert route.name is not None, "a patch has a name"
        if media_type_of(request) == APPLY:
            return await (self._apply_scale if route.subresource == "scale" else self._apply)(
                request, strategy, route, decoder
            )
        is_scale = route.subresource == "scale"
        kind = SCALE if is_scale else route.kind
        manager = manager_of(request, route.subresource)
        patch = parse_patch(request, kind)

        def transform(old: Object) -> Object:
            patched = patch(old)
            check_kind(patched, kind)
            new = decoder.decode_patched(kind, patched, request.body)
            if not is_scale:
                self._registry.accept(strategy, route.namespace, new)
                if new["metadata"].get("name") != route.name:
                    raise _name_mismatch(new, str(route.name))
            return new

        return await (self._scale if is_scale else self._update)(request, strategy, route, transform, manager)

    async def _apply(self, request: Request, strategy: Strategy, route: Route, decoder: Decoder) -> Response:
        """Apply a configuration. Create the object if it does not exist."""
        if route.subresource not in {"", "status"}:
            raise errors.unsupported_media_type()
        applied = parse_apply(request, route.subresource)
        check_kind(applied.config, route.kind)
        config = decoder.decode_applied(route.kind, applied.config)
        self._registry.accept(strategy, route.namespace, config)
        if route.name != config["metadata"].setdefault("name", route.name):
            raise _name_mismatch(config, str(route.name))
        parts = {"apiVersion", "kind", "metadata", "status"} if route.subresource else config.keys() - {"status"}
        config = {name: value for name, value in config.items() if name in parts or not strategy.has_status}

        def transform(old: Object) -> Object:
            now = timestamp(self._registry.wall_clock())
            try:
                new = apply(old, _copy(config), route.kind, applied.manager, force=applied.force, now=now)
            except PatchSyntaxError as error:
                raise errors.bad_request(str(error)) from error
            return decoder.decode(route.kind, new) if route.subresource else new

        while True:
            try:
                return await self._update(request, strategy, route, transform, None)
            except ApiError as error:
                if error.status != 404 or route.subresource:
                    raise
            with Tolerating("AlreadyExists"):
                result = await self._registry.create(
                    strategy,
                    route.namespace,
                    transform({}),
                    admit=self._access.admission(request, route),
                    dry_run=_dry_run(request),
                )
                return self._respond(request, strategy, result)

    async def _apply_scale(self, request: Request, strategy: Strategy, route: Route, decoder: Decoder) -> Response:
        """Handle server-side apply of a Scale: apply only its replica count to the workload."""
        assert route.name is not None, "a scale has a name"
        applied = parse_apply(request, route.subresource)
        check_kind(applied.config, SCALE)
        scale = decoder.decode_applied(SCALE, applied.config)
        if "replicas" not in scale.get("spec", {}):
            raise errors.bad_request("an applied Scale needs spec.replicas")
        config = set_replicas({"metadata": {}}, route.name, scale, strategy.scale)
        now = timestamp(self._registry.wall_clock())

        def transform(old: Object) -> Object:
            return apply(old, _copy(config), route.kind, applied.manager, force=applied.force, now=now)

        result = await self._registry.update(
            strategy, route.namespace, route.name, transform, dry_run=_dry_run(request)
        )
        return self._respond_scale(request, strategy, strategy.codec.decode(result.raw, result.revision))

    async def _update(
        self, request: Request, strategy: Strategy, route: Route, transform: Transform, manager: Manager | None
    ) -> Response:
        assert route.name is not None, "an update has a name"
        part: Part = "status" if route.subresource in {"approval", "status"} else "main"
        if route.subresource == "ephemeralcontainers":
            level = labels_of(await self._reader.read(NAMESPACE, None, str(route.namespace))).get(ENFORCE, "")
            part, transform = "all", update_ephemeral_containers(transform, route.name, level)
        result = await self._registry.update(
            strategy,
            route.namespace,
            route.name,
            transform,
            part=part,
            manager=manager,
            begins_tracking=names_manager(request),
            admit=self._access.admission(request, route),
            dry_run=_dry_run(request),
        )
        return self._respond(request, strategy, result)

    async def _scale(
        self, request: Request, strategy: Strategy, route: Route, transform_scale: Transform, manager: Manager
    ) -> Response:
        assert route.name is not None, "a scale has a name"
        transform = update_scale(route.name, transform_scale, strategy.scale)
        result = await self._registry.update(
            strategy, route.namespace, route.name, transform, manager=manager, dry_run=_dry_run(request)
        )
        return self._respond_scale(request, strategy, strategy.codec.decode(result.raw, result.revision))

    async def _post_binding(self, request: Request, route: Route) -> Response:
        binding = Decoder(request).decode(BINDING, decode_object(request, BINDING))
        name = route.name or (binding.get("metadata") or {}).get("name", "")
        assert route.namespace is not None, "bindings are namespaced"
        await bind(self._registry, route.namespace, name, binding, dry_run=_dry_run(request))
        return json_response(request, orjson.dumps({**_SUCCESS, "code": 201}), 201)

    async def _post_eviction(self, request: Request, route: Route, decoder: Decoder) -> Response:
        body = decode_body(request, EVICTION.kind)
        if isinstance(body, dict) and body.get("apiVersion") == "policy/v1beta1":  # from old versions of kubectl
            body["apiVersion"] = EVICTION.api_version
        eviction = decoder.decode(EVICTION, require_object(request, body, EVICTION))
        assert route.namespace is not None, "Pods are namespaced"
        assert route.name is not None, "an eviction has a name"
        options = _to_delete_options(request, eviction.get("deleteOptions") or {})
        await self._eviction.evict(route.namespace, route.name, options)
        return json_response(request, orjson.dumps({**_SUCCESS, "code": 201}), 201)

    async def _post_review(self, request: Request, route: Route) -> Response:
        review = Decoder(request).decode(route.kind, decode_object(request, route.kind))
        return json_response(request, orjson.dumps(await answer_review(self._access, route, review)), 201)

    async def _post_token(self, request: Request, route: Route, decoder: Decoder) -> Response:
        assert route.namespace is not None, "ServiceAccounts are namespaced"
        assert route.name is not None, "a subresource has a name"
        body = decoder.decode(TOKEN_REQUEST, decode_object(request, TOKEN_REQUEST))
        issued = await self._access.tokens.issue(route.user, route.namespace, route.name, body.get("spec") or {})
        return json_response(request, orjson.dumps(issued), 201)

    async def _delete(self, request: Request, strategy: Strategy, route: Route) -> Response:
        assert route.name is not None, "a delete has a name"
        admit = self._access.admission(request, route)
        result = await self._deletion.delete(strategy, route.namespace, route.name, _delete_options(request), admit)
        if result.deleted and not strategy.returns_deleted:
            return json_response(request, orjson.dumps(_deletion_status(route.kind, route.name, result.uid)))
        return self._respond(request, strategy, result)

    async def _delete_collection(self, request: Request, strategy: Strategy, route: Route) -> Response:
        """List objects and delete them one by one. An object that another client has deleted is no error."""
        options = parse_list_options(request.query)
        delete = _delete_options(request)
        listed = await self._reader.list(strategy, route.namespace, options)
        for entry in listed.entries:
            namespace, _, name = entry.path.rpartition("/")
            with Tolerating(404):
                await self._deletion.delete(
                    strategy, namespace or None, name, delete, self._access.admission(request, route)
                )
        return json_response(request, self._represent(request, route.kind, is_list=True).encode_list(listed))

    def _respond(self, request: Request, strategy: Strategy, result: WriteResult) -> Response:
        body = self._represent(request, strategy.kind).encode(result.raw, result.revision)
        response = json_response(request, body, 201 if result.created else 200)
        return add_warnings(response, strategy.warn(orjson.loads(result.raw))) if strategy.warn else response

    def _respond_scale(self, request: Request, strategy: Strategy, obj: Object) -> Response:
        scale = scale_of(obj, strategy.scale)
        return json_response(request, orjson.dumps(self._represent(request, SCALE).convert(scale)))

    def _represent(self, request: Request, kind: Kind, *, is_list: bool = False) -> Representation:
        form = negotiate(request, is_list=is_list)
        return make_representation(form, codec_of(kind), self._registry.wall_clock)


_SUCCESS: Object = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}


def _deletion_status(kind: Kind, name: str, uid: str) -> Object:
    details = {"name": name, "group": kind.group, "kind": kind.plural, "uid": uid}
    return {**_SUCCESS, "details": {k: v for k, v in details.items() if v}}


def _copy(obj: Object) -> Object:
    copied: Object = orjson.loads(orjson.dumps(obj))
    return copied


def _name_mismatch(body: Object, name: str) -> ApiError:
    given = body["metadata"].get("name", "")
    return errors.bad_request(f"the name of the object ({given}) does not match the name on the URL ({name})")


def _dry_run(request: Request) -> bool:
    wanted = request.query.get("dryRun", "") if "dryRun" in request.target else ""
    if wanted not in {"", "All"}:
        raise errors.bad_request(f'dryRun: Unsupported value: "{wanted}": supported values: "All"')
    return wanted == "All"


def _delete_options(request: Request) -> DeleteOptions:
    """Read the options from the body, and from the query those that the body does not have."""
    body = decode_body(request, "DeleteOptions") if request.body else {}
    query = request.query
    merged = dict(body) if isinstance(body, dict) else {}
    if "gracePeriodSeconds" in query:
        merged.setdefault("gracePeriodSeconds", query["gracePeriodSeconds"])
    if "propagationPolicy" in query:
        merged.setdefault("propagationPolicy", query["propagationPolicy"])
    return _to_delete_options(request, merged)


def _to_delete_options(request: Request, fields: Object) -> DeleteOptions:
    given = {name: value for name, value in fields.items() if value is not None or name != "preconditions"}
    if _dry_run(request):
        given.setdefault("dryRun", ["All"])
    try:
        return msgspec.convert(given, DeleteOptions, strict=False)
    except msgspec.ValidationError as error:
        raise errors.bad_request(f"DeleteOptions cannot be handled: {error}") from error
