from ha.model.node.proxy.forwarder import SessionAffinity
from ha.world import Address

A, B = Address("10.64.1.1", 80), Address("10.64.1.2", 80)


def test_client_keeps_its_endpoint_until_the_timeout() -> None:
    affinity = SessionAffinity()
    affinity.record("x", A, 0.0, 10.0)
    assert affinity.get("x", 10.0, 10.0) == A
    assert affinity.get("x", 10.1, 10.0) is None
    assert affinity.get("y", 0.0, 10.0) is None


def test_each_connection_restarts_the_timeout() -> None:
    affinity = SessionAffinity()
    for now_s in (0.0, 8.0, 16.0):
        affinity.record("x", A, now_s, 10.0)
    assert affinity.get("x", 25.0, 10.0) == A


def test_last_endpoint_wins() -> None:
    affinity = SessionAffinity()
    affinity.record("x", A, 0.0, 10.0)
    affinity.record("x", B, 1.0, 10.0)
    assert affinity.get("x", 2.0, 10.0) == B


def test_timed_out_clients_are_forgotten() -> None:
    affinity = SessionAffinity()
    for i in range(100):
        affinity.record(f"x{i}", A, float(i), 10.0)
    assert len(affinity) == 11
