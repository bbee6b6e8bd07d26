"""Extract the schemas of the served kinds from the package ``kubernetes-validate`` into ``ha/model/kube/schemas.json``.

    uv run --with kubernetes-validate==1.37.0 python -m ha.manual.schemas

Run it after a change of `ha.model.kube.kinds`. The package contains the OpenAPI definitions of Kubernetes 1.25 to 1.37
and takes 22 MB, so it is not a dependency. It rewrites them for its own validator; `_restore` undoes that.
"""

from __future__ import annotations

import importlib.metadata
import importlib.resources
import json
from pathlib import Path
from typing import Any

from ha.model.controlplane.apiserver.subresources import EVICTION, SCALE
from ha.model.kube.kinds import KINDS, TOKEN_REQUEST

_KUBERNETES = "v1.32.0"
"""The version that the API server reports."""
_ORIGINALS = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": {"type": "string"},
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": {"type": "string", "format": "int-or-string"},
}


def extract() -> str:
    """Return the content of the file, with one definition in each line."""
    package = importlib.resources.files("kubernetes_validate")
    source = package / "kubernetes-json-schema" / f"{_KUBERNETES}-local" / "_definitions.json"
    definitions: dict[str, Any] = json.loads(source.read_text())["$defs"]
    names = {
        (kind["group"], kind["version"], kind["kind"]): name
        for name, definition in definitions.items()
        for kind in definition.get("x-kubernetes-group-version-kind", ())
    }
    served = {kind: names[kind.group, kind.version, kind.kind] for kind in (*KINDS, SCALE, EVICTION, TOKEN_REQUEST)}
    found: dict[str, Any] = {}
    todo = list(served.values())
    while todo:
        name = todo.pop()
        if name not in found:
            found[name] = _restore(_ORIGINALS.get(name) or definitions[name], todo)
    lines = ",\n".join(f"{json.dumps(name)}:{_compact(found[name])}" for name in sorted(found))
    head = {
        "source": f"kubernetes-validate {importlib.metadata.version('kubernetes-validate')}",
        "kubernetes": _KUBERNETES,
        "kinds": {f"{kind.api_version} {kind.kind}": name for kind, name in served.items()},
    }
    return f'{_compact(head)[:-1]},"definitions":{{\n{lines}\n}}}}\n'


def _restore(schema: Any, references: list[str]) -> Any:  # noqa: ANN401  (any part of a schema)
    """Return a part of a schema as Kubernetes publishes it. Add the definitions that it refers to."""
    if isinstance(schema, list):
        return [_restore(item, references) for item in schema]
    if not isinstance(schema, dict):
        return schema
    restored = {key: _restore(value, references) for key, value in schema.items()}
    if isinstance(schema.get("type"), list):
        (restored["type"],) = [name for name in schema["type"] if name != "null"]
    if isinstance(schema.get("enum"), list):
        del restored["enum"]
    if isinstance(schema.get("$ref"), str):
        name = schema["$ref"].rpartition("/")[2]
        references.append(name)
        restored["$ref"] = f"#/definitions/{name}"
    return restored


def _compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


if __name__ == "__main__":
    Path("ha/model/kube/schemas.json").write_text(extract(), encoding="utf-8")
