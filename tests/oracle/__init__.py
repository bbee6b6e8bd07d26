"""An oracle for verdicts: it compares what a simulated run reports with what the simulation knows to be true.

`cases` draws a scenario from a seed, `truth` records the state of every process and link, and `statements` checks each
reported duration, cause and verdict. `reverts` undoes fixes of false verdicts, to show that the oracle finds them.

    uv run python -m tests.oracle --cases 500
    uv run python -m tests.oracle --cases 100 --revert holds
"""
