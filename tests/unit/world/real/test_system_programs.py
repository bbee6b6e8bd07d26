"""Missing programs of a System are found before it starts."""

import pytest

from ha.spec.custom.system import ClientSpec, RoleSpec, SystemSpec
from ha.spec.problems import SpecError
from ha.world.real.system_programs import base_environment, check_executables


def check(here, program, **env):
    (here / "script").touch(mode=0o644)
    (here / "server").touch(mode=0o755)
    roles = {"db": RoleSpec(count=2, command=[program], env=env)}
    system = SystemSpec(name="s", roles=roles, client=ClientSpec(type="redis"), promises=["durable"], here=str(here))
    check_executables(system, "s.yaml")


@pytest.mark.parametrize("program", ["sh", "/bin/sh", "{here}/server", "{data}/built", "./built"])
def test_a_program_that_exists_or_may_come_from_the_set_up_is_accepted(tmp_path, program):
    assert check(tmp_path, program) is None


def test_the_path_of_the_role_counts(tmp_path):
    check(tmp_path, "server", PATH="{here}")
    with pytest.raises(SpecError):
        check(tmp_path, "sh", PATH="{here}")


@pytest.mark.parametrize(
    ("program", "advice"),
    [
        ("no-such-program", "PATH"),
        ("sh -c true", "item of the list"),
        ("./server", '"{here}/server"'),
        ("{here}/script", "not executable"),
        ("{here}/absent", "does not exist"),
        ("x" * 5000, "PATH"),
    ],
    ids=lambda value: value[:20],
)
def test_a_missing_program_is_reported_once(tmp_path, program, advice):
    with pytest.raises(SpecError) as raised:
        check(tmp_path, program)
    (problem,) = raised.value.problems
    assert problem.field == "roles.db.command[0]"
    assert advice in str(problem)


def test_programs_do_not_inherit_proxies(monkeypatch):
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    monkeypatch.setenv("JAVA_HOME", "/opt/java")
    assert "http_proxy" not in base_environment()
    assert base_environment()["JAVA_HOME"] == "/opt/java"
