"""Probing a real etcd that is out of space, and the remedy that `check` prints."""

import shlex
import subprocess
from dataclasses import replace

import pytest

from harness import snapshots
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.hosts.queries import parse_http
from orchestrator.etcd.members import parse_hash_kv
from tests.integration.templates.host import peer_values, volume_values
from tests.support import builders

pytestmark = pytest.mark.parametrize("host", ["dash"], indirect=True)


def probe(host, member):
    facts = host.facts(
        "observe/volume.sh",
        shared=(),
        **volume_values(host.root / "data", host.member, member.peer_url, member.client_url),
    )
    assert "peer_hashkv" not in facts, "a member that serves is never hashed to learn its revision"
    return parse_live_member(facts)


@pytest.mark.parametrize("gateway", ["true", "false"])
def test_printed_commands_clear_alarm(host, gateway):
    (member,) = snapshots.members("a")
    etcdctl = [str(snapshots.Tools().etcd.with_name("etcdctl")), f"--endpoints={member.client_url}"]
    with snapshots.running(member, host.root / "data", "--quota-backend-bytes=2000000"):
        while subprocess.run([*etcdctl, "put", "key"], input=b"x" * 400_000, capture_output=True).returncode == 0:
            pass
        if gateway == "false":
            host.program(
                "curl",
                'case "$*" in */v3/*) printf "HTTP/1.1 404 No\\r\\n\\r\\n" ;; *) exec /usr/bin/curl "$@" ;; esac',
            )
        live = probe(host, member)
        assert (live.alarms, live.has_quorum, live.revision > 2) == (("NOSPACE",), True, True)

        (master,) = builders.masters(1).values()
        config = replace(master.member.config, client_url=member.client_url, peer_url=member.peer_url)
        all_facts = {master.host: builders.altered(master, live=live, config=config, etcdctl=etcdctl[0])}
        inventory = builders.inventory(1)
        inventory = inventory.model_copy(
            update={"hosts": [entry.model_copy(update={"user": "root"}) for entry in inventory.hosts]}
        )
        for command in diagnose(Observations(inventory, all_facts)).next_step.commands:
            subprocess.run(["sh", "-c", " ".join(shlex.split(command))], check=True)  # as ssh passes it on

        assert probe(host, member).alarms == ()
        subprocess.run([*etcdctl, "put", "key", "again"], check=True)
        hashed = host.look("observe/hash.sh", revision=live.revision + 1, **peer_values(member.peer_url))
        assert parse_hash_kv(parse_http(hashed.stdout).body).hash_kv
