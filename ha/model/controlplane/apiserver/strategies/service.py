"""Services, Endpoints and EndpointSlices.

A Service holds a unique cluster IP, and unique node ports for some types. Each of them is a key in the store: a claim.
The transaction that creates the Service creates the claim if it does not exist, and the deletion of the Service deletes
it. So two API servers never allocate the same address, a crash leaks none, and no repair loop is needed. Upstream 1.32
keeps an IPAddress object per address for the same reason. Earlier versions kept a bitmap of the range, which needed
repairs.

Addresses are drawn at random from the upper part of the range, as upstream does, because people choose addresses from
the lower part.
"""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network

from ha.model.controlplane.apiserver.messages import omit_empty
from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.controlplane.apiserver.validation import check_ip, check_labels, check_name
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import ENDPOINT_SLICE, ENDPOINTS, SERVICE, Object
from ha.model.kube.meta import object_key
from ha.world import Random

_TYPES = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")
_PROTOCOLS = ("SCTP", "TCP", "UDP")
_AFFINITIES = ("ClientIP", "None")
_POLICIES = ("Cluster", "Local")
_EXTERNAL = ("LoadBalancer", "NodePort")
"""The types that clients outside the cluster can reach."""
_NODE_PORTS = range(30000, 32768)
_AFFINITY_TIMEOUT_S, _AFFINITY_TIMEOUT_MAX_S = 10800, 86400
_IP_CLAIMS = "/registry/ranges/serviceips/"
_PORT_CLAIMS = "/registry/ranges/servicenodeports/"
_ADDRESS_TYPES = ("FQDN", "IPv4", "IPv6")
_ADDRESSES_MAX = 100


def services(cidr: str, random: Random) -> Strategy:
    """`cidr` is the range of cluster IPs."""
    network = IPv4Network(cidr)

    def allocate(service: Object) -> None:
        spec = service["spec"]
        if spec["type"] == "ExternalName":
            return
        if not spec.get("clusterIP"):
            spec["clusterIP"] = _draw_ip(network, random)
        spec["clusterIPs"] = [spec["clusterIP"]]
        if spec["type"] in _EXTERNAL:
            for port in spec.get("ports") or []:
                port["nodePort"] = port.get("nodePort") or random.choice(_NODE_PORTS)

    return Strategy(
        kind=SERVICE,
        name_rule="label-1035",
        prepare_for_create=lambda service: service.update(status={"loadBalancer": {}}),
        default=_default_service,
        validate=lambda service: _validate_service(service, network),
        prepare_for_update=_keep_allocated_values,
        validate_update=_validate_service_update,
        fields=_service_fields,
        field_names=frozenset({"spec.clusterIP", "spec.type"}),
        has_field_conversion=True,
        allocate=allocate,
        claims=_claims,
        claim_error=_claim_error,
        deleted_with=lambda service: [ENDPOINTS.key(*object_key(service))],  # also without an active controller
        allow_create_on_update=True,
        returns_deleted=True,
    )


def _draw_ip(network: IPv4Network, random: Random) -> str:
    """Return an address above the lower band of the range. A small range has no lower band."""
    usable = network.num_addresses - 2
    band = min(max(16, network.num_addresses // 16), 256) if usable > 32 else 0
    return str(network.network_address + 1 + band + random.randrange(usable - band))


def _claims(service: Object) -> list[str]:
    spec = service.get("spec") or {}
    ip = spec.get("clusterIP")
    keys = [_IP_CLAIMS + ip] if ip and ip != "None" and spec.get("type") != "ExternalName" else []
    ports = {p["nodePort"] for p in spec.get("ports") or [] if p.get("nodePort")}
    return keys + [f"{_PORT_CLAIMS}{port}" for port in sorted(ports)]


def _claim_error(claim: str) -> Cause:
    value = claim.rpartition("/")[2]
    if claim.startswith(_PORT_CLAIMS):
        return Cause.invalid("spec.ports[0].nodePort", int(value), "provided port is already allocated")
    why = f"failed to allocate IP {value}: provided IP is already allocated"
    return Cause.invalid_text("spec.clusterIPs", f'[]string{{"{value}"}}', why)


def _default_service(service: Object) -> None:
    spec = service.setdefault("spec", {})
    omit_empty("ServiceSpec", spec)
    spec.setdefault("type", "ClusterIP")
    spec.setdefault("sessionAffinity", "None")
    if spec["type"] != "ExternalName":
        spec.setdefault("ipFamilies", ["IPv4"])
        spec.setdefault("ipFamilyPolicy", "SingleStack")
        spec.setdefault("internalTrafficPolicy", "Cluster")
    if spec["type"] in _EXTERNAL:
        spec.setdefault("externalTrafficPolicy", "Cluster")
    if spec["type"] == "LoadBalancer":
        spec.setdefault("allocateLoadBalancerNodePorts", True)
    if spec["sessionAffinity"] == "ClientIP":
        config = spec.setdefault("sessionAffinityConfig", {}).setdefault("clientIP", {})
        config.setdefault("timeoutSeconds", _AFFINITY_TIMEOUT_S)
    else:
        spec.pop("sessionAffinityConfig", None)
    for port in spec.get("ports") or []:
        port.setdefault("protocol", "TCP")
        if "port" in port:
            port["targetPort"] = port.get("targetPort") or port["port"]


def _keep_allocated_values(new: Object, old: Object) -> None:
    """Keep allocated values that an update omits, unless the new type does not have them."""
    spec, before = new["spec"], old["spec"]
    if spec["type"] == "ExternalName":
        for field in ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "internalTrafficPolicy"):
            spec.pop(field, None)
    elif not spec.get("clusterIP") and before.get("clusterIP"):
        spec["clusterIP"] = before["clusterIP"]
        spec["clusterIPs"] = before.get("clusterIPs", [before["clusterIP"]])
    node_ports = {(p.get("protocol"), p.get("port")): p.get("nodePort") for p in before.get("ports") or []}
    for port in spec.get("ports") or []:
        allocated = node_ports.get((port.get("protocol"), port.get("port")))
        if spec["type"] in _EXTERNAL:
            if node_port := port.get("nodePort") or allocated:
                port["nodePort"] = node_port
        elif allocated and port.get("nodePort") == allocated:  # a patch of only the type does not remove it
            del port["nodePort"]
    for field in ("externalTrafficPolicy", "allocateLoadBalancerNodePorts"):
        if spec["type"] not in _EXTERNAL and spec.get(field) == before.get(field):
            spec.pop(field, None)


def _validate_service(service: Object, network: IPv4Network) -> list[Cause]:
    spec = service["spec"]
    causes: list[Cause] = []
    ports = spec.get("ports") or []
    if spec["type"] not in _TYPES:
        causes.append(Cause.unsupported("spec.type", spec["type"], _TYPES))
    if spec["type"] == "ExternalName":
        if not spec.get("externalName"):
            causes.append(Cause.required("spec.externalName"))
        return causes
    if not ports and spec.get("clusterIP") != "None":
        causes.append(Cause.required("spec.ports"))
    names: set[str] = set()
    for i, port in enumerate(ports):
        causes += _check_port(port, f"spec.ports[{i}]", names, named=len(ports) > 1)
    if (ip := spec.get("clusterIP")) and ip != "None":
        causes += _check_cluster_ip(ip, network)
    for i, external_ip in enumerate(spec.get("externalIPs") or []):
        causes += check_ip(f"spec.externalIPs[{i}]", external_ip)
    causes += [
        Cause.forbidden(f"spec.ports[{i}].nodePort", "may not be used when `type` is 'ClusterIP'")
        for i, port in enumerate(ports)
        if port.get("nodePort") and spec["type"] == "ClusterIP"
    ]
    causes += check_labels("spec.selector", spec.get("selector") or {})
    return causes + _find_duplicate_ports(ports) + _check_traffic(spec)


def _find_duplicate_ports(ports: list[Object]) -> list[Cause]:
    keys = [f"{port.get('port')}/{port['protocol']}" for port in ports]
    first = {key: i for i, key in reversed([*enumerate(keys)])}
    return [Cause.duplicate(f"spec.ports[{i}]", key) for i, key in enumerate(keys) if first[key] != i]


def _check_traffic(spec: Object) -> list[Cause]:
    causes: list[Cause] = []
    if spec["sessionAffinity"] not in _AFFINITIES:
        causes.append(Cause.unsupported("spec.sessionAffinity", spec["sessionAffinity"], _AFFINITIES))
    timeout_s = ((spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}).get("timeoutSeconds")
    if timeout_s is not None and not 0 < timeout_s <= _AFFINITY_TIMEOUT_MAX_S:
        text = f"must be greater than 0 and less than {_AFFINITY_TIMEOUT_MAX_S}"
        causes.append(Cause.invalid("spec.sessionAffinityConfig.clientIP.timeoutSeconds", timeout_s, text))
    external = spec.get("externalTrafficPolicy")
    if external is not None and spec["type"] not in _EXTERNAL:
        text = "may only be set for externally-accessible services"
        causes.append(Cause.invalid("spec.externalTrafficPolicy", external, text))
    policies = {name: spec.get(name) for name in ("externalTrafficPolicy", "internalTrafficPolicy")}
    return causes + [
        Cause.unsupported(f"spec.{name}", policy, _POLICIES)
        for name, policy in policies.items()
        if policy is not None and policy not in _POLICIES
    ]


def _check_port(port: Object, path: str, names: set[str], *, named: bool) -> list[Cause]:
    causes: list[Cause] = []
    name = port.get("name", "")
    if name:
        causes += check_name(f"{path}.name", name, "label")
        if name in names:
            causes.append(Cause.duplicate(f"{path}.name", name))
        names.add(name)
    elif named:
        causes.append(Cause.required(f"{path}.name"))
    for field in ("port", "targetPort"):
        if isinstance(number := port.get(field, 0), int) and not 0 < number < 65536:
            causes.append(Cause.invalid(f"{path}.{field}", number, "must be between 1 and 65535, inclusive"))
    if port["protocol"] not in _PROTOCOLS:
        causes.append(Cause.unsupported(f"{path}.protocol", port["protocol"], _PROTOCOLS))
    node_port = port.get("nodePort")
    if node_port and node_port not in _NODE_PORTS:
        text = "provided port is not in the valid range. The range of valid ports is 30000-32767"
        causes.append(Cause.invalid("spec.ports[0].nodePort", node_port, text))
    return causes


def _check_cluster_ip(ip: str, network: IPv4Network) -> list[Cause]:
    if causes := check_ip("spec.clusterIPs[0]", ip):
        return causes
    if ":" in ip or IPv4Address(ip) not in network:
        text = f"failed to allocate IP {ip}: the provided IP ({ip}) is not in the valid range. The range of valid IPs is {network}"  # noqa: E501  (one sentence of upstream's)
        return [Cause.invalid("spec.clusterIPs", [ip], text)]
    return []


def _validate_service_update(new: Object, old: Object) -> list[Cause]:
    spec, before = new["spec"], old["spec"]
    if before["type"] == "ExternalName" or spec["type"] == "ExternalName":
        return []
    if before.get("clusterIP") and spec.get("clusterIP") != before["clusterIP"]:
        return [Cause.invalid("spec.clusterIPs[0]", [spec.get("clusterIP")], "may not change once set")]
    return []


def _service_fields(service: Object) -> Fields:
    spec = service.get("spec") or {}
    return {"spec.clusterIP": spec.get("clusterIP", ""), "spec.type": spec.get("type", "")}


def endpoints() -> Strategy:
    return Strategy(
        kind=ENDPOINTS,
        default=_default_endpoints,
        validate=_validate_endpoints,
        allow_create_on_update=True,
    )


def _default_endpoints(obj: Object) -> None:
    for subset in obj.get("subsets") or []:
        for port in subset.get("ports") or []:
            port.setdefault("protocol", "TCP")


def _validate_endpoints(obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    for i, subset in enumerate(obj.get("subsets") or []):
        path = f"subsets[{i}]"
        if not subset.get("addresses") and not subset.get("notReadyAddresses"):
            causes.append(Cause.required(path, "must specify `addresses` or `notReadyAddresses`"))
        for field in ("addresses", "notReadyAddresses"):
            for j, address in enumerate(subset.get(field) or []):
                causes += check_ip(f"{path}.{field}[{j}].ip", address.get("ip", ""))
    return causes


def endpoint_slices() -> Strategy:
    return Strategy(
        kind=ENDPOINT_SLICE,
        default=_default_endpoint_slice,
        validate=_validate_endpoint_slice,
        validate_update=_validate_endpoint_slice_update,
        generation=True,
    )


def _default_endpoint_slice(obj: Object) -> None:
    for port in obj.get("ports") or []:
        port.setdefault("name", "")
        port.setdefault("protocol", "TCP")


def _validate_endpoint_slice(obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    kind = obj.get("addressType")
    if not kind:
        causes.append(Cause.required("addressType"))
    elif kind not in _ADDRESS_TYPES:
        causes.append(Cause.unsupported("addressType", kind, _ADDRESS_TYPES))
    for i, endpoint in enumerate(obj.get("endpoints") or []):
        path = f"endpoints[{i}].addresses"
        addresses = endpoint.get("addresses") or []
        if not addresses:
            causes.append(Cause.required(path, "must contain at least 1 address"))
        elif len(addresses) > _ADDRESSES_MAX:
            text = f"Too many: {len(addresses)}: must have at most {_ADDRESSES_MAX} items"
            causes.append(Cause(path, "FieldValueTooMany", text))
        if kind in {"IPv4", "IPv6"}:
            for j, address in enumerate(addresses):
                causes += check_ip(f"{path}[{j}]", address)
    return causes


def _validate_endpoint_slice_update(new: Object, old: Object) -> list[Cause]:
    if new.get("addressType") == old.get("addressType"):
        return []
    return [Cause.invalid("addressType", new.get("addressType"), "field is immutable")]
