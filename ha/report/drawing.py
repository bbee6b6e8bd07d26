"""Draws a cluster with its nodes, components and connections, and marks the nodes that faults hit.

There are two drawings, for wide and for narrow pages, because the text of a scaled drawing is unreadable. The style
sheet shows the one that fits. Nodes are grouped by role, so that one arrow between two groups replaces nine
between their nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import TypeAlias

import msgspec

from ha.history.result import NodeRecord
from ha.report.markup import Markup, el, fragment

_HEAD, _CHIP = 46.0, 23.0
TITLE, _ARROW, _BOX, _LINE = 34.0, 34.0, 44.0, 15.0
_NAME_LETTER, _CHIP_LETTER = 7.5, 5.0
"""About the width of a letter."""
_LINK = 20.0
"""The length of the line from a node to the network."""


class Chip(msgspec.Struct, frozen=True, kw_only=True):
    """One row in the box of a node: a component, or the Pods of a workload."""

    name: str
    label: str
    look: str = "other"
    """Selects the colour: the class ``c-<look>`` of the style sheets, or ``other``."""
    state: str = ""
    """``hit`` by a fault, ``off`` or healthy."""
    action: str | None = None
    """See `NodeLook`."""


class NodeLook(msgspec.Struct, frozen=True, kw_only=True):
    """How a node is drawn."""

    chips: list[Chip]
    badges: list[str] = []
    """Short texts about what is wrong with the node."""
    state: str = ""
    """``hit`` by a fault, ``off`` or healthy."""
    action: str | None = None
    """Makes the node a button with this name, for keyboards and screen readers. None: it is only a picture."""
    is_cut: bool = False
    """Whether links to other nodes are cut."""


class Drawing:
    """Shapes from top to bottom. `y` is the place of the next one."""

    def __init__(self, width: float, columns: int) -> None:
        self.width = width
        self.columns = columns
        self.pad = 10.0 if columns > 2 else 5.0
        self.gap = 14.0 if columns > 2 else 9.0
        self.y = 2.0
        self.shapes: list[Markup] = []

    def add(self, *shapes: Markup) -> None:
        self.shapes.extend(shapes)


Layout: TypeAlias = Callable[[Drawing, Mapping[str, list[NodeRecord]], Mapping[str, NodeLook], str], None]


def draw(
    nodes: Sequence[NodeRecord], looks: Mapping[str, NodeLook], layout: Layout, front: str, summary: str, width: float
) -> Markup:
    """A figure with both drawings. `layout`, `front`: those of a presentation. `width`: of the wide drawing."""
    drawings = Drawing(width, int(width / 190)), Drawing(360.0, 2)
    for drawing in drawings:
        layout(drawing, _by_role(nodes), looks, front)
    wide, narrow = (_picture(drawing, looks, summary) for drawing in drawings)
    return el(
        "figure",
        el("div", wide, class_="only-wide"),
        el("div", narrow, class_="only-narrow"),
        el("figcaption", summary),
        class_="topology",
    )


def _by_role(nodes: Iterable[NodeRecord]) -> dict[str, list[NodeRecord]]:
    by_role: dict[str, list[NodeRecord]] = {}
    for node in nodes:
        by_role.setdefault(node.role, []).append(node)
    return by_role


def _picture(drawing: Drawing, looks: Mapping[str, NodeLook], summary: str) -> Markup:
    height = drawing.y + 4
    return el(
        "svg",
        el("title", summary),
        *drawing.shapes,
        attrs={"viewBox": f"0 0 {drawing.width:.0f} {height:.0f}"},
        role="group" if any(look.action for look in looks.values()) else "img",
    )


def draw_front(drawing: Drawing, balancer: NodeRecord | None, program: str, looks: Mapping[str, NodeLook]) -> float:
    """Draw clients and load balancer. Returns the height at which `draw_rail` connects."""
    height = _BOX if balancer is None else _BOX + _LINE
    middle = drawing.y + height / 2
    if balancer is None:
        width = 120.0
        x = (drawing.width - 16 - width) / 2
        drawing.add(_box(x, drawing.y, width, height, "clients", class_="t-clients"))
    else:
        width = 150.0 if drawing.columns > 2 else 126.0
        x = (drawing.width - 16 - width) / 2
        look = looks[balancer.name]
        drawing.add(
            _box(x - 98, middle - _BOX / 2, 72, _BOX, "clients", class_="t-clients"),
            _line(x - 26, middle, x - 2, middle, arrow=True),
            _button(
                _box(x, drawing.y, width, height, "load balancer", program, balancer.address, class_="t-balancer"),
                look.action,
                look.state,
                node=balancer.name,
            ),
        )
        if look.badges:
            drawing.add(_badge(look.badges, x + width + 40, drawing.y + height + 6, room=width))
    drawing.y += height
    return middle


def _box(x: float, y: float, width: float, height: float, title: str, *lines: str, class_: str) -> Markup:
    middle = x + width / 2
    first = y + (height - _LINE * len(lines)) / 2 + 5
    return el(
        "g",
        el("rect", x=x, y=y, width=width, height=height, rx=8, class_="t-box"),
        _text(middle, first, title, "t-name t-mid"),
        *(_text(middle, first + _LINE * i, line, "t-small t-mid") for i, line in enumerate(lines, start=1)),
        class_=class_,
    )


def draw_group(drawing: Drawing, title: str, nodes: list[NodeRecord], looks: Mapping[str, NodeLook]) -> None:
    """Draw the nodes of one role in a box."""
    right = 18.0
    inner = drawing.width - right - 2 * drawing.pad - 2
    columns = max(1, min(len(nodes), drawing.columns))
    width = min(232.0, (inner - (columns - 1) * drawing.gap) / columns)
    left = 1 + drawing.pad + (inner - columns * width - (columns - 1) * drawing.gap) / 2
    y = drawing.y + TITLE
    shapes: list[Markup] = []
    for start in range(0, len(nodes), columns):
        row = nodes[start : start + columns]
        tallest = max(len(looks[node.name].chips) for node in row)
        height = _HEAD + tallest * _CHIP + 8
        shapes.append(el("line", x1=1, y1=y, x2=drawing.width - right + 1, y2=y, class_="t-line t-network"))
        y += _LINK
        for i, node in enumerate(row):
            x, look = left + i * (width + drawing.gap), looks[node.name]
            shapes += [_link(x + 18, y, is_cut=look.is_cut), _node(node, x, y, width, height, look)]
        y += height + drawing.gap
    y += drawing.pad - drawing.gap
    frame = el("rect", x=1, y=drawing.y, width=drawing.width - right, height=y - drawing.y, rx=12, class_="t-group")
    drawing.add(frame, _text(1 + drawing.pad + 4, drawing.y + 22, title, "t-title"), *shapes)
    drawing.y = y


def _link(x: float, y: float, *, is_cut: bool) -> Markup:
    """Draw the line from the network down to a node, or a cross in its place."""
    if is_cut:
        return el("path", d=f"M{x - 5:.1f} {y - _LINK / 2 - 5} l10 10 m0 -10 l-10 10", class_="t-cut")
    return el("line", x1=x, y1=y - _LINK, x2=x, y2=y, class_="t-line t-network")


def _node(node: NodeRecord, x: float, y: float, width: float, height: float, look: NodeLook) -> Markup:
    chips = [_chip(chip, x + 8, y + _HEAD + i * _CHIP, width - 16, node.name) for i, chip in enumerate(look.chips)]
    head = fragment(
        el("rect", x=x, y=y, width=width, height=height, rx=8, class_="t-node"),
        _text(x + 12, y + 19, _fitted(node.name, (width - 16) / _NAME_LETTER), "t-name"),
        _text(x + 12, y + 35, node.address, "t-small"),
    )
    badge = _badge(look.badges, x + width, y, room=width - 16) if look.badges else None
    return el("g", _button(head, look.action, look.state, node=node.name), *chips, badge)


@lru_cache(maxsize=1024)  # the live view draws the same ones several times per second
def _chip(chip: Chip, x: float, y: float, width: float, node: str) -> Markup:
    shapes = fragment(
        el("rect", x=x, y=y, width=width, height=_CHIP - 4, rx=4, class_="t-chip"),
        _text(x + (8 if width > 150 else 5), y + 13.5, _fitted(chip.label, width / _CHIP_LETTER), "t-chip-name"),
    )
    return _button(shapes, chip.action, f"c-{chip.look} {chip.state}".rstrip(), node=node, component=chip.name)


def _fitted(label: str, letters: float) -> str:
    """Shorten a long name in the middle: its end distinguishes the nodes of a role."""
    room = int(letters)
    return label if len(label) <= room else f"{label[: (room - 1) // 2]}…{label[-(room // 2) :]}"


def _button(shapes: Markup, action: str | None, look: str, *, node: str, component: str | None = None) -> Markup:
    """Shapes that can be selected. Without an action they are only a picture."""
    if action is None:
        return el("g", shapes, class_=look or None)
    return el(
        "g",
        shapes,
        class_=look or None,
        role="button",
        tabindex=0,
        aria_label=action,
        data_node=node,
        data_component=component,
    )


def _badge(faults: list[str], right: float, y: float, *, room: float) -> Markup:
    """The names of the faults, or their number if the names are too long."""
    names = [", ".join(faults), f"{len(faults)} kinds of faults", f"{len(faults)} kinds"]
    widths = [7.0 * (len(name) + 2) + 12 for name in names]
    label, width = next((pair for pair in zip(names, widths, strict=True) if pair[1] <= room), (names[-1], widths[-1]))
    label = f"✗ {label}"
    x = right - width - 8
    return el(
        "g",
        el("rect", x=x, y=y - 11, width=width, height=19, rx=9.5, class_="t-badge"),
        _text(x + width / 2, y + 2.5, label, "t-badge-name t-mid"),
    )


def draw_arrow(drawing: Drawing, label: str) -> None:
    """Draw an arrow from the last shape to the next one."""
    middle = (drawing.width - 16) / 2
    drawing.add(_line(middle, drawing.y, middle, drawing.y + _ARROW - 2, arrow=True))
    if label:
        drawing.add(_text(middle + 10, drawing.y + _ARROW / 2 + 4, label, "t-small"))
    drawing.y += _ARROW


def draw_rail(drawing: Drawing, top: float, bottom: float, label: str) -> None:
    """Draw a connection to the front along the right edge."""
    x = drawing.width - 6
    start = drawing.width - 17
    end = drawing.width / 2 + (69 if drawing.columns > 2 else 57)
    path = f"M{start} {bottom} H{x - 6} Q{x} {bottom} {x} {bottom - 6} V{top + 6} Q{x} {top} {x - 6} {top} H{end}"
    tip = f"{end + 6},{top - 3.5} {end},{top} {end + 6},{top + 3.5}"
    drawing.add(
        el("path", d=path, class_="t-line"),
        el("polyline", points=tip, class_="t-line"),
        _text(x - 8, top - 7, label, "t-small t-end"),
    )


def _line(x1: float, y1: float, x2: float, y2: float, *, arrow: bool) -> Markup:
    line = el("line", x1=x1, y1=y1, x2=x2, y2=y2, class_="t-line")
    if not arrow:
        return line
    down = x1 == x2
    tip = (
        f"{x2 - 3.5},{y2 - 6} {x2},{y2} {x2 + 3.5},{y2 - 6}"
        if down
        else f"{x2 - 6},{y2 - 3.5} {x2},{y2} {x2 - 6},{y2 + 3.5}"
    )
    return fragment(line, el("polyline", points=tip, class_="t-line"))


def _text(x: float, y: float, text: str, class_: str) -> Markup:
    return el("text", text, x=x, y=y, class_=class_)


def in_order(components: Iterable[str]) -> list[str]:
    """Components as they are drawn: the store and the API server first."""
    return sorted(components, key=lambda name: (name != "etcd", name != "kube-apiserver", name))
