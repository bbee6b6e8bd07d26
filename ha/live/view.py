"""The page of the live view. The server renders its parts, and the script of the page puts them in place.

The timeline is drawn some minutes long. The script moves it, so a lane is drawn again only when something changes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby

import msgspec

from ha.history import PodChange
from ha.history.result import FaultRecord, NodeRecord
from ha.live.guide import explain, tour
from ha.live.observations import HISTORY_S, Observations
from ha.live.snapshot import api_server_state, health
from ha.live.story import Entry
from ha.report.finding import victim_state
from ha.report.lanes import Lane, Segment, Span, component_lanes, fault_lanes, outage_segment, segments
from ha.report.markup import Markup, asset, el, folded, fragment
from ha.report.markup import page as document
from ha.report.text import GROUPS, plural, seconds
from ha.report.timeline import axis, backdrop, draw_group, draw_lane, fault_bands
from ha.report.topology import Chip, NodeLook, chip_look, draw, in_order
from ha.spec import Fault, Target, Topology, rules
from ha.spec.problems import Problems

VISIBLE_S = 60.0
_BLOCK_S = 60.0
"""The timeline is drawn up to the end of the current block of this length."""
_SLOW_S = 0.1
_ENTRIES_SHOWN = 60
_STAR = "★"
_LOST = "No connection. Is the cluster still up?"
_ENDED = "The run has ended. The terminal shows the result"


def block(now_s: float) -> int:
    """The current block. A new one needs a new drawing."""
    return int(now_s // _BLOCK_S)


def parts(shape: Topology, seen: Observations, *, now_s: float, epoch_s: float) -> dict[str, Markup]:
    """The parts of the page that change, by the id of their element. `epoch_s`: the wall clock at time 0."""
    end_s = (block(now_s) + 1) * _BLOCK_S
    span = Span(end_s - _BLOCK_S - HISTORY_S, end_s, -(epoch_s % 60), epoch_s, VISIBLE_S)
    return {
        "status": status(seen),
        "clients": _clients(seen, span),
        "cluster": cluster(seen, {"embedded": "embedded", "haproxy": "HAProxy"}[shape.load_balancer.engine]),
        "events": events(seen.entries[-_ENTRIES_SHOWN:], span),
        "components": _components(seen, span),
    }


# -- the status --------------------------------------------------------------------------------------------


def status(seen: Observations) -> Markup:
    """One sentence. `data-state`: see `ha.live.snapshot.State`."""
    found = health(seen)
    since = None if found.since_s is None else el("b", "", data_since=found.since_s)
    return el("h1", found.text, since, found.reason or None, data_state=found.state)


# -- the timeline ------------------------------------------------------------------------------------------


def timeline(faults: Sequence[FaultRecord], span: Span, *content: Markup) -> Markup:
    bands = backdrop(fault_bands(faults, span), span)
    return el("div", bands, *content, axis(span), class_="timeline", data_start=span.start_s, data_end=span.end_s)


def _clients(seen: Observations, span: Span) -> Markup:
    """Whether requests succeed, for each group."""
    lanes = []
    for name, noun in GROUPS.items():
        group = seen.clients.groups.get(name)
        if group is None:
            continue
        bars = [*segments(group.changes, span), *(outage_segment(noun, window, span) for window in group.outages)]
        if group.down_since_s is not None:
            title = f"No {noun} succeeded, {span.interval(group.down_since_s, span.end_s)}"
            bars.append(Segment(start_s=group.down_since_s, end_s=span.end_s, state="bad", title=title))
            state = el("b", "down for ", el("span", "", data_since=round(group.down_since_s, 3)), class_="no")
        elif group.outages:
            last = group.outages[-1]
            state = el("span", f"ok; last outage {seconds(last.end_s - last.start_s)}")
        else:
            state = el("span", "ok")
        lanes.append(draw_lane(Lane(noun, bars), span, el("div", state, class_="lane-figure")))
    return timeline(seen.faults, span, *lanes)


def _components(seen: Observations, span: Span) -> Markup:
    groups = [group for group in component_lanes(seen.history(), span) if group.lanes]
    faults = [draw_lane(lane, span) for lane in fault_lanes(seen.faults, span) if lane.segments[0].end_s > span.start_s]
    return timeline(seen.faults, span, *faults, *(draw_group(group, span) for group in groups))


# -- the cluster -------------------------------------------------------------------------------------------


def cluster(seen: Observations, balancer: str) -> Markup:
    """`balancer`: the program that balances the load."""
    looks = {node.name: _look(seen, node) for node in seen.nodes}
    leader = f"{seen.leader} leads etcd" if seen.leader else "etcd has no leader"
    active = " and the active instance of each controller" if seen.active else ""
    note = f"{leader}. {_STAR} marks the leader of etcd{active}. Select a part to see what it does."
    return draw(seen.nodes, looks, balancer=balancer, summary=note, width=720.0)


def _look(seen: Observations, node: NodeRecord) -> NodeLook:
    faults = [fault for fault in seen.faults_in_force if node.name in fault.nodes]
    whole = [fault for fault in faults if not any(one.startswith(f"{node.name}/") for one in fault.processes)]
    hit = {one.partition("/")[2] for fault in faults for one in fault.processes if one.startswith(f"{node.name}/")}
    is_off = any(fault.fault in ("kill", "pause") for fault in whole)
    badges = list(dict.fromkeys(victim_state(fault.fault) for fault in whole))
    if seen.conditions.get(node.name, "True") != "True":
        badges.append("NotReady")
    chips = [_chip(seen, node, name, hit=name in hit, is_off=is_off) for name in in_order(node.components)]
    state = "hit cut" if "cut off" in badges else "hit" if whole else ""
    words = ", ".join([node.name, *badges]) if badges else f"{node.name}, healthy"
    return NodeLook(
        chips=[*chips, *_pods(seen, node, is_off=is_off)],
        badges=badges,
        state=f"{state} off" if is_off else state,
        action=words,
    )


def _chip(seen: Observations, node: NodeRecord, name: str, *, hit: bool, is_off: bool) -> Chip:
    label = name
    if name == "etcd":
        label = f"etcd {_STAR} leader" if seen.leader == node.name else "etcd"
    elif seen.active.get(name) == node.name and not is_off:
        label = f"{name} {_STAR}"
    elif name == "kube-apiserver" and not is_off and not hit:
        state = api_server_state(seen, node.name)
        label = name if state in ("", "ready") else f"{name}: {state}"
    state = "off" if is_off else "hit" if hit else ""
    return Chip(name=name, label=label, look=chip_look(name), state=state, action=f"{label} on {node.name}")


def _pods(seen: Observations, node: NodeRecord, *, is_off: bool) -> list[Chip]:
    """The Pods of each workload, a dot for each."""

    def workload(pod: PodChange) -> str:
        kind, _, name = pod.owner.partition("/")
        return name.rpartition("-")[0] if kind == "ReplicaSet" else name or pod.name

    pods = sorted((pod for pod in seen.pods if pod.node == node.name), key=lambda pod: (workload(pod), not pod.ready))
    chips = []
    for name, found in groupby(pods, key=workload):
        each = list(found)
        dots = "".join("●" if pod.ready and not is_off else "○" for pod in each)
        label = f"{name} {dots if len(each) <= 8 else f'● {len(each)}'}"
        action = f"{plural(len(each), 'Pod')} of {name} on {node.name}"
        chips.append(Chip(name=name, label=label, look="pod", state="off" if is_off else "", action=action))
    if node.role == "worker" and not chips:
        chips.append(Chip(name="pods", label="no Pods", look="none", action=f"no Pods on {node.name}"))
    return chips


# -- events ------------------------------------------------------------------------------------------------


def events(entries: Sequence[Entry], span: Span) -> Markup:
    """The latest cause first, with what followed from it in order."""
    causes: list[list[Entry]] = []
    for entry in entries:
        if not causes or entry.kind in ("fault", "undo"):
            causes.append([])
        causes[-1].append(entry)
    if not causes:
        return el("p", "Nothing has happened yet. Select a node and break it.", class_="note")
    return el("ol", [_cause(group, span) for group in reversed(causes)], class_="events")


def _cause(group: Sequence[Entry], span: Span) -> Markup:
    first, *rest = group
    if first.kind not in ("fault", "undo"):
        return fragment(_entry(entry, _clock(entry, span)) for entry in reversed(group))
    followed = el("ol", [_entry(entry, f"+{seconds(entry.at_s - first.at_s)}") for entry in rest]) if rest else None
    time = _time(first, _clock(first, span))
    return el("li", time, " ", el("b", first.text), followed, class_=f"e-{first.kind}", data_at=first.at_s)


def _entry(entry: Entry, time: str) -> Markup:
    return el("li", _time(entry, time), " ", el("span", entry.text), class_=f"e-{entry.kind}", data_at=entry.at_s)


def _time(entry: Entry, text: str) -> Markup:
    """The time of an entry. It shows the moment on the timeline."""
    return el("button", el("time", text), type="button", data_moment=entry.at_s, title="Show on the timeline")


def _clock(entry: Entry, span: Span) -> str:
    """The time of an entry, on the clock of the axis."""
    return f"{entry.at_s - span.zero_s:.2f} s" if span.epoch_s is None else span.clock(entry.at_s)


# -- one node or component ---------------------------------------------------------------------------------


def panel(
    shape: Topology,
    seen: Observations,
    node: NodeRecord,
    component: str | None,
    *,
    log: str | None,
    metrics: str | None,
    controls: bool,
) -> Markup:
    """What a part does, how to break it, and how to see it in a terminal. `log`, `metrics`: None if it has none."""
    command = explain(node, component, insecure=shape.insecure).command
    return fragment(
        about(node, component),
        _controls(shape, seen, node, component) if controls else None,
        fragment(el("h3", "See it in a terminal"), el("pre", command)) if controls else None,
        folded("Log", el("pre", log or "(empty)", class_="log", tabindex="0")) if log is not None else None,
        folded("Metrics", el("pre", metrics, tabindex="0"), class_="metrics") if metrics is not None else None,
    )


def about(node: NodeRecord, component: str | None) -> Markup:
    """Describe what a part does."""
    found = explain(node, component)
    title = node.name if component is None or node.role == "load-balancer" else f"{component} on {node.name}"
    return fragment(
        el("button", "✕", class_="close", type="button", data_close="panel", aria_label="Close"),
        el("h2", title),
        el("p", found.text, " ", el("a", "Documentation", href=found.link, target="_blank", rel="noopener")),
    )


def _controls(shape: Topology, seen: Observations, node: NodeRecord, component: str | None) -> Markup:
    """Buttons for the faults that can hit this part, or the one that ends them."""
    if any(node.name in fault.nodes for fault in seen.faults_in_force):
        undo = msgspec.json.encode({"node": node.name}).decode()
        return el("p", el("button", "Restore", type="button", data_undo=undo, class_="primary"), class_="buttons")
    part = component if component in node.components and node.role != "load-balancer" else None
    target = Target(select=node.name, component=part)  # type: ignore[arg-type]
    faults = {
        "Kill": Fault(fault="kill", target=target, at_s=0.0),
        "Freeze": Fault(fault="pause", target=target, at_s=0.0),
        "Isolate": Fault(fault="partition", target=target, at_s=0.0),
        "Slow down": Fault(fault="delay", target=target, at_s=0.0, latency_s=_SLOW_S),
    }
    return el("p", [_button(label, fault) for label, fault in faults.items() if fits(shape, fault)], class_="buttons")


def fits(shape: Topology, fault: Fault) -> bool:
    problems = Problems("fault")
    rules.manual_fault(shape, fault, problems.report)
    return not problems.found


def _button(label: str, fault: Fault) -> Markup:
    return el("button", label, type="button", data_fault=msgspec.json.encode(fault).decode())


# -- the page ----------------------------------------------------------------------------------------------


def page(title: str, shape: Topology, *, controls: bool) -> str:
    """The page without what changes."""
    save = el("a", "Save as experiment", href="experiment", class_="button", id="save")
    undo = el("button", "Restore everything", type="button", data_undo="{}", id="restore")
    earliest = -int(HISTORY_S - VISIBLE_S)
    slider = el("input", "", type="range", id="back", min=earliest, max="0", value="0")
    return document(
        f"{title} live",
        el(
            "body",
            header(
                el("p", el("span", "● live", class_="pill v-pass"), " ", el("b", title), class_="title"),
                el("p", undo, save, class_="buttons") if controls else None,
                status=el("h1", "Connecting to the cluster"),
            ),
            main({}, el("label", "Earlier", slider, "Now", class_="back"), _tour(shape) if controls else None),
            el("output", "", id="message", role="alert"),
            el("script", asset("assets", "view.js"), asset("assets", "live.js")),
            class_="live",
            data_lost=_LOST if controls else _ENDED,
        ),
        styles=[asset("assets", "live.css")],
        connects=True,
    )


def header(*bar: Markup | None, status: Markup) -> Markup:
    return el("header", el("div", *bar, class_="bar"), el("div", status, id="status", aria_live="polite"))


def main(contents: Mapping[str, Markup], below_clients: Markup, tour: Markup | None = None) -> Markup:
    """The sections of the page. `contents`: the parts that are known already, by the id of their element."""

    def part(name: str) -> Markup:
        return el("div", contents.get(name, ""), id=name)

    return el(
        "main",
        el("section", el("h2", "What clients get"), part("clients"), below_clients),
        el(
            "div",
            el("section", el("h2", "Cluster"), part("cluster")),
            el(
                "aside",
                el("section", "", id="panel", hidden="", aria_label="Selected part", class_="card"),
                tour,
                el("section", el("h2", "What happened"), part("events")),
            ),
            class_="panes",
        ),
        el("details", el("summary", "Timeline of every component"), part("components")),
    )


def _tour(shape: Topology) -> Markup:
    steps = tour(shape)
    shown = []
    for number, step in enumerate(steps, start=1):
        action = None
        if step.label:
            what = (
                {"data-undo": "{}"} if step.fault is None else {"data-fault": msgspec.json.encode(step.fault).decode()}
            )
            action = el("button", step.label, type="button", class_="primary", data_step=number, attrs=what)
        restore = None
        if step.fault is not None and number < len(steps) and steps[number].fault is not None:
            restore = el("button", "Restore everything", type="button", data_undo="{}")
        shown.append(
            el(
                "div",
                el("p", f"Tour, step {number} of {len(steps)}", class_="note"),
                el("h2", step.title),
                el("p", step.text),
                el("p", el("b", "Look for: "), step.look_for),
                el("p", action, restore, class_="buttons") if action else None,
                hidden="" if number > 1 else None,
                class_="step",
            )
        )
    return el(
        "section",
        el("button", "✕", class_="close", type="button", data_close="tour", aria_label="Close the tour"),
        *shown,
        el(
            "p",
            el("button", "Back", type="button", data_turn="-1"),
            el("button", "Next", type="button", data_turn="1"),
            class_="buttons",
        ),
        id="tour",
        aria_label="Tour",
        class_="card",
    )
