"""Print a digest per seed: ``python -m tests.simulation.determinism.digests nothing|hypothesis FILE SEED...``."""

from __future__ import annotations

import sys
from hashlib import sha256

import msgspec

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.spec.load import scenario


def main(file: str, seeds: list[int]) -> None:
    """Print a line per seed: digest of the trace, digest of history and result, verdict."""
    spec = scenario(file)
    for seed in seeds:
        run, trace = run_scenario(KUBERNETES, spec, seed=seed)
        result = msgspec.structs.replace(run.result, started="", wall_s=None)
        whole = msgspec.json.encode(msgspec.structs.replace(run, result=result))
        print(seed, trace.digest(), sha256(whole).hexdigest(), result.verdict, flush=True)  # noqa: T201  (its output)


if __name__ == "__main__":
    if sys.argv[1] == "hypothesis":
        import hypothesis  # noqa: F401  (it changes how trio schedules tasks)
    main(sys.argv[2], [int(seed) for seed in sys.argv[3:]])
