"""A highly available cluster on one machine, a failure, and a checked verdict."""

from ha import moved  # noqa: F401  (it registers the module paths of earlier releases)

__version__ = "0.3.0"

# The Python API. Every process of a cluster imports this package, so a name is imported when it is first used.
# Type checkers read __init__.pyi.
_MODULES = {
    "BadInputError": "ha.api.errors",
    "Cluster": "ha.api.clusters",
    "Error": "ha.api.errors",
    "Injection": "ha.api.clusters",
    "NotAttestedError": "ha.api.errors",
    "NotHealthyError": "ha.api.errors",
    "Result": "ha.api.runs",
    "StepFailedError": "ha.api.errors",
    "run": "ha.api.runs",
    "up": "ha.api.clusters",
}
__all__ = list(_MODULES)


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module 'ha' has no attribute {name!r}")
    return getattr(__import__(_MODULES[name], fromlist=[name]), name)


def __dir__() -> list[str]:
    return [*globals(), *_MODULES]
