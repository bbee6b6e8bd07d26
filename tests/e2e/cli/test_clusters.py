"""``ha up``, ``status``, ``chaos`` and ``down``, and kubectl on a running cluster."""

from __future__ import annotations

import json
import os
import re
import signal
import ssl
import subprocess
import time
import urllib.request
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from ha.model.metrics import parse
from ha.spec.load import load_scenario
from tests.e2e.browser import chromium
from tests.e2e.cli.ha import COMMAND, UP_OPTIONS, ha, processes_of, wait_for_output, wait_gone
from tests.programs import require

if TYPE_CHECKING:
    from playwright.sync_api import Locator, Page

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

ROOT = Path(__file__).parents[3]
NO_METRIC = re.compile(r"histogram_quantile|by \(.*?\)")
"""Words with underscores in queries: a function and labels."""


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory):
    """A home directory with a running cluster, which is stopped at the end."""
    path = tmp_path_factory.mktemp("home")
    done = ha("up", "stacked-3", "--json", *UP_OPTIONS, home=path, timeout_s=190)
    assert done.returncode == 0, done.stderr
    yield path
    ha("down", "--all", home=path)
    assert wait_gone(path, within_s=2) == []


def _state(home: Path) -> dict:
    return json.loads((home / ".local/state/ha/stacked-3/cluster.json").read_text())


def _context(ca_file: str, cert_file: str = "", key_file: str = "") -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    if cert_file:
        context.load_cert_chain(cert_file, key_file)
    return context


def _get(home: Path, target: str, holder: str = "", *, trust: str = "kubernetes", timeout_s: float = 5) -> int:
    """Return the status of a GET of ``ip:port/path``. `holder` names a certificate. Raises OSError."""
    pki = f"{_state(home)['directory']}/pki"
    context = _context(f"{pki}/{trust}/ca.crt", holder and f"{pki}/{holder}.crt", f"{pki}/{holder}.key")
    address, _, path = target.partition("/")
    with closing(HTTPSConnection(address, timeout=timeout_s, context=context)) as connection:
        connection.request("GET", f"/{path}")
        return connection.getresponse().status


def _kubectl(home: Path, *arguments: str) -> str:
    require("kubectl")
    command = ["kubectl", "--kubeconfig", _state(home)["kubeconfig"], *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_status_reports_a_healthy_cluster(home: Path) -> None:
    (cluster,) = json.loads(wait_for_output("status", "--json", home=home))["clusters"]
    assert cluster["healthy"] is True
    assert cluster["etcd_leader"] in {node["name"] for node in cluster["nodes"]}
    assert [node["ready"] for node in cluster["nodes"] if node["role"] == "worker"] == ["True", "True"]
    assert [node["proxy"] for node in cluster["nodes"]] == ["ok"] * 5 + [None]


def test_top_prints_leaders_and_request_rates(home: Path) -> None:
    output = wait_for_output("top", home=home, containing="Everything works")
    nodes = [line.split() for line in output.splitlines() if line.startswith("control-plane-")]
    assert sorted(node[2] for node in nodes) == ["follower", "follower", "leader"]
    assert sum(int(node[4]) for node in nodes) > 0


def test_every_metric_of_the_dashboard_is_exported(home: Path) -> None:
    """With the targets of the configuration that `ha up` writes for Prometheus."""
    jobs = yaml.safe_load((home / ".local/state/ha/stacked-3/prometheus.yaml").read_text())["scrape_configs"]
    exported = {job["job_name"]: set[str]() for job in jobs}
    for job in jobs:
        for instance in job["static_configs"]:
            (address,) = instance["targets"]
            url = f"{job.get('scheme', 'http')}://{address}{job.get('metrics_path', '/metrics')}"
            context = _context(**job["tls_config"]) if "tls_config" in job else None
            with urllib.request.urlopen(url, timeout=5, context=context) as answer:
                exported[job["job_name"]] |= {sample.name for sample in parse(answer.read().decode())}
    assert all("process_cpu_seconds_total" in names for job, names in exported.items() if job != "containers")
    panels = json.loads((ROOT / "docs/assets/dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", ())]
    used = {name for query in queries for name in re.findall(r"\b[a-z]+_\w+", NO_METRIC.sub("", query))}
    assert len(used) > 15
    assert used - set[str]().union(*exported.values()) == set()


def test_certificate_of_another_authority_is_refused(home: Path) -> None:
    state = _state(home)
    servers = {"kubernetes": state["endpoint"], "etcd": state["members"]["control-plane-1"]}
    for own, other in (("kubernetes", "etcd"), ("etcd", "kubernetes")):
        target = f"{servers[own]}/version"
        assert _get(home, target, f"{own}/admin", trust=own) == 200
        with pytest.raises(ssl.SSLCertVerificationError):
            _get(home, target, f"{own}/admin", trust=other)
        with pytest.raises((ssl.SSLError, ConnectionError)):
            _get(home, target, f"{other}/admin", trust=own)


def test_components_serve_only_their_health_without_credentials(home: Path) -> None:
    node = _state(home)["nodes"][0]["address"]
    for port in (10250, 10257, 10258, 10259):
        assert _get(home, f"{node}:{port}/healthz") == 200
        assert _get(home, f"{node}:{port}/metrics") == 401
        assert _get(home, f"{node}:{port}/metrics", "kubernetes/worker-1.kubelet") == 403
    with pytest.raises((ssl.SSLError, ConnectionError)):
        _get(home, f"{node}:2379/version", trust="etcd")


def test_api_serves_only_health_and_version_without_credentials(home: Path) -> None:
    endpoint = _state(home)["endpoint"]
    for path in ("/healthz", "/livez", "/readyz", "/version"):
        assert _get(home, endpoint + path) == 200
    for path in ("/", "/api", "/apis", "/api/v1/secrets", "/metrics", "/openapi/v2"):
        assert _get(home, endpoint + path) == 403


def test_kubeconfig_contains_the_key_and_is_private(home: Path) -> None:
    file = Path(_state(home)["kubeconfig"])
    assert "client-key-data" in file.read_text()
    assert file.stat().st_mode & 0o077 == 0


def test_namespaces_have_the_certificate_of_the_authority(home: Path) -> None:
    published = json.loads(_kubectl(home, "get", "configmap", "kube-root-ca.crt", "-o", "json"))["data"]["ca.crt"]
    assert published == Path(_state(home)["directory"], "pki/kubernetes/ca.crt").read_text()


def test_manual_fault_takes_effect_and_is_undone(home: Path) -> None:
    wait_for_output("status", home=home)
    done = ha("chaos", "partition", "etcd-leader", "--for", "1s", home=home)
    assert done.returncode == 0, done.stdout + done.stderr
    injected, evidence, undone, counters = done.stdout.splitlines()
    assert injected.startswith("partition etcd-leader → control-plane-")
    assert "cut of 10 links" in evidence
    assert undone.startswith("undo partition etcd-leader")
    assert "bytes held" in counters


@pytest.mark.parametrize("last", [signal.SIGINT, signal.SIGKILL])
def test_manual_fault_is_undone_when_its_command_ends(home: Path, last: signal.Signals) -> None:
    worker = next(node["address"] for node in _state(home)["nodes"] if node["name"] == "worker-1")
    environment = os.environ | {"HOME": str(home)}
    command = [*COMMAND, "chaos", "pause", "worker-1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as chaos:
        try:
            assert "pause worker-1" in chaos.stdout.readline()
            assert "SIGSTOP" in chaos.stdout.readline()
            with pytest.raises(TimeoutError):
                _get(home, f"{worker}:10250/healthz", timeout_s=0.5)
            chaos.send_signal(last)
            said = chaos.stdout.read()
        finally:
            chaos.kill()
    assert chaos.returncode == (0 if last == signal.SIGINT else -signal.SIGKILL)
    assert ("undo pause worker-1" in said) == (last == signal.SIGINT)
    assert _get(home, f"{worker}:10250/healthz") == 200


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["delay", "etcd-leader"], "latency: is missing: delay requires it"),
        (["pause", "worker-9"], "target: "),
        (["pause", "worker-1", "--latency", "1s"], "latency: pause does not take 'latency'"),
        (["pause", "worker-1", "--for", "3"], "for: found '3'; allowed: a duration such as 300ms, 2s or 1m30s"),
        (["clock-rate", "worker-1", "--rate", "1000"], "rate: "),
        (["clock-rate", "worker-1", "--rate", "fast"], "rate: found 'fast'; allowed: a number"),
        (["disk-full", "worker-1"], "target: worker nodes of 'stacked-3' keep no data on disk"),
        (["pause", "worker-1", "--name", "other"], "no cluster 'other'; running: stacked-3"),
        (["pause"], "TARGET"),
    ],
)
def test_invalid_fault_is_rejected(home: Path, arguments: list[str], says: str) -> None:
    done = ha("chaos", *arguments, home=home)
    assert done.returncode == 2, done.stdout
    assert says in done.stderr
    assert "Traceback" not in done.stderr


def test_kubectl_sees_readiness_and_nodes(home: Path) -> None:
    wait_for_output("status", home=home)
    assert _kubectl(home, "get", "--raw", "/readyz") == "ok"
    nodes = json.loads(_kubectl(home, "get", "nodes", "-o", "json"))["items"]
    names = sorted(node["metadata"]["name"] for node in nodes)
    assert names == ["control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2"]


def test_service_reaches_its_pods_through_every_node(home: Path) -> None:
    wait_for_output("status", home=home)
    _kubectl(home, "create", "-f", str(ROOT / "docs" / "web.yaml"))
    _kubectl(home, "patch", "service", "web", "--type=merge", "-p", '{"spec": {"type": "LoadBalancer"}}')
    _kubectl(home, "rollout", "status", "deployment/web", "--timeout=20s")
    pods = set(_kubectl(home, "get", "pods", "-o", "jsonpath={.items[*].metadata.name}").split())
    nodes = {node["name"]: node["address"] for node in _state(home)["nodes"] if "worker" in node["role"]}
    nodes |= {"control-plane-2": next(n["address"] for n in _state(home)["nodes"] if n["name"] == "control-plane-2")}
    for address in nodes.values():
        assert _eventually_answered_by(f"http://{address}:30080/", pods)
    ingress = _kubectl(home, "get", "service", "web", "-o", "jsonpath={.status.loadBalancer.ingress[*].ip}").split()
    assert ingress == [nodes["worker-1"], nodes["worker-2"]]


def _eventually_answered_by(url: str, pods: set[str], within_s: float = 10) -> bool:
    """Whether all of these pods respond, and no other."""
    until = time.monotonic() + within_s
    while time.monotonic() < until:
        answers = set()
        for _ in range(40):
            try:
                with urllib.request.urlopen(url, timeout=2) as answer:
                    answers.add(answer.read().decode())
            except OSError:
                time.sleep(0.05)  # kube-proxy does not listen yet
        if answers == pods:
            return True
    return False


def test_page_kills_the_leader_and_counts_the_outage(home: Path, tmp_path: Path) -> None:
    """In a real browser: kill the leader's node, freeze the next leader, restore and save both."""
    with chromium() as browser:
        page = browser.new_page()
        page.goto(_state(home)["page"])
        healthy = page.locator("#status [data-state=healthy]")
        healthy.wait_for()
        page.locator("#cluster [data-component=kubelet]").locator("visible=true").first.click()
        page.locator("#panel summary", has_text="Metrics").click()
        page.locator("#panel pre", has_text="process_cpu_seconds_total").wait_for()
        killed = _click_leader(page, "Kill")
        page.locator("#events .e-fault", has_text=f"{killed} (the etcd leader) is down").wait_for()
        elected = page.locator("#events li li", has_text="as its leader").first
        elected.get_by_title("Show on the timeline").click()
        page.locator("body.marked").wait_for()
        page.locator("#events > ol > li").first.get_by_text(re.compile("Writes.* succeed")).first.wait_for()
        frozen = _click_leader(page, "Freeze")  # now one of three members is left
        assert frozen != killed
        page.locator("#clients .no", has_text="down for").first.wait_for()
        page.locator("#restore").click()
        page.locator("#events li", has_text="succeed again after").first.wait_for()
        page.locator("#events li", has_text=f"{killed} is restored").first.wait_for()
        healthy.wait_for()
        with page.expect_download() as saved:
            page.locator("#save").click()
        saved.value.save_as(tmp_path / "saved.yaml")
        with page.expect_download() as saved:
            page.get_by_text("Save report").click()
        assert f"{killed} (the etcd leader) is down" in saved.value.path().read_text()
    faults = load_scenario(tmp_path / "saved.yaml", None).scenario.experiment.faults
    last = faults[-2:]  # earlier tests injected faults as well
    assert [(fault.fault, fault.target.select) for fault in last] == [("kill", killed), ("pause", frozen)]


def test_page_shows_clients_and_nodes_on_the_first_screen(home: Path) -> None:
    """Neither the tour nor the selected part may hide them."""
    with chromium() as browser:
        page = browser.new_page(viewport={"width": 1280, "height": 800})
        page.goto(_state(home)["page"])
        node = page.locator("#cluster [data-node=control-plane-1]:not([data-component])").locator("visible=true")
        page.locator("#clients .lane").nth(3).wait_for()
        assert page.locator("#tour").is_visible()
        assert _edges(node)[1] < 800

        page.set_viewport_size({"width": 390, "height": 800})
        page.reload()
        page.locator("#clients .lane").nth(3).wait_for()
        assert _edges(node)[1] < 800
        page.locator("#cluster [data-node=worker-1][data-component=kubelet]").locator("visible=true").click()
        page.locator("#panel").get_by_role("button", name="Stop").wait_for()
        top, bottom = _edges(page.locator("#clients"))
        assert 0 <= top < bottom < _edges(page.locator("#panel"))[0]
        assert page.evaluate("document.documentElement.scrollWidth") == 390


def _edges(element: Locator) -> tuple[float, float]:
    """The top and the bottom of an element on the screen."""
    box = element.bounding_box()
    assert box is not None
    return box["y"], box["y"] + box["height"]


def _click_leader(page: Page, action: str) -> str:
    """Select the node of the etcd leader and click a button. Returns its name."""
    leader = page.locator("#cluster [data-component=etcd]", has_text="leader").locator("visible=true")
    name = leader.get_attribute("data-node")
    assert name is not None
    page.locator("#cluster .t-name", has_text=name).locator("visible=true").click()
    page.locator("#panel", has=page.locator("h2", has_text=name)).locator(f"text={action}").click()
    return name


def test_second_cluster_of_the_same_name_is_rejected(home: Path) -> None:
    done = ha("up", "stacked-3", home=home)
    assert done.returncode == 2
    assert "already exists" in done.stderr


def test_unknown_cluster_lists_the_running_ones(home: Path) -> None:
    done = ha("status", "nonesuch", home=home)
    assert done.returncode == 2
    assert "stacked-3" in done.stderr


def test_cluster_dies_with_its_keeper(tmp_path: Path) -> None:
    assert ha("up", "single-node", home=tmp_path).returncode == 0
    state = json.loads((tmp_path / ".local/state/ha/single-node/cluster.json").read_text())
    os.kill(state["pid"], signal.SIGKILL)
    assert wait_gone(tmp_path, within_s=2) == []
    assert ha("up", "single-node", home=tmp_path).returncode == 0
    assert ha("down", home=tmp_path).returncode == 0
    assert processes_of(tmp_path) == []


def test_one_of_two_concurrent_starts_gets_the_name(tmp_path: Path) -> None:
    environment = os.environ | {"HOME": str(tmp_path)}
    both = [
        subprocess.Popen(
            [*COMMAND, "up", "single-node"], stderr=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
        )
        for _ in range(2)
    ]
    said = [process.communicate(timeout=100) for process in both]
    assert sorted(process.returncode for process in both) == [0, 2], said
    assert len(json.loads(ha("status", "--json", home=tmp_path).stdout)["clusters"]) == 1
    assert ha("down", home=tmp_path).returncode == 0
    assert wait_gone(tmp_path, within_s=2) == []


def test_damaged_cluster_is_reported_and_can_be_removed(tmp_path: Path) -> None:
    assert ha("up", "single-node", home=tmp_path).returncode == 0
    file = tmp_path / ".local/state/ha/single-node/cluster.json"
    pid = json.loads(file.read_text())["pid"]
    file.write_text("{")
    done = ha("status", home=tmp_path)
    assert done.returncode == 1
    assert str(file) in done.stderr
    assert "Traceback" not in done.stderr
    assert ha("down", "single-node", home=tmp_path).returncode == 0
    assert wait_gone(tmp_path, within_s=2) == []
    assert not Path(f"/proc/{pid}").exists() or "Z" in Path(f"/proc/{pid}/stat").read_text()


def test_store_without_control_plane_has_no_kubeconfig(tmp_path: Path) -> None:
    try:
        up = ha("up", "etcd-3", "--insecure", home=tmp_path)
        assert up.returncode == 0, up.stderr
        assert "export ETCDCTL_ENDPOINTS=http://127." in up.stdout
        assert "ETCDCTL_CERT" not in up.stdout
        assert "KUBECONFIG" not in up.stdout
        done = ha("status", "--json", home=tmp_path)
        assert done.returncode == 0, done.stdout
        (cluster,) = json.loads(done.stdout)["clusters"]
        assert (cluster["healthy"], cluster["endpoint"], cluster["kubeconfig"]) == (True, None, None)
        assert sorted(node["etcd"] for node in cluster["nodes"]) == ["follower", "follower", "leader"]
        assert "endpoint" not in ha("status", home=tmp_path).stdout
    finally:
        ha("down", "--all", home=tmp_path)
    assert wait_gone(tmp_path, within_s=2) == []


def test_interrupted_start_leaves_nothing(tmp_path: Path) -> None:
    place = tmp_path / ".local/state/ha"
    up = subprocess.Popen(
        [*COMMAND, "up", "stacked-3"], env=os.environ | {"HOME": str(tmp_path)}, stderr=subprocess.PIPE, text=True
    )
    deadline = time.monotonic() + 60
    while not (place / "stacked-3").exists():
        assert time.monotonic() < deadline, "the cluster never started"
        time.sleep(0.01)
    up.send_signal(signal.SIGINT)
    _, said = up.communicate(timeout=60)
    assert up.returncode == 130, said
    assert list(place.iterdir()) == []
    assert wait_gone(tmp_path, within_s=2) == []
