"""The files of a balancer on the masters follow them to other machines, or a check says what to change."""

import re

import pytest

from orchestrator.core.checks.rebuild.move import check_balancer, check_endpoint
from orchestrator.core.hosts.rebuild.lost_cluster import EndpointView
from orchestrator.core.plans.rebuild.successors import choose_successors
from orchestrator.distros.rebuild.balancers import find_lost_addresses
from orchestrator.distros.rebuild.kubeadm_archive import adapt_files
from tests.support.builders import inventory
from tests.support.lost_masters import archive, empty_machines, lost_cluster, static_pod, with_texts

HAPROXY = "/etc/haproxy/haproxy.cfg"
KEEPALIVED = "/etc/keepalived/keepalived.conf"
NGINX = "/opt/proxy/nginx.conf"
TEXTS = {
    HAPROXY: """frontend api
    bind OWN:8443
    bind 127.0.0.1:8443
    default_backend api
backend api
    server old-1 10.0.0.1:6443 check id 1
    server old-2 10.0.0.2:6443 check id 2
    server old-3 10.0.0.3:6443 check id 3
    # server spare 10.0.0.3:6443
backend ingress
    server worker 10.0.0.11:30080
""",
    KEEPALIVED: """vrrp_instance api {
    interface eth0
    unicast_src_ip OWN
    unicast_peer {
        10.0.0.2 ! the second
        10.0.0.3
    }
    virtual_ipaddress {
        10.0.0.100/24
    }
}
""",
    NGINX: "upstream api {\n  server 10.0.0.1:6443;\n  server old-2.example:6443;\n  server 10.0.0.3:6443;\n}\n",
    "/etc/keepalived/check.sh": "curl -k https://OWN:8443/healthz\n",
    "/etc/kubernetes/manifests/haproxy.yaml": static_pod("haproxy", HAPROXY),
    "/etc/kubernetes/manifests/nginx.yaml": static_pod("nginx", "/opt/proxy"),
}


def rebuild(places, texts=TEXTS, numbers=(1, 2, 3), endpoint="cp.example"):
    archived = {
        host: with_texts(files, {path: text.replace("OWN", f"10.0.0.{host[-1]}") for path, text in texts.items()})
        for host, files in archive(numbers, endpoint).items()
    }
    lost = lost_cluster(archived, numbers)
    move = choose_successors(lost, empty_machines(places), inventory())
    return lost, move, archived


def text_of(files, path):
    return next(file.content.decode() for file in files if file.path == path)


@pytest.mark.parametrize(
    "places",
    [
        {"a": "10.1.0.1"},
        {"a": "10.1.0.1", "b": "10.1.0.2", "c": "10.1.0.3"},
        {name: f"10.1.0.{number}" for number, name in enumerate("abcde", 1)},
        {"old-1": "10.0.0.1", "b": "10.1.0.2"},
        {"old-1": "10.0.0.2", "b": "10.0.0.1"},
        {"a": "fd00::1", "b": "fd00::2"},
    ],
)
def test_every_machine_balances_between_the_new_masters(places):
    lost, move, archived = rebuild(places)
    for name, files in adapt_files(archived, move)[0].items():
        haproxy = text_of(files, HAPROXY)
        targets = re.findall(r"(?m)^ +server (\S+) \[?(\S+?)\]?:6443 check", haproxy)
        assert sorted(address for _, address in targets) == sorted(places.values())
        assert len(dict(targets)) == len(places), "haproxy rejects a label that occurs twice"
        assert f"bind {places[name]}:8443" in haproxy
        assert "server worker 10.0.0.11:30080" in haproxy
        assert len(re.findall(r"server \S+:6443;", text_of(files, NGINX))) == len(places)

        keepalived = text_of(files, KEEPALIVED)
        peers = re.search(r"unicast_peer \{([^}]*)\}", keepalived)[1].split()
        assert sorted(peers) == sorted(set(places.values()) - {places[name]})
        assert f"unicast_src_ip {places[name]}\n" in keepalived
        assert "10.0.0.100/24" in keepalived
        assert places[name] in text_of(files, "/etc/keepalived/check.sh")
        assert find_lost_addresses(files, lost.masters["old-1"].balancer, move) == {}


def test_a_single_master_becomes_several():
    text = "backend api\n  server m OWN:6443\nbackend own\n  server m OWN:10256\n"
    _, move, archived = rebuild({"a": "10.1.0.1", "b": "10.1.0.2"}, {HAPROXY: text}, numbers=[1])
    expected = (
        "backend api\n  server a 10.1.0.1:6443\n  server b 10.1.0.2:6443\nbackend own\n  server m 10.1.0.2:10256\n"
    )
    assert text_of(adapt_files(archived, move)[0]["b"], HAPROXY) == expected


def test_labels_that_other_lines_use_stay():
    text = "backend api\n  use-server two if TRUE\n  server one 10.0.0.1:6443\n  server two 10.0.0.2:6443\n"
    _, move, archived = rebuild({"a": "10.1.0.1"}, {HAPROXY: text})
    assert text_of(adapt_files(archived, move)[0]["a"], HAPROXY) == re.sub(r"10\.0\.0\.\d", "10.1.0.1", text)


def test_what_is_not_certain_is_reported_by_its_line():
    text = "virtual_server 10.0.0.100 6443 {\n  real_server 10.0.0.1 6443 {}\n  real_server 10.0.0.2 6443 {}\n}\n"
    lost, move, archived = rebuild({"a": "10.1.0.1", "b": "10.1.0.2"}, {KEEPALIVED: text})
    files = adapt_files(archived, move)[0]["a"]
    places = find_lost_addresses(files, lost.masters["old-1"].balancer, move)
    _, second = check_balancer(move.successors[0], move, places)
    assert f"10.0.0.2, an old master, in {KEEPALIVED}:3" in second.what
    assert second.remedy.startswith("put 10.1.0.2 there")


def test_a_plan_of_format_7_derives_the_archived_files():
    _, move, archived = rebuild({"a": "10.1.0.1"})
    files = adapt_files(archived, move.model_copy(update={"old_masters": {}}))[0]["a"]
    assert text_of(files, HAPROXY) == text_of(archived["old-1"], HAPROXY)


def test_only_a_master_gets_its_local_balancer_from_the_run():
    places = {"a": "10.1.0.1"}
    lost, move, _ = rebuild(places)
    views = dict.fromkeys(("a", "worker"), EndpointView("https://localhost:8443", frozenset({"127.0.0.1"})))
    (finding,) = check_endpoint(lost, move, empty_machines(places), views)
    assert finding.host == "worker"
