"""Describe operations in one line, for violations."""

from __future__ import annotations

from ha.history import Operation
from ha.history.calls import NAMED, client_name
from ha.history.result import ShownOperation
from ha.history.store import (
    Compact,
    Delete,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    Range,
    StoreAnswer,
    StoreCall,
    StoreRequest,
    Txn,
)

_SIGNS = {"equal": "=", "not_equal": "≠", "less": "<", "greater": ">"}
_MAX_KEYS = 4
_MAX_CHARACTERS = 40


def describe(operation: Operation) -> str:
    """Client, request, response and times of an operation."""
    is_named = operation.client == NAMED
    client = operation.workload if is_named else f"{operation.workload} client {operation.client}".lstrip()
    end = "no response" if operation.completed_s is None else f"{operation.completed_s:.6f} s"
    when = f"{operation.invoked_s:.6f} s to {end}"
    if operation.store is not None:
        return f"{client} at {operation.store.member}: {_describe_call(operation, operation.store)} [{when}]"
    return f"{client}: {describe_object_operation(operation)} [{when}]"


def show(operation: Operation, *, response: str = "", contradicts: bool = False) -> ShownOperation:
    """The operation as reports draw it. `response` replaces the description of its response."""
    if operation.store is not None:
        client = f"{client_name(operation)} at {operation.store.member}"
        what = _describe_call(operation, operation.store)
    else:
        client, what = client_name(operation), describe_object_operation(operation)
    return ShownOperation(
        client=client,
        what=f"{what.partition(' -> ')[0]} -> {response}" if response else what,
        start=operation.invoked_s,
        end=None if operation.outcome == "info" else operation.completed_s,
        contradicts=contradicts,
    )


# ---- operations on objects


def describe_object_operation(operation: Operation) -> str:
    """Request and response of an operation on an object."""
    if operation.type == "read":
        return f"read {operation.key} -> {_describe_read(operation)}"
    value = "" if operation.value is None else f" = {operation.value!r}"
    expected = "" if operation.expected is None else f" over revision {operation.expected}"
    return f"{operation.type} {operation.key}{value}{expected} -> {_describe_outcome(operation)}"


def _describe_read(operation: Operation) -> str:
    if operation.outcome != "ok":
        return operation.outcome
    if operation.revision == 0:
        return "absent"
    revision = "?" if operation.revision is None else operation.revision
    return f"{operation.value!r} at revision {revision}"


def _describe_outcome(operation: Operation) -> str:
    if operation.outcome == "info":
        return "unknown"
    return operation.outcome if operation.revision is None else f"{operation.outcome}, revision {operation.revision}"


# ---- operations on the store


def _describe_call(operation: Operation, call: StoreCall) -> str:
    if call.answer is not None:
        return f"{_describe_request(call.request)} -> {_describe_answer(call.request, call.answer)}"
    unknown = "unknown" if operation.outcome == "info" else "failed"
    return f"{_describe_request(call.request)} -> {call.refusal or unknown}"


def _describe_request(request: StoreRequest) -> str:
    match request:
        case Range():
            kind = "serializable range" if request.serializable else "range"
            revision = f" at revision {request.revision}" if request.revision else ""
            limit = f" with limit {request.limit}" if request.limit else ""
            return f"{kind} {_describe_keys(request)}{revision}{limit}"
        case Put():
            lease = f" with lease {request.lease:x}" if request.lease else ""
            return f"put {request.key} = {_describe_value(request.value)}{lease}"
        case Delete():
            return f"delete {_describe_keys(request)}"
        case Txn():
            conditions = [f"{c.target} {c.key} {_SIGNS[c.result]} {c.operand!r}" for c in request.compare]
            success, failure = ("; ".join(map(_describe_request, ops)) for ops in (request.success, request.failure))
            return f"if {' and '.join(conditions) or 'true'} then {{{success}}} else {{{failure}}}"
        case Compact():
            return f"compact {request.revision}"
        case LeaseGrant() | LeaseKeepAlive() | LeaseRevoke():
            verb = {LeaseGrant: "grant", LeaseKeepAlive: "renew", LeaseRevoke: "revoke"}[type(request)]
            return f"{verb} lease {request.lease:x}"


def _describe_value(value: str) -> str:
    if len(value) <= _MAX_CHARACTERS:
        return repr(value)
    return f"{value[: _MAX_CHARACTERS // 2]!r}… of {len(value)} bytes"


def _describe_keys(request: Range | Delete) -> str:
    return f"[{request.key}, {request.range_end})" if request.range_end else request.key


def _describe_answer(request: StoreRequest, answer: StoreAnswer) -> str:
    parts = [f"revision {answer.revision}"] if answer.revision else []
    if isinstance(request, Txn):
        ops = request.success if answer.succeeded else request.failure
        responses = [_describe_answer(op, response) for op, response in zip(ops, answer.responses, strict=False)]
        parts.append(f"{'then' if answer.succeeded else 'else'} {{{'; '.join(responses)}}}")
    elif isinstance(request, Range | Delete):
        parts.append(f"{answer.count} keys")
    if len(answer.kvs) > _MAX_KEYS:
        first = ", ".join(str(kv.mod_revision) for kv in answer.kvs[:_MAX_KEYS])
        parts.append(f"of revisions {first} and {len(answer.kvs) - _MAX_KEYS} more")
    else:
        parts += [
            f"{kv.key} = {_describe_value(kv.value)} "
            f"(created {kv.create_revision}, modified {kv.mod_revision}, version {kv.version})"
            for kv in answer.kvs
        ]
    if answer.ttl_s:
        parts.append(f"{answer.ttl_s} s")
    return ", ".join(parts) or "ok"
