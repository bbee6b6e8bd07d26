"""Every experiment and topology of the catalogue passes in the simulation, unchanged and from the command line."""

import pytest

from ha.spec.catalogue import catalogue
from ha.spec.load import scenario
from tests.e2e.cli.ha import ha

pytestmark = pytest.mark.timeout(900)

FILES = [name for name, path in catalogue().items() if path.parent.name in ("chaos", "topologies")]
SIMULATED = [name for name in FILES if scenario(name).topology.etcd.engine != "etcd"]


def test_only_the_topologies_of_an_old_etcd_cannot_be_simulated():
    assert set(FILES) - set(SIMULATED) == {"etcd-3-old", "etcd-single-old"}


@pytest.mark.parametrize("name", SIMULATED)
def test_file_passes(name, tmp_path):
    done = ha("run", name, "--world", "sim", "--seed", "1", "--out", tmp_path / "run", timeout_s=800)
    assert done.returncode == 0, done.stdout + done.stderr
