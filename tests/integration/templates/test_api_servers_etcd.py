"""What a real etcd tells about the API servers: whose keys will not expire, and where their etcd URLs lead."""

import contextlib
import socket
import socketserver
import subprocess
import threading
from dataclasses import replace

import pytest

from harness import snapshots
from harness.kubernetes_objects import object_bytes
from orchestrator.core.checks.etcd_endpoints import check_etcd_endpoints
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.dead_addresses import check_master_leases
from orchestrator.core.diagnosis.observations.host_health import read_master_leases
from orchestrator.core.diagnosis.queries import host_health_queries
from orchestrator.core.diagnosis.verdict import Remedy
from orchestrator.core.hosts.etcd_urls import etcd_url_values, read_etcd_answers
from orchestrator.core.hosts.parse_member import parse_live_member
from tests.integration.templates.host import volume_values
from tests.support import builders
from tests.support.observations import observations

INVENTORY = builders.inventory(1)
PREFIX = "/shop"


def master(host, member, **changes):
    (facts,) = builders.masters(1, quorum=True).values()
    config = replace(facts.member.config, client_url=member.client_url, peer_url=member.peer_url)
    config = replace(config, client_ports=frozenset({member.client_port}))
    facts = builders.altered(facts, config=config, etcd_prefix=PREFIX, tools=(), **changes)
    values = volume_values(host.member.parent, host.member, member.peer_url, member.client_url)
    values |= {"prefix": PREFIX, **etcd_url_values(facts)}
    printed = host.facts("observe/volume.sh", shared=(), **values)
    return builders.altered(facts, live=parse_live_member(printed), etcd_answers=read_etcd_answers(printed))


def examined(host, facts):
    found = observations({facts.host: facts})
    values = dict(host_health_queries(found, tests_api=True)[facts.host].values) | {"port": "", "peers": ""}
    leases = read_master_leases(host.facts("observe/vitals.sh", **values))
    host_health = replace(found.host_health[facts.host], master_leases=leases, etcdctl=str(snapshots.ETCDCTL))
    return found.with_host_health({facts.host: host_health})


def announce(member, address, lease_s=None):
    lease = int(snapshots.call(member, "lease/grant", {"TTL": lease_s})["ID"]) if lease_s else 0
    snapshots.put(member, f"{PREFIX}/masterleases/{address}", b"x", lease)


def test_keys_that_do_not_expire_are_named_and_the_advice_removes_them(host):
    (member,) = snapshots.members("a")
    with snapshots.running(member, host.member.parent):
        announce(member, "10.9.0.1", 300)  # a virtual address, or a host that the inventory omits
        announce(member, "10.9.0.2")
        announce(member, "fd00::3", 10**8)
        facts = master(host, member)
        assert "10.9.0.2" not in facts.member.live.api_servers
        found = examined(host, facts)
        (finding,) = check_master_leases(found)
        assert "lists 10.9.0.2, fd00::3, which" in finding.what
        verdict = diagnose(found, [finding]).verdict
        assert verdict.step is Remedy.REPAIR

        subprocess.run(["sh", "-ec", "\n".join(verdict.cause.commands)], check=True, capture_output=True)
        assert master(host, member).member.live.api_servers == ("10.9.0.1",)
        assert not list(check_master_leases(examined(host, facts)))


@contextlib.contextmanager
def balancer(member):
    """Forward TCP connections to a member, as a stand-in for haproxy."""

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)

    class Forwarder(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", member.client_port)) as server:
                threading.Thread(target=copy, args=(self.request, server), daemon=True).start()
                copy(server, self.request)

    with socketserver.TCPServer(("127.0.0.1", 0), Forwarder) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{listener.server_address[1]}"
        finally:
            listener.shutdown()


@pytest.mark.parametrize("host", ["dash"], indirect=True)
def test_balancer_passes_only_while_the_masters_cluster_answers_through_it(host):
    ours, other = snapshots.members("a", "b")

    def findings(url):
        facts = master(host, ours, etcd_servers=(url,))
        return " ".join(finding.what for finding in check_etcd_endpoints(INVENTORY, {facts.host: facts}))

    with balancer(ours) as to_ours, balancer(other) as to_other, snapshots.running(other, host.root / "other"):
        with snapshots.running(ours, host.member.parent):
            namespace = object_bytes("v1", "Namespace", "", "kube-system", "uid")
            snapshots.put(ours, f"{PREFIX}/namespaces/kube-system", namespace)
            assert findings(to_ours) == ""
            assert "another etcd cluster responds there" in findings(to_other)
        assert "the cluster behind it is unknown" in findings(to_ours)
        assert "although no member on the masters does" in findings(to_other)
