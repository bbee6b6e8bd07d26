"""Record one run for the README: as an animated SVG, and as the transcript below it.

    uv run python docs/record.py          # runs "ha run stacked-3"; use a quiet machine
    uv run python docs/record.py RUN_DIR  # uses a finished run

It writes ``docs/assets/run.svg``, and replaces the transcript in ``README.md`` and in every page of the manual.

Every tick is a write of that run at the time of its response, and every time is measured. Only the speed is changed:
the second around the fault is shown in slow motion. The SVG needs no script, and follows the colours of the reader.
"""

from __future__ import annotations

import json
import re
import subprocess  # noqa: TID251  (it runs the command of the README)
import sys
from html import escape
from pathlib import Path

from ha.check.summary import group_of
from ha.history import MemberSample
from ha.history.result import Run
from ha.report.directory import load
from ha.report.finding import finding
from ha.report.terminal import summary
from ha.report.text import VERDICTS, seconds

ROOT = Path(__file__).resolve().parents[1]
WIDTH, HEIGHT = 860, 330
LEFT, RIGHT = 30, 830
BEFORE_S, AFTER_S = 0.15, 0.45
LOOP_S = 14.0
PLAY = (0.12, 0.72)
"""The part of the loop in which time passes; the rest shows the beginning and the verdict."""

STYLE = """
text { font: 14px ui-monospace, SFMono-Regular, Menlo, Consolas, "DejaVu Sans Mono", monospace; fill: #17212b }
.small { font-size: 12px; fill: #566472 } .strong { font-weight: 700 } .end { text-anchor: end }
.back { fill: #ffffff; stroke: #dde3e9 } .node { fill: #f6f8fa; stroke: #8795a3 } .chip { fill: #cfe2f3 }
.write { stroke: #2f74b0; stroke-width: 1.5 } .axis { stroke: #dde3e9 } .head { stroke: #17212b }
.dead { fill: #bf4417 } .gap { fill: #bf4417; fill-opacity: .16 } .alarm { fill: #bf4417 } .good { fill: #0a7558 }
.on-dead { fill: #ffffff }
@media (prefers-color-scheme: dark) {
text { fill: #e4eaf0 } .small { fill: #9aa8b5 } .back { fill: #10161c; stroke: #2b3642 }
.node { fill: #18202a; stroke: #5a6875 } .chip { fill: #274a66 } .write { stroke: #5ea6dd } .axis { stroke: #2b3642 }
.head { stroke: #e4eaf0 } .dead { fill: #ee7f52 } .gap { fill: #ee7f52; fill-opacity: .22 } .alarm { fill: #ee7f52 }
.good { fill: #4cc6a0 } .on-dead { fill: #1a0d07 }
}
"""


class Film:
    """Elements, each with the time of the run at which it appears or disappears."""

    def __init__(self, fault_s: float) -> None:
        self.fault_s = fault_s
        self.shapes: list[str] = []
        self.rules: list[str] = []

    def x(self, at_s: float) -> float:
        return LEFT + (at_s - self.fault_s + BEFORE_S) / (BEFORE_S + AFTER_S) * (RIGHT - LEFT)

    def percent(self, at_s: float) -> float:
        """When a time of the run is shown, as a share of the loop."""
        share = (at_s - self.fault_s + BEFORE_S) / (BEFORE_S + AFTER_S)
        return 100 * (PLAY[0] + min(1.0, max(0.0, share)) * (PLAY[1] - PLAY[0]))

    def add(self, shape: str, *, since_s: float | None = None, until_s: float | None = None) -> None:
        """Add an element that is visible during a part of the run; None: from the start, to the end."""
        if since_s is None and until_s is None:
            self.shapes.append(shape)
            return
        number = len(self.rules)
        first = 0.0 if since_s is None else self.percent(since_s)
        last = 99.5 if until_s is None else self.percent(until_s)
        steps = [(0.0, 0 if first else 1), (first, 1), (last, 0)]
        frames = "".join(f"{at:.2f}%{{opacity:{shown}}}" for at, shown in steps)
        self.rules.append(f"@keyframes k{number}{{{frames}100%{{opacity:0}}}}")
        style = f"opacity:0;animation:k{number} {LOOP_S:g}s step-end infinite"
        self.shapes.append(f'<g style="{style}">{shape}</g>')


def text(x: float, y: float, words: str, look: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" class="{look}" xml:space="preserve">{escape(words)}</text>'


def draw(run: Run) -> str:
    fault = run.result.faults[0]
    film = Film(fault.injected_s)
    film.add(text(LEFT, 34, f"$ {run.result.repeat.partition(' --seed')[0]}", "strong"))
    _nodes(film, run, fault.nodes[0])
    _writes(film, run)
    _verdict(film, run)
    seconds_played = LOOP_S * (PLAY[1] - PLAY[0])
    slow = round(seconds_played / (BEFORE_S + AFTER_S))
    etcd = "real" if run.result.engine == "etcd" else "embedded"
    film.add(text(RIGHT, 34, f"{etcd} etcd, {run.result.timings} timings, slow motion 1:{slow}", "small end"))
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" role="img" '
        f'aria-label="{escape(finding(run))}"><style>{STYLE}{"".join(film.rules)}</style>'
        f'<rect x=".5" y=".5" width="{WIDTH - 1}" height="{HEIGHT - 1}" rx="10" class="back"/>'
        f"{''.join(film.shapes)}</svg>\n"
    )


def _nodes(film: Film, run: Run, victim: str) -> None:
    """The members with their leader; the victim is down from the fault on."""
    members = [node.name for node in run.result.nodes if "etcd" in node.components]
    width = (RIGHT - LEFT - 30 * (len(members) - 1)) / len(members)
    leaders = [(film.fault_s - BEFORE_S, _leader(run, film.fault_s))]
    leaders += [
        (event.at_s, event.node)
        for event in run.events
        if isinstance(event, MemberSample) and event.leader == event.member and event.at_s > film.fault_s
    ][:1]
    for number, name in enumerate(members):
        x = LEFT + number * (width + 30)
        film.add(f'<rect x="{x:.1f}" y="52" width="{width:.1f}" height="64" rx="8" class="node"/>')
        film.add(text(x + 14, 76, name, "strong"))
        film.add(f'<rect x="{x + 12:.1f}" y="86" width="{width - 24:.1f}" height="20" rx="4" class="chip"/>')
        film.add(text(x + 20, 100, "etcd", "small"))
        for turn, (at_s, leader) in enumerate(leaders):
            if leader == name:
                until_s = film.fault_s if name == victim else None
                film.add(text(x + 62, 100, "★ leader", "small strong"), since_s=at_s if turn else None, until_s=until_s)
        if name == victim:
            down = f'<rect x="{x:.1f}" y="52" width="{width:.1f}" height="64" rx="8" class="dead"/>'
            down += text(x + 14, 76, name, "strong on-dead") + text(x + 14, 100, "SIGKILL", "strong on-dead")
            film.add(down, since_s=film.fault_s)


def _leader(run: Run, at_s: float) -> str:
    samples = [event for event in run.events if isinstance(event, MemberSample) and event.at_s <= at_s]
    return next(event.node for event in reversed(samples) if event.leader == event.member)


def _writes(film: Film, run: Run) -> None:
    """A tick per successful write, the wait for the first new write, and a clock that starts at the fault."""
    start_s, end_s = film.fault_s - BEFORE_S, film.fault_s + AFTER_S
    film.add(text(LEFT, 146, "writes", "small"))
    film.add(f'<line x1="{LEFT}" x2="{RIGHT}" y1="190" y2="190" class="axis"/>')
    done_s = sorted(
        op.completed_s
        for op in run.operations
        if group_of(op) == "write"
        and op.outcome == "ok"
        and op.completed_s is not None
        and start_s < op.completed_s < end_s
    )
    for at_s in done_s:
        x = film.x(at_s)
        film.add(f'<line x1="{x:.1f}" x2="{x:.1f}" y1="158" y2="188" class="write"/>', since_s=at_s)
    resumed_s = film.fault_s + _first_write_s(run)
    left, right = film.x(film.fault_s), film.x(resumed_s)
    words = f"{seconds(_first_write_s(run))} until a new write succeeds"
    film.add(
        f'<rect x="{left:.1f}" y="154" width="{right - left:.1f}" height="36" class="gap"/>'
        + text(left, 146, words, "strong alarm"),
        since_s=resumed_s,
    )
    for tick_ms in range(-100, 401, 100):
        at_s = film.fault_s + tick_ms / 1000
        film.add(text(film.x(at_s) - 14, 206, f"{tick_ms} ms", "small"))


def _first_write_s(run: Run) -> float:
    """The time from the fault to the first write that began after it and succeeded."""
    after_s = run.result.recoveries[0].phases_s["first_write"]
    if after_s is None or after_s > AFTER_S:
        sys.exit(f"writes did not resume within the {seconds(AFTER_S)} that the picture shows; record another run")
    return after_s


def _verdict(film: Film, run: Run) -> None:
    """What happened, line by line as it happens, and the verdict."""
    fault = run.result.faults[0]
    taken_s = run.result.recoveries[0].phases_s
    lines = [(0.0, f"   0 ms  {fault.nodes[0]} is killed")]
    for phase, words in (("raft_election", "Raft elects a new leader"), ("first_write", "writes succeed again")):
        after_s = taken_s.get(phase)
        if after_s is not None:
            lines.append((after_s, f"{after_s * 1000:4.0f} ms  {words}"))
    for number, (after_s, words) in enumerate(sorted(lines)):
        film.add(text(LEFT, 236 + 19 * number, words), since_s=film.fault_s + after_s)
    sign, word = VERDICTS[run.result.verdict]
    lost = run.result.checks.lost_writes
    verdict = f"{sign} {word}: {run.result.operations['write'].ok:,} writes acknowledged, {lost or 'none'} lost"
    film.add(
        text(LEFT, 304, verdict, "strong good" if run.result.verdict == "pass" else "strong alarm"),
        since_s=film.fault_s + AFTER_S,
    )


def with_transcript(page: str, transcript: str) -> str:
    """Replace each text block that begins with the first line of the transcript."""
    title = re.escape(transcript.partition("\n")[0])
    return re.sub(rf"(?ms)^```text\n{title}\n.*?^```$", lambda _: f"```text\n{transcript}\n```", page)


def record(run: Run, root: Path) -> list[Path]:
    """Write the picture and the transcripts of a run. Returns the files."""
    picture = root / "docs/assets/run.svg"
    picture.write_text(draw(run), encoding="utf-8")
    transcript = "\n".join(line.rstrip() for line in summary(run).plain.strip().splitlines())
    written = [picture]
    for path in (root / "README.md", *sorted((root / "docs").rglob("*.md"))):
        before = path.read_text(encoding="utf-8")
        after = with_transcript(before, transcript)
        if after != before:
            path.write_text(after, encoding="utf-8")
            written.append(path)
    return written


def _new_run() -> Path:
    command = [str(Path(sys.executable).with_name("ha")), "run", "stacked-3", "--json"]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=False)  # noqa: S603  (a fixed command)
    if done.returncode:
        sys.exit(f"'ha run stacked-3' ended with exit code {done.returncode}; nothing was written")
    return Path(json.loads(done.stdout)["run_dir"])


if __name__ == "__main__":
    for file in record(load(Path(sys.argv[1]) if sys.argv[1:] else _new_run()), ROOT):
        sys.stdout.write(f"wrote {file.relative_to(ROOT)}\n")
