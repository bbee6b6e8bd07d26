from ha.api.clusters import Cluster, Injection, up
from ha.api.errors import BadInputError, Error, NotAttestedError, NotHealthyError, StepFailedError
from ha.api.runs import Result, run

__version__: str
__all__ = [
    "BadInputError",
    "Cluster",
    "Error",
    "Injection",
    "NotAttestedError",
    "NotHealthyError",
    "Result",
    "StepFailedError",
    "run",
    "up",
]
