"""A highly available cluster on one machine, a failure, and a checked verdict."""

from ha import moved

__version__ = "0.4.0"

# The Python API. Every process of a cluster imports this package, so a name is imported when it is first used.
# Type checkers read __init__.pyi.
_API = {
    "ha.api.clusters": ["Cluster", "Injection", "up"],
    "ha.api.errors": ["BadInputError", "Error", "NotAttestedError", "NotHealthyError", "StepFailedError"],
    "ha.api.runs": ["Result", "run"],
}
__all__ = sorted(name for names in _API.values() for name in names)  # noqa: PLE0605  (a list)
__getattr__ = moved.aliases(__name__, _API)


def __dir__() -> list[str]:
    return [*globals(), *__all__]
