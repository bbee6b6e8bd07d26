from __future__ import annotations

import json

import pytest

from ha.cluster.workloads.clients import unanswered
from ha.cluster.workloads.configmaps import call, interpret
from ha.http import ConnectError, ConnectionLost, ProtocolError, RequestTimeout, Response
from tests.unit.workload.fake_api import status

OBJECT = json.dumps({"metadata": {"name": "a", "resourceVersion": "17"}, "data": {"value": "v"}}).encode()


@pytest.mark.parametrize("type_", ["read", "write", "cas", "create"])
def test_success_carries_the_revision(type_):
    answer = interpret(type_, Response(200, OBJECT))
    assert (answer.outcome, answer.revision, answer.value) == ("ok", 17, "v")


def test_missing_object_reads_as_absent():
    answer = interpret("read", status(404, "NotFound"))
    assert (answer.outcome, answer.revision, answer.value) == ("ok", 0, None)


def test_an_unknown_path_proves_nothing_about_the_object():
    for body in (b"404 page not found", b'{"kind":"Status","reason":"NotFound"}'):
        assert interpret("read", Response(404, body)).outcome == "fail"


@pytest.mark.parametrize("code", [400, 401, 403, 404, 405, 409, 410, 412, 413, 415, 422, 429])
def test_a_rejection_is_definite_and_has_no_revision(code):
    answer = interpret("cas", status(code, "Reason"))
    assert (answer.outcome, answer.revision) == ("fail", None)
    assert answer.error == f"{code} Reason: m"
    assert answer.served == (code != 429)


@pytest.mark.parametrize("code", [302, 408, 500, 502, 503, 504])
def test_a_server_error_leaves_the_outcome_of_a_write_unknown(code):
    assert interpret("write", status(code, "Reason")).outcome == "info"
    assert interpret("read", status(code, "Reason")).outcome == "fail"
    assert not interpret("write", status(code, "Reason")).served


def test_a_write_with_an_unreadable_response_is_acknowledged():
    answer = interpret("write", Response(200, b"{"))
    assert (answer.outcome, answer.revision) == ("ok", None)
    assert interpret("read", Response(200, b"{")).outcome == "fail"


def test_an_object_without_a_value_has_the_empty_value():
    """An unknown value would be consistent with any write."""
    answer = interpret("read", Response(200, b'{"metadata":{"name":"a","resourceVersion":"17"}}'))
    assert (answer.outcome, answer.value, answer.revision) == ("ok", "", 17)


def test_a_response_without_a_revision_fails_a_read():
    assert interpret("read", Response(200, b"{}")).outcome == "fail"
    assert interpret("create", Response(201, b"{}")).outcome == "ok"


def test_only_an_unsent_request_is_a_definite_failure():
    assert unanswered(ConnectError("refused")).outcome == "fail"
    for error in (RequestTimeout("t"), ConnectionLost("l"), ProtocolError("p")):
        assert unanswered(error).outcome == "info"


def test_cas_is_an_update_with_the_expected_resource_version():
    request = call("cas", "register", "register-1", value="v", expected=7)
    assert (request.method, request.target) == ("PUT", "/api/v1/namespaces/ha-workload/configmaps/register-1")
    assert json.loads(request.body)["metadata"]["resourceVersion"] == "7"


def test_write_is_an_update_without_one():
    request = call("write", "register", "register-1", value="v")
    assert "resourceVersion" not in json.loads(request.body)["metadata"]
