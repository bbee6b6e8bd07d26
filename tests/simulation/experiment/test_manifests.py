"""A run applies the manifests of its topology and its experiment before the load."""

from __future__ import annotations

from pathlib import Path

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history import PodChange
from ha.history.result import Run
from ha.spec.load import scenario
from ha.spec.problems import SpecError

SCENARIO = """\
apiVersion: ha/v1
kind: Scenario
name: s
world: sim
topology: {name: t, nodes: [{role: control-plane}], images: stand-in, manifests: [base.yaml]}
experiment:
  {name: e, claim: It runs., duration: 3s, observe: 1s, workloads: [{type: create, rate: 2}], faults: [],
   manifests: [shop.yaml]}
"""
BASE = "{apiVersion: v1, kind: Namespace, metadata: {name: shop, namespace: ignored, resourceVersion: '7'}}"
IN_THE_WRONG_ORDER = """\
{apiVersion: example.com/v1, kind: Cart, metadata: {name: first}, spec: {items: 3}}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec:
  serviceAccountName: web
  containers: [{name: web, image: example.com/web, ports: [{containerPort: 80}]}]
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: web, namespace: shop}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: carts.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: carts, kind: Cart}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""


def run(directory: Path, manifests: str) -> Run:
    for name, text in {"s.yaml": SCENARIO, "base.yaml": BASE, "shop.yaml": manifests}.items():
        (directory / name).write_text(text)
    return run_scenario(KUBERNETES, scenario(directory / "s.yaml"), seed=1)[0]


def test_objects_are_applied_after_what_they_need(tmp_path: Path) -> None:
    done = run(tmp_path, IN_THE_WRONG_ORDER)
    assert done.result.verdict == "pass"
    assert ("shop", "web") in {(e.namespace, e.name) for e in done.events if isinstance(e, PodChange) and e.ready}


@pytest.mark.parametrize(
    ("manifest", "message"),
    [
        ("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, dta: {}}", "ConfigMap a: .*dta"),
        ("{apiVersion: v1, kind: Configmap, metadata: {name: a}}", "Configmap a: .*did you mean 'ConfigMap'"),
    ],
)
def test_a_rejected_object_is_named_with_its_file(tmp_path: Path, manifest: str, message: str) -> None:
    with pytest.raises(SpecError, match=f"shop.yaml:3: {message}"):
        run(tmp_path, f"{BASE}\n---\n{manifest}")
