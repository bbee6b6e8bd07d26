"""Reads the manifests that a topology or an experiment applies, as ``kubectl apply -f`` reads them.

Unlike our own files they are YAML 1.1, where ``0644`` is octal, and a definition of a custom resource is often large
and deep. Only what identifies an object is checked here. The API server checks the rest.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import orjson
import yaml
from msgspec.structs import replace

from ha.spec import parse
from ha.spec.problems import ROOT, Problem, SpecError

_SUFFIXES = (".json", ".yaml", ".yml")
_MEBIBYTES_MAX = 32
_DEPTH_MAX = 100
"""That of the API server."""
_VALUES_MAX = 2_000_000
_OBJECT = "a Kubernetes object with apiVersion, kind and metadata.name, or a List of them"


class Manifest(NamedTuple):
    """One object, and the line at which its document begins."""

    file: str
    line: int
    object: dict[str, Any]

    def __str__(self) -> str:
        metadata = self.object["metadata"]
        return f"{self.object['kind']} " + "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))

    def problem(self, message: str) -> Problem:
        return Problem(file=self.file, line=self.line, field=str(self), message=message)


class RejectedManifestError(SpecError):
    """The API server's `reason` may quote any value. So the terminal shows it, and a run stores only `summary`."""

    def __init__(self, manifest: Manifest, reason: str) -> None:
        super().__init__([manifest.problem(f"the API server rejected it: {reason}")])
        self.summary = str(manifest.problem("the API server rejected it; the output of the command has the reason"))


def read_manifests(paths: Sequence[str]) -> list[Manifest]:
    """Return the objects in files, and in the files of directories, in order. Raises SpecError with all problems."""
    manifests: list[Manifest] = []
    problems: list[Problem] = []
    for path in map(Path, paths):
        before = len(manifests), len(problems)
        for file in manifest_files(path):
            try:
                for line, document in _documents(file):
                    for found in _objects(str(file), line, document, ""):
                        if isinstance(found, Manifest):
                            manifests.append(found)
                        else:
                            problems.append(found)
            except SpecError as error:
                problems.extend(error.problems)
        if before == (len(manifests), len(problems)):
            allowed = f"a file with objects, or a directory with such files ({', '.join(_SUFFIXES)})"
            problems.append(Problem(file=str(path), field=ROOT, message="contains no object", allowed=allowed))
    if problems:
        raise SpecError(problems)
    return manifests


def manifest_files(path: Path) -> list[Path]:
    with suppress(OSError):  # reading the path reports it
        if path.is_dir():
            return sorted(one for one in path.glob("[!.]*") if one.suffix.lower() in _SUFFIXES and not one.is_dir())
    return [path]


class _Loader(yaml.CSafeLoader):
    """Loads only the types that JSON has. So a date stays a string, and so does the operator ``=``."""

    yaml_implicit_resolvers = {  # noqa: RUF012  (declared by the base class)
        first: [(tag, pattern) for tag, pattern in resolvers if not tag.endswith((":timestamp", ":value"))]
        for first, resolvers in yaml.CSafeLoader.yaml_implicit_resolvers.items()
    }


def _documents(file: Path) -> list[tuple[int, object]]:
    """Return the line and the value of each document that is not empty. Raises SpecError."""
    text = parse.read_text(file, mebibytes_max=_MEBIBYTES_MAX)
    documents: list[tuple[int, object]] = []
    loader, line = _Loader(text), None
    try:
        _check_size(text)
        while loader.check_node():
            node = loader.get_node()
            assert node is not None, "it was checked"
            line = node.start_mark.line + 1
            value = orjson.dumps(loader.construct_document(node), option=orjson.OPT_NON_STR_KEYS)
            documents.append((line, orjson.loads(value)))
    except yaml.YAMLError as error:
        problem = parse.syntax_problem(file, text, error)
        allowed = "no template, but the output of helm template" if "{{" in text else ""
        if "".join(text.splitlines()[(problem.line or 1) - 1 :][:1]).lstrip(" ").startswith("\t"):
            allowed = "spaces, not tabs"  # the message of the C parser does not name the character
        raise SpecError([replace(problem, allowed=allowed)]) from None
    except (AttributeError, LookupError, TypeError, ValueError) as error:  # as for "!!bool x" or "!!set"
        message = f"cannot be converted to JSON: {error}"
        raise SpecError([Problem(file=str(file), line=line, field=ROOT, message=message)]) from None
    return [(line, value) for line, value in documents if value is not None]


def _check_size(text: str) -> None:
    """Raise YAMLError for nesting that would overflow the stack, and for aliases that would fill the memory."""
    values = 0
    sizes: dict[str | None, int] = {}
    opened: list[tuple[str | None, int]] = []
    for event in yaml.parse(text, _Loader):
        values += sizes.get(event.anchor, 1) if isinstance(event, yaml.AliasEvent) else 1
        if isinstance(event, yaml.CollectionStartEvent):
            opened.append((event.anchor, values))
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, before = opened.pop()
            sizes[anchor] = values - before
        if len(opened) > _DEPTH_MAX or values > _VALUES_MAX:
            problem = f"more than {_DEPTH_MAX} levels or {_VALUES_MAX:,} values"
            raise yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)  # type: ignore[arg-type]


def _objects(file: str, line: int, value: object, path: str) -> Iterator[Manifest | Problem]:
    """Yield the objects in a document, or in an item of a List. `path`: that of the item, with a final dot."""

    def problem(field: str, message: str, allowed: str = _OBJECT) -> Problem:
        return Problem(
            file=file, line=line, field=f"{path}{field}".strip(".") or ROOT, message=message, allowed=allowed
        )

    if not isinstance(value, dict):
        yield problem("", "found a list" if isinstance(value, list) else f"found {str(value)[:60]!r}")
    elif value.get("kind") == "Kustomization" and "kustomize.config" in str(value.get("apiVersion")):
        yield problem("kind", "found a Kustomization", "the output of kubectl kustomize")
    elif value.get("apiVersion") == parse.API_VERSION:
        yield problem("apiVersion", f"found a file of {parse.API_VERSION}")
    elif str(value.get("kind")).endswith("List") and "items" in value:
        items = value["items"] or []
        if not isinstance(items, list):
            yield problem("items", "is not a list")
            return
        for i, item in enumerate(items):
            yield from _objects(file, line, item, f"{path}items[{i}].")
    else:
        wrong = [problem(field, message) for field, message in _wrong_names(value)]
        yield from wrong
        if not wrong:
            yield Manifest(file, line, value)


def _wrong_names(value: dict[str, Any]) -> Iterator[tuple[str, str]]:
    metadata = value["metadata"] if isinstance(value.get("metadata"), dict) else {}
    names = {
        "apiVersion": value.get("apiVersion"),
        "kind": value.get("kind"),
        "metadata.name": metadata.get("name"),
        "metadata.namespace": metadata.get("namespace") or "default",
    }
    for field, name in names.items():
        if name in (None, ""):
            yield field, "is missing"
        elif not isinstance(name, str):
            yield field, f"found {str(name)[:60]}, which is not text"
        elif field == "apiVersion" and not re.fullmatch(r"([-.a-z0-9]+/)?[a-z0-9]+", name):
            yield field, f"found {name!r}, which is not GROUP/VERSION"
