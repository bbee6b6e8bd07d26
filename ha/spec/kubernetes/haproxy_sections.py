"""The syntax of haproxy.cfg: its words, its sections, and which sections are the proxy of the API servers."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from ha.spec.kubernetes import haproxy_keywords as keywords
from ha.spec.kubernetes.config_lines import Line

_PART = r"""\\x[0-9a-fA-F]{2}|\\.?|"(?:\\.|[^"\\])*"|'[^']*'"""
_WORD = re.compile(rf"""(?:{_PART}|[^\s"'\\#])+|#.*|["']""")
_ESCAPES = {"r": "\r", "n": "\n", "t": "\t", **{character: character for character in " #\\'\"$"}}


@dataclass(eq=False)
class Section:
    head: Line
    parent: Section | None
    """The ``defaults`` from which it inherits."""
    lines: list[Line] = field(default_factory=list)

    @property
    def ancestors(self) -> Iterator[Section]:
        section = self
        while section.parent is not None:
            section = section.parent
            yield section

    @property
    def defaults(self) -> list[Line]:
        return [line for section in reversed(list(self.ancestors)) for line in section.lines]

    @property
    def kind(self) -> str:
        return self.head.words[0]

    @property
    def name(self) -> str:
        return "".join(self.head.words[1:2])

    def find(self, *names: str) -> list[Line]:
        return [line for line in (*self.defaults, *self.lines) if line.words[0] in names]


def escaped(words: list[str]) -> str:
    """Return a line in which HAProxy reads these words, without variables and comments."""
    return " ".join(re.sub(r"""[\x00-\x20"'#$\\]""", lambda match: f"\\x{ord(match[0]):02x}", word) for word in words)


def _unquote(match: re.Match[str]) -> str:
    part = match[0]
    if part[0] == "\\":
        return chr(int(part[-2:], 16)) if part[2:] else _ESCAPES.get(part[1:], part)
    return part[1:-1] if part[0] == "'" else re.sub(r"\\x[0-9a-fA-F]{2}|\\.", _unquote, part[1:-1])


def read_sections(text: str, file: str) -> list[Section]:
    sections: list[Section] = []
    for number, content in enumerate(text.split("\n"), 1):
        written = [word for word in _WORD.findall(content) if word[0] != "#"]
        if not written:
            continue
        first, *rest = (re.sub(_PART, _unquote, word) for word in written)
        line = Line(file, number, [*keywords.RENAMED.get(first, [first]), *rest])
        if {'"', "'"} & set(written):
            raise line.error("a quote is not closed")
        if first.startswith("."):
            raise line.error(f"found {first!r}", "a file without conditional blocks")
        if first in keywords.SECTIONS:
            sections.append(Section(line, _parent(line, sections)))
        elif sections:
            sections[-1].lines.append(line)
        else:
            raise line.unknown("section", first, keywords.SECTIONS)
    return sections


def _parent(head: Line, earlier: list[Section]) -> Section | None:
    defaults = [section for section in earlier if section.kind == "defaults"]
    if head.words[-2:-1] == ["from"]:
        if not (defaults := [section for section in defaults if section.name == head.words[-1]]):
            raise head.error(f"no defaults named {head.words[-1]!r} before this line")
    elif head.words[0] == "defaults":
        return None
    return defaults[-1] if defaults else None


def api_proxy(sections: list[Section], file: str) -> tuple[Section, Section]:
    """Return the frontend and the backend of the API servers, which the ports show, or else the names."""

    def evidence(pair: tuple[Section, Section]) -> list[bool]:
        ends = (pair[1].find("server", "server-template"), pair[0].find("bind"))
        ports = [any(re.search(r":1?6443\b", line.text) for line in lines) for lines in ends]
        names = f"{pair[0].name} {pair[1].name}".lower()
        return [*ports, *(bool(re.search(word, names)) for word in ("api", "master|control", "kube|k[038]s"))]

    backends = {section.name: section for section in sections if section.kind in ("backend", "listen")}
    pairs = [(section, section) for section in sections if section.kind == "listen"]
    for front in (section for section in sections if section.kind in ("frontend", "listen")):
        for line in [*front.find("default_backend")[-1:], *front.find("use_backend")]:
            if (name := backend_name(line)) in backends:
                pairs.append((front, backends[name]))
            elif "%" not in name:
                raise line.unknown("backend", name, backends)
    pairs = [pair for pair in pairs if pair[1].find("server", "server-template") or evidence(pair)[1]]
    if not pairs or (pairs[1:] and not any(max(map(evidence, pairs)))):
        allowed = "a frontend and its backend, or a listen section, with port 6443 or 'api' in its name"
        raise Line(file, 1, []).error("found no proxy for the API servers", allowed)
    return max(pairs, key=evidence)


def backend_name(reference: Line) -> str:
    return "".join(reference.words[1:2])
