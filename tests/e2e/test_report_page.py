"""The report in a real browser."""

import pytest

from ha.report.page import render
from tests.e2e.browser import chromium
from tests.unit.report.sample import sample

pytestmark = [pytest.mark.e2e, pytest.mark.program]


def test_names_of_rows_are_beside_the_plot_on_a_phone() -> None:
    with chromium() as browser:
        page = browser.new_page(viewport={"width": 390, "height": 800})
        page.set_content(render(sample()))
        plot_x = page.locator(".backdrop").evaluate("plot => plot.getBoundingClientRect().left")
        names_x = page.locator(".lane-name").evaluate_all("all => all.map(one => one.getBoundingClientRect().right)")
        assert 0 < max(names_x) <= plot_x
        assert page.evaluate("document.documentElement.scrollWidth") == 390
