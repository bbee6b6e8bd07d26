"""The configuration for HAProxy, checked by HAProxy itself, and its statistics."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from ha.cluster.certificates import _API_NAMES
from ha.model.balancer import Config
from ha.model.balancer.haproxy import BackendState, configuration, parse_statistics
from ha.world import Credentials
from tests.programs import require

BACKENDS = {f"control-plane-{i}": f"127.1.0.{9 + i}:6443" for i in (1, 2, 3)}


@pytest.mark.program
@pytest.mark.parametrize("interval_s", [0.1, 1.0, 10.0])
def test_haproxy_accepts_the_configuration_without_warnings(tmp_path: Path, interval_s: float) -> None:
    """With -dW, warnings are errors."""
    config = Config(backends=BACKENDS, check_interval_s=interval_s, check_timeout_s=max(0.5, interval_s))
    file = tmp_path / "haproxy.cfg"
    file.write_text(configuration(config, "127.1.0.9", "127.1.9.0/24"))
    done = subprocess.run([require("haproxy"), "-c", "-dW", "-f", file], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_configuration_has_the_intervals_of_our_balancer() -> None:
    text = configuration(
        Config(backends=BACKENDS, check_interval_s=0.1, check_timeout_s=0.5, fall=3, rise=2),
        "127.1.0.9",
        "127.1.9.0/24",
    )
    assert "inter 100ms fastinter 25ms downinter 100ms fall 3 rise 2" in text
    assert "timeout check 500ms" in text
    assert "uri /readyz" in text
    assert "server control-plane-2 127.1.0.11:6443 check" in text
    assert "bind 127.1.0.9:6443" in text
    assert "source 127.1.9.255" in text, "API servers see that this connection comes from an external program"


def test_handshake_of_a_check_gets_the_whole_timeout() -> None:
    """HAProxy limits it to one interval. With 100 ms it ejected healthy backends on a busy machine."""
    config = Config(backends=BACKENDS, check_interval_s=0.1, check_timeout_s=0.5, check_tls=Credentials("/a b/ca.crt"))
    text = configuration(config, "127.1.0.9", "127.1.9.0/24")
    assert "inter 500ms fastinter 25ms downinter 100ms" in text
    assert "verify required ca-file '/a b/ca.crt'" in text


def test_host_of_a_check_is_a_name_in_the_certificates() -> None:
    """HAProxy 3.3 sends it as SNI, and compares that with the DNS names of a certificate, not with its addresses."""
    text = configuration(Config(backends=BACKENDS, check_tls=Credentials("ca.crt")), "127.1.0.9", "127.1.9.0/24")
    assert text.partition(" hdr Host ")[2].split()[0] in _API_NAMES


def test_statistics_contain_the_state_of_every_backend() -> None:
    text = """\
# pxname,svname,qcur,status,check_status,last_chk,
control-plane,FRONTEND,,OPEN,,,
apiservers,control-plane-1,0,UP,L7OK,OK,
apiservers,control-plane-2,0,UP 1/2,* L4CON,Connection refused,
apiservers,control-plane-3,0,DOWN,L4TOUT,,
apiservers,BACKEND,0,UP,,,
statistics,FRONTEND,,OPEN,,,
"""
    assert parse_statistics(text) == {
        "control-plane-1": BackendState(True, "UP L7OK OK"),
        "control-plane-2": BackendState(True, "UP 1/2 * L4CON Connection refused"),
        "control-plane-3": BackendState(False, "DOWN L4TOUT"),
    }
    assert parse_statistics("") == {}
