"""Keeps the module paths of earlier releases importable. An old name gives the same object as the new one."""

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

_GROUPS = [
    ("ha.", "ha.model.", "balancer controlplane etcd grpc kube metrics node protobuf raft"),
    ("ha.", "ha.selftest.", "mutants"),
    ("ha.bench.", "ha.compare.", "batch_runners batches clusters comparison machine_pairs measure outages pool"),
    ("ha.bench.", "ha.compare.", "reliability remote short_rounds"),
    ("ha.check.", "ha.check.kubernetes.", "abandoned chores committed convergence known_changes leaders routing"),
    ("ha.check.", "ha.check.kubernetes.", "takeovers virtual_ip watch_cache watch_guarantees"),
    ("ha.cluster.", "ha.selftest.", "hiccups monitors rigs small_buffers"),
    ("ha.report.", "ha.compare.report.", "comparison"),
    ("ha.report.comparison_", "ha.compare.report.", "cells matrix page promises repairs statements timelines yearly"),
    ("ha.spec.", "ha.spec.custom.", "polling system templates"),
    ("ha.spec.system_", "ha.spec.custom.", "comparison file rules"),
    ("ha.spec.", "ha.spec.kubernetes.", "certificates config_lines control_plane engine_fields engines flags haproxy"),
    ("ha.spec.", "ha.spec.kubernetes.", "front_files front_rules haproxy_keywords keepalived manifests"),
    ("ha.spec.", "ha.spec.kubernetes.", "operator_rules operators"),
]
"""The old prefix, the new prefix, and the modules. A package includes its modules."""
MOVED = {old + name: new + name for old, new, names in _GROUPS for name in names.split()}


def new_name(name: str) -> str | None:
    """Return where a module is now, or None if it has not moved."""
    old = name
    while old and old not in MOVED:
        old = old.rpartition(".")[0]
    return MOVED[old] + name.removeprefix(old) if old else None


class _Aliases:
    """A finder and its loader. Python returns what a loader leaves in `sys.modules`."""

    def find_spec(self, name: str, _path: object, _target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if new_name(name) else None  # type: ignore[arg-type]  # importlib.abc loads slowly

    def create_module(self, _spec: ModuleSpec) -> None:
        """Use the default, which `exec_module` replaces."""

    def exec_module(self, module: ModuleType) -> None:
        name = new_name(module.__name__)
        assert name is not None
        sys.modules[module.__name__] = import_module(name)


# First, because Python's own finder would load the modules of a moved package a second time.
sys.meta_path.insert(0, _Aliases())
