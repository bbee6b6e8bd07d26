"""The files of kind, kubeadm and Chaos Mesh."""

import pytest

from ha.cli.main import main
from ha.spec import Experiment, Topology
from ha.spec.load import load, load_scenario, load_topology
from ha.spec.problems import SpecError
from tests.unit.spec.conftest import EXPERIMENT, REFERENCES

KIND = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
FULL_KIND = f"""{KIND}
name: Shop.Test
networking: {{podSubnet: 10.9.0.0/16}}
nodes:
- role: control-plane
  image: &image kindest/node:v1.32.0
  kubeadmConfigPatches:
  - |
    apiVersion: kubeadm.k8s.io/v1beta4
    kind: InitConfiguration
  extraPortMappings: [{{containerPort: 80, hostPort: 8080}}]
- {{role: worker, image: *image}}
- role: control-plane
- {{image: *image}}
- role: worker
"""


@pytest.mark.parametrize(
    ("text", "name", "counts"),
    [
        (KIND, "my-cluster", (1, 0, 0)),
        (KIND + "nodes:\n", "my-cluster", (1, 0, 0)),
        (KIND + "name: 1.32\nnodes: [{role: control-plane}, {role: worker}]\n---\n", "1-32", (1, 1, 0)),
        (FULL_KIND, "shop-test", (3, 2, 1)),
    ],
)
def test_a_kind_cluster_is_a_topology(write, text: str, name: str, counts: tuple[int, ...]) -> None:
    topology = load_topology(write("My_Cluster.yaml", text))
    assert (topology.name, topology.etcd.topology) == (name, "stacked")
    assert tuple(map(topology.count, ("control-plane", "worker", "load-balancer"))) == counts


def test_one_line_names_what_is_ignored(write, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["validate", str(write("kind.yaml", FULL_KIND))]) == 0
    [note] = capsys.readouterr().err.splitlines()
    assert note.endswith("ignored: networking, image, kubeadmConfigPatches, extraPortMappings")


def test_other_files_refer_to_a_kind_cluster(write) -> None:
    cluster = load(write("kind.yaml", FULL_KIND))
    experiment = write("e.yaml", EXPERIMENT.replace("[stacked-3]", "[kind.yaml]"))
    scenario = write("s.yaml", REFERENCES.format("kind.yaml", "kill-etcd-leader"))
    assert load_scenario(experiment).scenario.topology == load_scenario(scenario).scenario.topology == cluster


@pytest.mark.parametrize(
    ("rest", "field"),
    [
        ("node: [{role: worker}]", "node"),
        ("nodes: 3", "nodes"),
        ("nodes: [worker]", "nodes[0]"),
        ("nodes: [{role: master}]", "nodes[0].role"),
        ("nodes: [{rol: worker}]", "nodes[0].rol"),
        ("nodes: [{role: control-plane, replicas: 3}]", "nodes[0].replicas"),
        ("nodes: [{role: worker}]", "nodes"),
    ],
)
def test_a_slip_in_a_kind_cluster_does_not_start_other_nodes(write, rest: str, field: str) -> None:
    with pytest.raises(SpecError) as caught:
        load(write("kind.yaml", KIND + rest))
    assert [(problem.field, problem.line) for problem in caught.value.problems] == [(field, 3)]


def nearest(write, text: str, tool: str) -> Topology | Experiment:
    """The file in the error, copied as it is printed."""
    with pytest.raises(SpecError, match=tool) as caught:
        load(write("theirs.yaml", text))
    return load(write("ours.yaml", str(caught.value).partition("\n")[2]))


@pytest.mark.parametrize(
    ("fields", "counts"),
    [
        ("", (1, 0)),
        ("controlPlaneEndpoint: lb:6443\netcd: {local: {dataDir: /etcd}}", (3, 0)),
        ("controlPlaneEndpoint: lb:6443\netcd: {external: {endpoints: [a, b, c, d, e]}}", (3, 5)),
    ],
)
def test_kubeadm_gets_the_nearest_topology(write, fields: str, counts: tuple[int, int]) -> None:
    documents = [
        "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration",
        "apiVersion: kubeadm.k8s.io/v1beta3\nkind: InitConfiguration",
        f"apiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\n{fields}",
    ]
    topology = nearest(write, "\n---\n".join(documents), "kubeadm")
    assert (topology.count("control-plane"), topology.count("etcd")) == counts


def chaos(kind: str, spec: str) -> str:
    return f"apiVersion: chaos-mesh.org/v1alpha1\nkind: {kind}\nmetadata: {{name: try}}\nspec: {{{spec}}}\n"


@pytest.mark.parametrize("pods", ["etcd", "kube-apiserver", "shop"])
@pytest.mark.parametrize("mode", ["one", "all"])
@pytest.mark.parametrize(
    ("kind", "spec", "expected"),
    [
        ("NetworkChaos", "action: partition, direction: to, duration: 1m", {"direction": "outbound", "for_s": 60}),
        ("NetworkChaos", "action: delay, delay: {latency: 90ms, jitter: 0ms}", {"fault": "delay", "latency_s": 0.09}),
        ("NetworkChaos", "action: bandwidth, bandwidth: {rate: 8mbit}", {"bytes_per_s": 1_000_000}),
        (
            "NetworkChaos",
            "action: loss, duration: '{{ time }}', loss: {loss: '25'}",
            {"fault": "packet-loss", "share": 0.25},
        ),
        ("PodChaos", "action: pod-kill", {"fault": "kill"}),
        ("PodChaos", "action: pod-failure, duration: 900h", {"for_s": 600}),
        ("IOChaos", "action: latency, delay: 100ms", {"fault": "slow-disk", "latency_s": 0.1}),
        ("IOChaos", "action: fault, errno: 28", {"fault": "disk-full"}),
        ("IOChaos", "action: mistake", {"fault": "bit-flip"}),
        ("TimeChaos", "timeOffset: -10m", {"offset_s": -600}),
        ("StressChaos", "stressors: {cpu: {workers: 4}}", {"fault": "throttle"}),
        ("DNSChaos", 'action: "error\\nclaim: x"', {"fault": "refuse"}),
    ],
)
def test_chaos_mesh_gets_the_nearest_fault(write, kind: str, spec: str, expected: dict, mode: str, pods: str) -> None:
    text = chaos(kind, f"{spec}, mode: {mode}, selector: {{labelSelectors: {{component: {pods}}}}}")
    [fault] = nearest(write, text, "Chaos Mesh").faults
    assert {name: getattr(fault, name) for name in expected} == expected
    assert fault.target.take == mode


@pytest.mark.parametrize(
    ("mode", "take"),
    [("fixed, value: '2'", "majority"), ("fixed, value: 7", "all"), ("fixed-percent, value: '50'", "one")],
)
def test_chaos_mesh_keeps_the_number_of_victims(write, mode: str, take: str) -> None:
    text = chaos("PodChaos", f"action: pod-failure, mode: {mode}, selector: {{labelSelectors: {{component: etcd}}}}")
    assert nearest(write, text, "Chaos Mesh").faults[0].target.take == take


@pytest.mark.parametrize(("other", "source"), [("kube-apiserver", "control-plane"), ("etcd", None)])
def test_chaos_mesh_keeps_the_other_end_of_a_partition(write, other: str, source: str | None) -> None:
    ends = f"mode: all, selector: {{pods: etcd}}, target: {{mode: one, selector: {{pods: {other}}}}}"
    [fault] = nearest(write, chaos("NetworkChaos", f"action: partition, {ends}"), "Chaos Mesh").faults
    assert (fault.source and fault.source.select) == source


def test_the_faults_of_schedules_and_workflows_follow_each_other(write) -> None:
    schedule = "type: PodChaos, podChaos: {action: pod-kill}"
    templates = (
        f"{{templateType: Serial}}, {{deadline: 20s, timeChaos: {{timeOffset: 1h}}}}, {{schedule: {{{schedule}}}}}"
    )
    text = chaos("Schedule", schedule) + "---\n" + chaos("Workflow", f"templates: [{templates}]")
    faults = nearest(write, text, "Chaos Mesh").faults
    assert [(one.fault, one.at_s, one.for_s) for one in faults] == [
        ("kill", 3, 5),
        ("clock-offset", 11, 20),
        ("kill", 34, 5),
    ]
    assert nearest(write, chaos("Workflow", ""), "Chaos Mesh").faults
