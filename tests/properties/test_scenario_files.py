"""A scenario that is written to a file loads as the same scenario."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest
import yaml
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from ha.spec import Scenario
from ha.spec.catalogue import SYSTEMS, catalogue
from ha.spec.load import load, scenario
from ha.spec.override import override
from ha.spec.write import dump
from tests.properties.scenarios import scenarios

MODEST = settings(
    max_examples=100,
    derandomize=True,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)


def read_back(directory: Path, text: str) -> object:
    path = directory / "scenario.yaml"
    path.write_text(text)
    return load(path)


@MODEST
@given(spec=scenarios(), comment=st.text(st.characters(codec="ascii", exclude_categories=["Cc"])))
def test_any_scenario_survives_a_round_trip(tmp_path: Path, spec: Scenario, comment: str) -> None:
    assert read_back(tmp_path, dump(spec, comment=comment)) == spec


@pytest.mark.parametrize("name", [name for name, path in catalogue().items() if path.parent.name != "benchmarks"])
def test_the_catalogue_survives_a_round_trip(tmp_path: Path, name: str) -> None:
    spec = scenario(name)
    needs_processes = catalogue()[name].parent.name == SYSTEMS or spec.topology.etcd.engine == "etcd"
    spec = override(spec, world="real" if needs_processes else "sim", seed=7)
    assert read_back(tmp_path, dump(spec)) == spec


def test_a_written_scenario_is_readable() -> None:
    text = dump(override(scenario("stacked-3", "kill-worker"), world="sim", seed=7), comment="Found by\nlooking")
    assert text.startswith("# Found by\n# looking\napiVersion: ha/v1\nkind: Scenario\nname: kill-worker-on-stacked-3\n")
    assert "\n  timings: fast\n" in text
    assert "\n    - {fault: kill, target: {select: worker, take: one}, at: 3s, for: 46s}\n" in text
    assert max(map(len, text.splitlines())) <= 120


AWKWARD = [
    "no",
    "1e3",
    "0x10",
    "1:30",
    "null",
    "09",
    "é😀",
    "\0\x1b\x7f",
    "\x85",
    "\u2028",
    "\ufeff",
    "\n",
    " ",
    "#",
    ": ",
]


@settings(MODEST, max_examples=10)
@given(parts=st.lists(st.sampled_from([*AWKWARD, "word " * 12, "'", '"', "\\", "- "]) | st.text(), min_size=1))
@example(parts=AWKWARD)
def test_any_text_survives_a_round_trip(tmp_path: Path, parts: list[str]) -> None:
    spec = scenario("stacked-3")
    for text in ("".join(parts), *(parts if parts is AWKWARD else ())):
        spec = msgspec.structs.replace(spec, topology=msgspec.structs.replace(spec.topology, description=text))
        written = dump(spec)
        assert read_back(tmp_path, written) == spec
        assert yaml.safe_load(written)["topology"].get("description", "") == text
