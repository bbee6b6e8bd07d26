import pytest

from ha.world.real.network import Subnet


@pytest.fixture
def ip():
    """A loopback address that no other test uses."""
    subnet = Subnet.claim()
    yield subnet.node(0)
    subnet.release()
