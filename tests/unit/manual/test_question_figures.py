import pytest

from ha.manual import questions

PAGE = """<!-- figure: {outage_s}, then {lost@2}. -->
old

```sh
ha run a --world sim
ha run b --world sim
```
"""


def test_figure_comes_from_the_commands_below_it() -> None:
    runs = {"run a --world sim": {"outage_s": 1.2, "lost": 0}, "run b --world sim": {"lost": 35}}
    assert questions.fill(PAGE, runs) == PAGE.replace("old", "1.20 s, then 35.")
    with pytest.raises(KeyError):
        questions.fill(PAGE.replace("run b", "run c"), runs)


def test_every_simulation_has_a_figure() -> None:
    simulated = [one for one in questions.markdown().split("\n### ") if "--world sim" in one]
    assert len(simulated) == sum("<!-- figure:" in one for one in simulated) > 20
