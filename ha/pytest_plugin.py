"""The pytest plugin: the fixture `ha_cluster`, and a section about clusters and runs in the report of a failed test.

pytest imports this module in every project that has ha installed. So it imports the API only when a test uses it, and
changes nothing for other tests.
"""

from __future__ import annotations

import shlex
from collections.abc import Generator, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from ha.api import FINISHED, RUNNING

if TYPE_CHECKING:
    from pluggy import Result

    from ha.api.clusters import Cluster

_TOPOLOGY_HELP = "the topology or System of the fixture ha_cluster, for tests that name none"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("ha").addoption("--ha-topology", metavar="FILE", help=_TOPOLOGY_HELP)
    parser.addini("ha_topology", _TOPOLOGY_HELP)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "ha(file, **options): the arguments of ha.up for the fixture ha_cluster")


@pytest.fixture
def ha_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A running cluster for this test alone. Choose it with ``@pytest.mark.ha(file, **options)`` or --ha-topology."""
    from ha.api.clusters import up  # noqa: PLC0415  (slow to import)
    from ha.api.errors import Error  # noqa: PLC0415

    markers = list(request.node.iter_markers("ha"))  # the closest first
    options = {name: value for marker in reversed(markers) for name, value in marker.kwargs.items()}
    options.pop("file", None)
    with ExitStack() as stack:
        try:
            cluster = stack.enter_context(up(_topology(request, markers), **options))
        except Error as error:
            raise pytest.fail.Exception(str(error), pytrace=False) from None
        yield cluster


def _topology(request: pytest.FixtureRequest, markers: list[pytest.Mark]) -> str:
    """The first that is given. A file is searched in the directory of what names it."""
    config = request.config
    marked = [file for marker in markers for file in (*marker.args, marker.kwargs.get("file"))]
    sources: list[tuple[str | Path | None, Path]] = [
        *((file, request.path.parent) for file in (getattr(request, "param", None), *marked)),
        (config.getoption("ha_topology"), config.invocation_params.dir),
        (config.getini("ha_topology"), config.inipath.parent if config.inipath else config.rootpath),
    ]
    for file, directory in sources:
        if file:
            return str(directory / file if (directory / file).is_file() else file)
    pytest.fail('ha_cluster needs a topology: add @pytest.mark.ha("stacked-3"), or use --ha-topology', pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    FINISHED.clear()


@pytest.hookimpl(hookwrapper=True)  # `wrapper` would break every project with a pluggy older than 1.1
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Result[pytest.TestReport], None]:
    report = (yield).get_result()
    if not report.failed or not (RUNNING or FINISHED):
        return
    from ha.cli.repeat import program  # noqa: PLC0415  (most tests do not need it)

    topology = item.config.getoption("ha_topology")
    words = [*program("pytest"), item.config.cwd_relative_nodeid(item.nodeid)]
    lines = [*map(str, FINISHED), *(f"cluster {one.name}\n{one.describe_failure()}" for one in RUNNING.copy())]
    lines.append(f"repeat the test: {shlex.join([*words, f'--ha-topology={topology}'] if topology else words)}")
    if hasattr(report.longrepr, "addsection"):  # this one is also in JUnit files, and with --show-capture=no
        report.longrepr.addsection("ha", "\n".join(lines))
    else:
        report.sections.append(("ha", "\n".join(lines)))
