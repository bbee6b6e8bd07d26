"""``docs/record.py`` takes the picture and the transcripts from one run."""

import runpy
from pathlib import Path

from msgspec.structs import replace

from tests.unit.report.sample import sample

record = runpy.run_path(str(Path(__file__).parents[2] / "docs/record.py"))["record"]


def test_picture_and_transcripts_have_the_same_figures(tmp_path: Path) -> None:
    run = sample()
    recovery = replace(run.result.recoveries[0], phases_s={"first_write": 0.123})
    run = replace(run, result=replace(run.result, recoveries=[recovery]))
    (tmp_path / "docs/assets").mkdir(parents=True)
    other = "\n\n```text\nanother block\n```\n"
    pages = [tmp_path / "README.md", tmp_path / "docs/tutorial.md"]
    for page in pages:
        page.write_text(f"```text\nkill-etcd-leader on stacked-3\n  stale\n```{other}")
    written = record(run, tmp_path)
    assert written == [tmp_path / "docs/assets/run.svg", *pages]
    for text in (path.read_text() for path in written):
        assert "123 ms" in text
        assert f"{run.result.operations['write'].ok:,} writes" in text
        assert "stale" not in text
    assert all(page.read_text().endswith(other) for page in pages)
