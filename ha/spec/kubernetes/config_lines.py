"""The lines of a configuration of HAProxy or keepalived."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from ha.spec import parse
from ha.spec.problems import ROOT, Problem, SpecError, nearest

_SECRET = re.compile(
    r"""((?:stats[ \t]+auth|password|auth_pass|(?i:bearer|basic))\\?[ \t]+)(?:"[^"\n]*"|'[^'\n]*'|[^\s"'{}\\]+)"""
)
_FRONT_FIELD = re.compile(rb"(?m)^( *)(load_balancer|virtual_ip):.*(\n(\1 .*|[ \r]*(#.*)?$))*")


class Named(NamedTuple):
    """A setting that a run does not apply."""

    line: int
    setting: str


class Line(NamedTuple):
    file: str
    number: int
    words: list[str]

    @property
    def text(self) -> str:
        return " ".join(self.words)

    def named(self, words: int = 2) -> Named:
        return Named(self.number, "".join(filter(str.isprintable, " ".join(self.words[:words])))[:60])

    def error(self, message: str, allowed: str = "", near: str = "") -> SpecError:
        found = Problem(file=self.file, field=ROOT, line=self.number, message=message, allowed=allowed, nearest=near)
        return SpecError([found])

    def unknown(self, what: str, word: str, known: Iterable[str]) -> SpecError:
        if re.search(r"\{[{%]|<%|\$", word):
            return self.error(f"found the placeholder {word!r}", "the rendered file, not its template")
        return self.error(f"unknown {what} {word!r}", near=nearest(word, known))

    def integer(self, least: int, most: int) -> int:
        """Return the value of a keyword and a number. Raises SpecError."""
        value = " ".join(self.words[1:])
        if not re.fullmatch(r"[-+]?[0-9]{1,9}", value) or not least <= int(value) <= most:
            raise self.error(f"found {self.text!r}", f"a whole number from {least} to {most}")
        return int(value)


def read_config(path: Path) -> str:
    """Return the text of a file. Both programs accept comments in any encoding. Raises SpecError."""
    try:
        text = parse.read_text(path, errors="replace")
    except SpecError as error:
        raise SpecError(replace(one, allowed="a configuration file in UTF-8") for one in error.problems) from None
    return re.sub(r"\r\n?", "\n", text).rstrip() + "\n"


def without_secrets(config: str) -> str:
    """Return the text that a run may store."""
    return _SECRET.sub(r"\1hidden", config)


def without_inline_secrets(file: bytes) -> bytes:
    """Return a YAML file without the passwords in its inline configurations. All other bytes stay."""
    return _FRONT_FIELD.sub(lambda field: without_secrets(field[0].decode("latin-1")).encode("latin-1"), file)
