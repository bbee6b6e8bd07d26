"""Keeps names importable where a release exported them."""

from collections.abc import Callable, Collection, Mapping
from importlib import import_module


def aliases(old: str, moved: Mapping[str, Collection[str]]) -> Callable[[str], object]:
    """Return a ``__getattr__`` for the module `old`. It imports on demand the names that `moved` lists by module."""

    def find(name: str) -> object:
        for module, names in moved.items():
            if name in names:
                return getattr(import_module(module), name)
        raise AttributeError(f"module {old!r} has no attribute {name!r}")

    return find
