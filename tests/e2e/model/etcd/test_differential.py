"""Our gateway compared with that of a real etcd: equal requests get equal responses, field by field.

`REQUESTS` is one sequence. Both stores start empty, so revisions, versions, counts and errors must always be equal. The
comparison ignores ids (cluster, member, term) and what the real etcd leaves to chance: the order of leases and their
keys, and elapsed time.
"""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import orjson
import pytest
import trio

from ha import http
from tests.e2e.model.etcd.real_etcd import LOOPBACK, our_member, real_etcd

pytestmark = pytest.mark.e2e


def b64(text: str | bytes) -> str:
    """Encode text as the API encodes bytes."""
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


RANGE, PUT, DELETE, TXN, COMPACT = (f"/v3/kv/{name}" for name in ("range", "put", "deleterange", "txn", "compaction"))
GRANT, REVOKE, ALIVE, TTL, LEASES = (
    f"/v3/lease/{name}" for name in ("grant", "revoke", "keepalive", "timetolive", "leases")
)
A, B, C, D, X, ZERO, NO = (b64(key) for key in ("a", "b", "c", "d", "x", "\0", "no"))
ALL = {"key": ZERO, "range_end": ZERO}


def put(key: str, value: str = "", **more: Any) -> dict[str, Any]:
    return {"request_put": {"key": key, "value": b64(value), **more}}


def get(key: str, **more: Any) -> dict[str, Any]:
    return {"request_range": {"key": key, **more}}


def delete(key: str, **more: Any) -> dict[str, Any]:
    return {"request_delete_range": {"key": key, **more}}


def when(key: str, target: str, result: str = "EQUAL", **more: Any) -> dict[str, Any]:
    return {"key": key, "target": target, "result": result, **more}


def nested(**txn: Any) -> dict[str, Any]:
    return {"request_txn": txn}


REQUESTS: list[tuple[str, object]] = [
    (RANGE, {"key": A}),
    (RANGE, ALL),
    (DELETE, {"key": A}),
    (TXN, {}),
    # puts
    (PUT, {"key": A, "value": b64("1")}),
    (PUT, {"key": A, "value": b64("2"), "prev_kv": True}),
    (PUT, {"key": A, "prev_kv": True}),
    (PUT, {"key": A, "value": b64("3"), "ignore_value": True}),
    (PUT, {"key": A, "value": b64("3")}),
    (PUT, {"key": A, "ignore_value": True, "prev_kv": True}),
    (PUT, {"key": NO, "ignore_value": True}),
    (PUT, {"key": NO, "ignore_lease": True}),
    (PUT, {"key": A, "lease": "9", "ignore_lease": True}),
    (PUT, {"key": A, "lease": "9"}),
    (PUT, {"key": A, "lease": "-9"}),
    (PUT, {}),
    (PUT, {"value": A}),
    # ranges
    (PUT, {"key": B, "value": b64("b1")}),
    (PUT, {"key": D, "value": b64("a1")}),
    (PUT, {"key": C, "value": b64("c1")}),
    (PUT, {"key": B, "value": b64("z2")}),
    (RANGE, {}),
    (RANGE, {"key": A}),
    (RANGE, {"key": A, "keys_only": True}),
    (RANGE, {"key": A, "count_only": True}),
    (RANGE, {"key": NO, "count_only": True}),
    (RANGE, {"key": A, "range_end": C}),
    (RANGE, {"key": A, "range_end": A}),
    (RANGE, {"key": C, "range_end": A}),
    (RANGE, {"key": B, "range_end": ZERO}),
    (RANGE, {**ALL, "limit": "2"}),
    (RANGE, {**ALL, "limit": 4}),
    (RANGE, {**ALL, "limit": 0}),
    (RANGE, {**ALL, "limit": -1}),
    (RANGE, {**ALL, "limit": 1, "count_only": True}),
    (RANGE, {**ALL, "limit": 1, "keys_only": True}),
    *[
        (RANGE, {**ALL, "sort_target": target, "sort_order": order})
        for target in ("KEY", "CREATE", "MOD", "VALUE")
        for order in ("NONE", "ASCEND", "DESCEND")
    ],
    (RANGE, {**ALL, "sort_target": "VERSION", "sort_order": "DESCEND", "limit": 2}),
    (RANGE, {**ALL, "sort_target": "MOD", "sort_order": "DESCEND", "limit": 1}),
    (RANGE, {**ALL, "sort_target": 3, "sort_order": 2}),
    (RANGE, {**ALL, "sort_order": "UP"}),
    (RANGE, {**ALL, "min_mod_revision": "8"}),
    (RANGE, {**ALL, "max_mod_revision": "8", "limit": 1}),
    (RANGE, {**ALL, "min_create_revision": "8", "count_only": True}),
    (RANGE, {**ALL, "max_create_revision": "8"}),
    (RANGE, {**ALL, "min_mod_revision": "8", "limit": 1}),
    (RANGE, {**ALL, "revision": "8"}),
    (RANGE, {**ALL, "revision": 8, "limit": 1}),
    (RANGE, {"key": B, "revision": 7}),
    (RANGE, {"key": B, "revision": 1}),
    (RANGE, {"key": B, "revision": 999}),
    (RANGE, {"key": B, "revision": -1}),
    (RANGE, {"key": B, "serializable": True}),
    (RANGE, {"key": B, "rangeEnd": ZERO, "sortOrder": "DESCEND", "keysOnly": True}),
    (RANGE, {"key": B, "range_end": None, "limit": None}),
    (RANGE, {"key": B, "unheard_of": {"x": [1]}}),
    (RANGE, b""),
    # comparisons
    *[
        (TXN, {"compare": [when(B, target, result, **field)]})
        for result in ("EQUAL", "NOT_EQUAL", "GREATER", "LESS")
        for target, field in (
            ("VERSION", {"version": "2"}),
            ("VERSION", {}),
            ("CREATE", {"create_revision": "7"}),
            ("CREATE", {"create_revision": "8"}),
            ("MOD", {"mod_revision": "10"}),
            ("VALUE", {"value": b64("z2")}),
            ("VALUE", {"value": b64("a")}),
            ("VALUE", {}),
            ("LEASE", {"lease": "0"}),
        )
    ],
    *[
        (TXN, {"compare": [when(NO, target, result)]})
        for result in ("EQUAL", "NOT_EQUAL", "GREATER", "LESS")
        for target in ("VERSION", "CREATE", "MOD", "VALUE", "LEASE")
    ],
    *[
        (TXN, {"compare": [when(B, "MOD", result, mod_revision="8", range_end=range_end)]})
        for result in ("EQUAL", "NOT_EQUAL", "GREATER", "LESS")
        for range_end in (C, D, ZERO)
    ],
    (TXN, {"compare": [when(X, "VALUE", range_end=ZERO)]}),
    (TXN, {"compare": [when(X, "VERSION", range_end=ZERO)]}),
    (TXN, {"compare": [when(B, "MOD", "GREATER", version="5")]}),
    (TXN, {"compare": [{"target": "VERSION"}]}),
    (TXN, {"compare": [when(A, "VERSION", "GREATER"), when(NO, "CREATE")], "success": [get(A)], "failure": [get(B)]}),
    (TXN, {"compare": [when(A, "VERSION", "LESS"), when(NO, "CREATE")], "success": [get(A)], "failure": [get(B)]}),
    (
        TXN,
        {"compare": [{"key": A, "target": "CREATE", "createRevision": "2"}], "success": [{"requestRange": {"key": A}}]},
    ),
    # transactions
    (
        TXN,
        {"success": [put(A, "4"), get(A), put(X, "1", prev_kv=True), delete(B, prev_kv=True), get(A, range_end=ZERO)]},
    ),
    (TXN, {"success": [get(A), delete(NO)]}),
    (TXN, {"success": [delete(NO), get(A)]}),
    (TXN, {"success": [get(A, revision="8"), get(A, serializable=True)]}),
    (TXN, {"success": [put(C, "5"), put(C, "6")]}),
    (TXN, {"success": [put(C, "5"), delete(C)]}),
    (TXN, {"success": [put(C, "5"), delete(A, range_end=D)]}),
    (TXN, {"success": [put(D, "5"), delete(A, range_end=D)]}),
    (TXN, {"success": [delete(A, range_end=ZERO), put(C, "6")]}),
    (TXN, {"success": [put(C, "7"), delete(A, range_end=ZERO)]}),
    (RANGE, ALL),
    (TXN, {"success": [put(A, "1"), put(NO, ignore_value=True)]}),
    (TXN, {"success": [put(A, "1"), put(B, lease="77")]}),
    (TXN, {"success": [put(A, "1"), get(B, revision="999")]}),
    (TXN, {"success": [put(A, "1"), put("")]}),
    (TXN, {"success": [{}]}),
    (TXN, {"success": [get("")]}),
    (TXN, {"failure": [delete("")]}),
    (TXN, {"success": [put(A)] * 129}),
    (TXN, {"success": [get(A)] * 128}),
    (TXN, {"success": [get(A)] * 129}),
    (TXN, {"success": [nested(success=[get(A)] * 128)]}),
    (TXN, {"success": [nested(success=[get(A)] * 127)]}),
    (RANGE, ALL),
    # nested transactions
    (TXN, {"success": [put(X, "n"), nested(compare=[when(X, "VERSION")], success=[put(A, "n")], failure=[put(B)])]}),
    (TXN, {"success": [nested(compare=[when(X, "VERSION")], success=[put(A, "n")], failure=[put(B)]), get(B)]}),
    (TXN, {"success": [nested(success=[put(B)], failure=[put(B)]), nested(success=[put(C)])]}),
    (TXN, {"success": [nested(success=[put(B)]), nested(success=[put(B)])]}),
    (TXN, {"success": [nested(success=[put(B)]), put(B)]}),
    (TXN, {"success": [nested(success=[put(B)]), delete(B)]}),
    (TXN, {"success": [nested(success=[delete(B)]), put(B)]}),
    (TXN, {"success": [nested(success=[delete(B)]), nested(success=[put(B)])]}),
    (TXN, {"success": [nested(success=[put(B)]), nested(success=[delete(B)])]}),
    (TXN, {"success": [nested(success=[nested(success=[put(B), get(B)])])]}),
    (TXN, {"success": [nested(compare=[when("", "VERSION")])]}),
    (TXN, {"success": [nested(success=[put(D, lease="5")])]}),
    # deletions
    (DELETE, {}),
    (DELETE, {"key": NO, "prev_kv": True}),
    (DELETE, {"key": A, "range_end": B, "prev_kv": True}),
    (DELETE, {"key": A, "range_end": ZERO}),
    (DELETE, ALL),
    (PUT, {"key": A, "value": b64("again")}),
    (RANGE, {"key": A}),
    # leases
    (GRANT, {"ID": "1234", "TTL": "60"}),
    (GRANT, {"ID": "1234", "TTL": "60"}),
    (GRANT, {"ID": "-5", "TTL": "100"}),
    (GRANT, {"ID": "6", "TTL": "9000000000"}),
    (GRANT, {"ID": "7", "TTL": "9000000001"}),
    (REVOKE, {"ID": "6"}),
    (PUT, {"key": B, "value": b64("l"), "lease": "1234"}),
    (PUT, {"key": A, "value": b64("l"), "lease": "1234", "prev_kv": True}),
    (TXN, {"compare": [when(A, "LEASE", lease="1234")], "success": [put(D, "l", lease="1234")]}),
    (TXN, {"compare": [when(A, "LEASE", "GREATER", lease="1233")]}),
    (PUT, {"key": D, "value": b64("m"), "ignore_lease": True}),
    (RANGE, ALL),
    (TTL, {"ID": "1234"}),
    (TTL, {"ID": "1234", "keys": True}),
    (TTL, {"ID": 1234, "keys": True}),
    (PUT, {"key": A, "value": b64("free")}),
    (DELETE, {"key": D}),
    (TTL, {"ID": "1234", "keys": True}),
    (TTL, {"ID": "99"}),
    (TTL, {}),
    (LEASES, {}),
    ("/v3/kv/lease/leases", {}),
    ("/v3/kv/lease/timetolive", {"ID": "1234"}),
    (ALIVE, {"ID": "1234"}),
    (ALIVE, {"ID": "99"}),
    (ALIVE, {}),
    (REVOKE, {"ID": "1234"}),
    ("/v3/kv/lease/revoke", {"ID": "1234"}),
    (REVOKE, {"ID": "-5"}),
    (REVOKE, {}),
    (RANGE, ALL),
    # compaction
    (COMPACT, {"revision": "999"}),
    (COMPACT, {"revision": "12"}),
    (COMPACT, {"revision": "12", "physical": True}),
    (COMPACT, {"revision": "11"}),
    (COMPACT, {}),
    (COMPACT, {"revision": "-1"}),
    (RANGE, {"key": A, "revision": "11"}),
    (RANGE, {**ALL, "revision": "12"}),
    (TXN, {"success": [put(A, "1"), get(A, revision="11")]}),
    (RANGE, ALL),
    ("/v3/cluster/member/list", {}),
    ("/v3/no/such", {}),
]

MALFORMED: list[object] = [
    b"nonsense",
    b"[]",
    b'{"key":',
    {"key": 1},
    {"key": "!!"},
    {"key": "YQ"},
    {"key": "YQ="},
    {"key": "-_8="},
    {"key": A, "revision": "x"},
    {"key": A, "limit": 5.5},
    {"key": A, "sort_order": "UP"},
]

WATCHES: list[tuple[bytes | dict[str, Any], int]] = [
    ({"key": A, "start_revision": "2"}, 3),
    ({"key": A, "start_revision": "2", "prev_kv": True}, 3),
    ({**ALL, "start_revision": "3", "prev_kv": True}, 6),
    ({"key": A, "range_end": C, "start_revision": "2"}, 4),
    ({**ALL, "start_revision": "2", "filters": ["NOPUT"]}, 1),
    ({**ALL, "start_revision": "2", "filters": ["NODELETE"]}, 6),
    ({**ALL, "start_revision": "2", "filters": [0, 1]}, 1),
    ({"key": A, "start_revision": "999", "watch_id": "7"}, 1),
    ({"key": A}, 1),
    ({}, 1),
    ({"key": C, "range_end": A}, 1),
    ({"key": A, "range_end": A}, 1),
]


class JsonClient:
    """Sends JSON to one gateway."""

    def __init__(self, client: http.Client) -> None:
        self.client = client

    async def post(self, path: str, body: object) -> tuple[int, Any]:
        """Return status and decoded response (of a stream: its first line)."""
        data = body if isinstance(body, bytes) else orjson.dumps(body)
        answer = await self.client.request("POST", path, body=data, timeout_s=10)
        first = answer.body.split(b"\n")[0]
        return answer.status, orjson.loads(first) if first.startswith(b"{") else first.decode()

    async def watch(self, body: object, *, until: int) -> list[Any]:
        """Return the lines of a watch until there are `until` events, it ends, or it is silent for a second."""
        data = body if isinstance(body, bytes) else orjson.dumps(body)
        lines: list[Any] = []
        rest = b""
        async with self.client.stream("POST", "/v3/watch", body=data, connect_timeout_s=5) as response:
            with trio.move_on_after(1.0):
                async for piece in response:
                    *whole, rest = (rest + piece).split(b"\n")
                    lines += [orjson.loads(line) for line in whole if line]
                    if sum(len(line.get("result", {}).get("events", ())) for line in lines) >= until:
                        break
        return lines


@pytest.fixture
async def both(tmp_path: Path) -> AsyncIterator[tuple[JsonClient, JsonClient]]:
    """Our member and a real etcd, both new."""
    async with AsyncExitStack() as stack:
        theirs = await stack.enter_async_context(real_etcd(tmp_path))
        fast = our_member(tmp_path, heartbeat_s=0.02, election_s=0.2, progress_s=0.2)
        ours = await stack.enter_async_context(fast)
        clients = http.Client(LOOPBACK, ours), http.Client(LOOPBACK, theirs)
        yield JsonClient(clients[0]), JsonClient(clients[1])
        for client in clients:
            await client.aclose()


def comparable(answer: Any) -> Any:
    """Return a response without the fields that may differ."""
    if isinstance(answer, list):
        return [comparable(item) for item in answer]
    if not isinstance(answer, dict):
        return answer
    dropped = {"cluster_id", "member_id", "raft_term", "peerURLs", "clientURLs"}
    answer = {name: comparable(value) for name, value in answer.items() if name not in dropped}
    if "members" in answer:
        answer["members"] = len(answer["members"])
    if "leases" in answer:
        answer["leases"] = sorted(lease["ID"] for lease in answer["leases"])
    if "grantedTTL" in answer:
        answer["TTL"] = answer["grantedTTL"]
        answer["keys"] = sorted(answer.get("keys", ()))
    return answer


def in_format_of(ours: Any, real: Any) -> Any:
    """Return our error in the format of the real one. Debian builds etcd with grpc-gateway 2, which omits `error`."""
    if not isinstance(real, dict) or set(real) != {"code", "message"}:
        return ours
    if isinstance(ours, str):  # an unknown path
        return {"code": 5, "message": ours}
    return {name: value for name, value in ours.items() if (name, value) != ("error", ours.get("message"))}


def is_tolerated(body: object, real_status: int) -> bool:
    """Whether the real etcd accepted what grpc-gateway 2 tolerates: an unknown sort order, or a variant of base64."""
    if not isinstance(body, dict) or real_status != 200:
        return False
    return body.get("sort_order") == "UP" or body.get("key") in {"YQ", "-_8="}


async def test_responses_equal_those_of_real_etcd(both: tuple[JsonClient, JsonClient]) -> None:
    ours, theirs = both
    differences = []
    for path, body in REQUESTS:
        (our_status, our_answer), (status, answer) = await ours.post(path, body), await theirs.post(path, body)
        if (our_status, comparable(in_format_of(our_answer, answer))) != (status, comparable(answer)):
            is_wording = our_status == status == 400 and our_answer.get("code") == answer.get("code") == 3
            if not (is_wording and "unknown value" in answer["message"]) and not is_tolerated(body, status):
                differences.append(f"{path} {body!r}\n ours {our_status} {our_answer}\n real {status} {answer}")
    assert not differences, "\n".join(differences)


async def test_malformed_requests_get_the_same_status_and_code(both: tuple[JsonClient, JsonClient]) -> None:
    ours, theirs = both
    for body in MALFORMED:
        (our_status, our_answer), (status, answer) = await ours.post(RANGE, body), await theirs.post(RANGE, body)
        if is_tolerated(body, status):
            assert (our_status, our_answer["code"]) == (400, 3)
            continue
        assert (our_status, our_answer["code"]) == (status, answer["code"]), body
        assert set(in_format_of(our_answer, answer)) == set(answer)


async def prepare_watches(peer: JsonClient) -> None:
    for key, value in ((A, "1"), (B, "1"), (A, "2"), (C, "1")):
        await peer.post(PUT, {"key": key, "value": b64(value)})
    await peer.post(DELETE, {"key": A})
    await peer.post(TXN, {"success": [put(A, "3"), put(B, "2")]})


async def test_watches_receive_the_same_events(both: tuple[JsonClient, JsonClient]) -> None:
    for peer in both:
        await prepare_watches(peer)
    received: list[list[Any]] = [[] for _ in range(2 * len(WATCHES))]

    async def collect(index: int, body: Any, events: int) -> None:
        received[index] = comparable(await both[index % 2].watch(body, until=events))

    async with trio.open_nursery() as nursery:
        for index in range(len(received)):
            request, events = WATCHES[index // 2]
            nursery.start_soon(collect, index, {"create_request": request}, events)
    for index, (request, _) in enumerate(WATCHES):
        assert received[2 * index] == received[2 * index + 1], request


async def test_one_stream_can_hold_several_watches(both: tuple[JsonClient, JsonClient]) -> None:
    messages = [
        {"create_request": {"key": A, "start_revision": "2"}},
        {"create_request": {"key": B, "start_revision": "2"}},
        {"cancel_request": {"watch_id": "1"}},
        {"progress_request": {}},
    ]
    body = b"".join(orjson.dumps(message) for message in messages)
    ids = []
    for peer in both:
        await prepare_watches(peer)
        lines = await peer.watch(body, until=99)
        results = [line["result"] for line in lines]
        ids.append(
            (
                [r.get("watch_id", "0") for r in results if r.get("created")],
                [r.get("watch_id", "0") for r in results if r.get("canceled")],
                any(r.get("watch_id") == "-1" for r in results),
            )
        )
    assert ids[0] == (["0", "1"], ["1"], True)
    assert ids[1][:2] == ids[0][:2]  # recent versions ignore a progress request while a watch is catching up


async def test_watch_from_a_compacted_revision_is_canceled(both: tuple[JsonClient, JsonClient]) -> None:
    lines = []
    for peer in both:
        await prepare_watches(peer)
        await peer.post(COMPACT, {"revision": "4"})
        lines.append(await peer.watch({"create_request": {"key": A, "start_revision": "2"}}, until=1))
    assert comparable(lines[0]) == comparable(lines[1])
    assert lines[0][-1]["result"]["compact_revision"] == "4"


async def test_progress_notifications_are_equal(both: tuple[JsonClient, JsonClient]) -> None:
    lines = []
    for peer in both:
        await prepare_watches(peer)
        received = await peer.watch({"create_request": {"key": A, "progress_notify": True}}, until=1)
        lines.append([comparable(received[0]), comparable(received[1])])
    assert lines[0] == lines[1]
