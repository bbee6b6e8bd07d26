"""The step of ``action.yml`` that installs what a file needs, runs it, and prepares the summary and the artifact.

The inputs and the output of a run may come from a pull request, so they stay text. No shell reads the inputs, the
runner's workflow commands are turned off while ha prints, and the summary shows the output in one block of code.
"""
# ruff: noqa: INP001, T201, TID251  (a script, which runs on the machine and not in a world)

from __future__ import annotations

import argparse
import io
import os
import re
import secrets
import shlex
import shutil
import subprocess
import sys
import tempfile
from contextlib import redirect_stderr
from pathlib import Path

from ha.cli.parser import parser
from ha.cli.topology_options import topology_options
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.escaping import escape
from ha.spec import Scenario
from ha.spec.catalogue import resolve
from ha.spec.kubernetes.engines import real_engines
from ha.spec.load import load_scenario
from ha.spec.override import override
from ha.spec.parameters import set_words
from ha.spec.problems import SpecError

_HEADINGS = {0: "Passed", 1: "Failed", 2: "Bad input", 3: "Inconclusive"}
_SUMMARY_CHARACTERS_MAX = 100_000
"""GitHub drops a summary of more than 1 MiB."""
_PUBLISHED = ("*.html", "*.json", "*.jsonl", "junit.xml", "repeat.yaml", "inputs/**/*", "logs/**/*")
"""What the artifact takes from a run directory. The nodes' disks are large, and may hold secrets."""


def main() -> int:
    """Return the exit code of ``ha run``, or of the step before it that failed."""
    file = os.environ["INPUT_FILE"].strip()
    label = re.sub(r"[^A-Za-z0-9]+", "-", Path(file).stem)[:60]
    work = Path(tempfile.mkdtemp(prefix=f"ha-{label}-", dir=os.environ["RUNNER_TEMP"]))
    directory = work / "run"
    artifact = work / "artifact"

    token = secrets.token_hex()
    print(f"::stop-commands::{token}", flush=True)
    try:
        code, output = _install_and_run(file, directory)
    except (CommandError, SpecError) as error:
        code = errors.BAD_INPUT
        output = escape(str(error))
        print(output)
    print(f"\n::{token}::", flush=True)

    _append("GITHUB_STEP_SUMMARY", _summary(code, output))
    _append("GITHUB_OUTPUT", f"exit-code={code}\ndirectory={directory}\n")
    _copy_published(directory, artifact)
    if artifact.exists():
        _append("GITHUB_OUTPUT", f"artifact-name={work.name}\nartifact-path={artifact}\n")
    return code


def _install_and_run(file: str, directory: Path) -> tuple[int, str]:
    """Return the exit code and the output of the last command. Raises CommandError and SpecError for bad input."""
    if not file:
        raise CommandError("the input `file` is empty; give a path or a name in the catalogue", errors.BAD_INPUT)
    words = [*_input_words("options"), "--", file]
    for request in installations(parse_run(words), _input_words("install")):
        code, output = _call_ha("install", *request)
        if code != errors.OK:
            return code, output
    return _call_ha("run", "--out", str(directory), *words)


def _input_words(name: str) -> list[str]:
    text = os.environ[f"INPUT_{name.upper()}"]
    try:
        return shlex.split(text.replace("\\\n", ""))  # lines may be continued as in a script
    except ValueError as error:
        raise CommandError(f"the input `{name}`: {error} in {text!r}", errors.BAD_INPUT) from error


def parse_run(words: list[str]) -> argparse.Namespace:
    """Parse the arguments of ``ha run``. Raises CommandError."""
    unsupported = "the input `options` takes the options of `ha run`, except --help, --out and --watch"
    with redirect_stderr(io.StringIO()) as message:
        try:
            arguments = parser().parse_args(["run", *words])
        except SystemExit as error:
            raise CommandError(message.getvalue() + unsupported, errors.BAD_INPUT) from error
    if arguments.out or arguments.watch:
        raise CommandError(unsupported, errors.BAD_INPUT)
    return arguments


def installations(arguments: argparse.Namespace, further_programs: list[str]) -> list[list[str]]:
    """Return the arguments of each ``ha install`` that a run needs. Raises SpecError."""
    loaded = load_scenario(arguments.file, arguments.chaos, world=arguments.world, parameters=arguments.set)
    scenario = override(loaded.scenario, file=str(arguments.file), world=arguments.world, **topology_options(arguments))
    requests = []
    if programs := [*further_programs, *_needed_programs(scenario)]:
        requests.append(programs)
    if list(scenario.topology.rules.user_programs()):
        files = [file for file in (arguments.file, arguments.chaos) if file]
        requests.append([*set_words(arguments.set), *(str(resolve(file).absolute()) for file in files)])
    return requests


def _needed_programs(scenario: Scenario) -> list[str]:
    """Return the real engines of Kubernetes and the tools of its runbooks, each as NAME or NAME=VERSION."""
    if scenario.world == "sim" or scenario.topology.system_name != "kubernetes":
        return []
    versions = {}
    for engine in real_engines(scenario.topology):
        settings = getattr(scenario.topology, engine.field)
        if not settings.binary:
            versions[engine.name] = getattr(settings, "version", None)
    if any(step.run for step in scenario.experiment.steps):
        versions.setdefault("etcd", None)
        versions.setdefault("kubectl", None)
    return [f"{name}={version}" if version else name for name, version in versions.items()]


def _call_ha(*words: str) -> tuple[int, str]:
    """Run ha, and print its output as it arrives. Return the exit code and that output."""
    command = [str(Path(sys.executable).with_name("ha")), *words]
    environment = {name: value for name, value in os.environ.items() if name != "FORCE_COLOR"}
    lines = []
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:  # noqa: S603  (no shell)
        assert process.stdout is not None
        for line in process.stdout:
            lines.append(escape(line.decode(errors="replace")))
            print(lines[-1], end="", flush=True)
    was_killed = process.returncode < 0
    return errors.INCONCLUSIVE if was_killed else process.returncode, "".join(lines)


def _summary(code: int, output: str) -> str:
    """Return Markdown. The fence is longer than any in the output, which therefore cannot end the block."""
    if len(output) > _SUMMARY_CHARACTERS_MAX:
        output = "(the log has the beginning)\n" + output[-_SUMMARY_CHARACTERS_MAX:]
    fence = "```" + max(re.findall("`+", output), key=len, default="")
    return f"### ha: {_HEADINGS.get(code, 'Interrupted')}\n\n{fence}text\n{output.rstrip()}\n{fence}\n"


def _copy_published(directory: Path, artifact: Path) -> None:
    runs = [directory, *directory.glob("[0-9]*")]  # with --repeat, each seed has a folder
    paths = [path for run in runs for pattern in _PUBLISHED for path in run.glob(pattern)]
    for path in paths:
        if path.is_file() and not path.is_symlink():
            name = re.sub(r'[":<>|*?\r\n]', "_", str(path.relative_to(directory)))  # GitHub rejects these
            (artifact / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, artifact / name)


def _append(variable: str, text: str) -> None:
    with Path(os.environ[variable]).open("a", encoding="utf-8") as file:
        file.write(text)


if __name__ == "__main__":
    sys.exit(main())
