"""`init ALIAS` through a real bastion while etcd is down. Only the master's facts are made up."""

import shlex
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from harness.next_steps import render_after
from harness.sshd import Sshd
from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.app.init import from_master
from orchestrator.app.init.command import InitRequest, init
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.errors import RefusedError
from orchestrator.etcd.members import ResponseError
from tests.integration.cli.command import run_forked
from tests.support.builders import altered, etcd_of, masters
from tests.support.cron_snapshots import cron_snapshot


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def hosts(public_directory):
    """One sshd for the master (127.0.0.3) and the worker (127.0.0.2)."""
    server = Sshd.make(public_directory / "init", address="127.0.0.3", options="ListenAddress 127.0.0.2\n")
    known = server.known_hosts.read_text()
    server.known_hosts.write_text(known + known.replace("127.0.0.3", "127.0.0.2"))
    yield server
    server.stop()


def block(name, address, server, proxy=""):
    files = f" IdentityFile {server.key}\n UserKnownHostsFile {server.known_hosts}\n"
    return f"Host {name}\n HostName {address}\n Port {server.port}\n{files} {proxy}\n"


@pytest.mark.parametrize(
    ("jump", "address", "bastion"), [("gate", "shop_worker", None), ("staging-gate", "127.0.0.2", "bastion")]
)
async def test_worker_is_read_from_the_database_and_reached(sshd, hosts, tmp_path, monkeypatch, jump, address, bastion):
    (tmp_path / ".ssh").mkdir()
    config = block("gate", "127.0.0.1", sshd) + block("shop-master", "127.0.0.3", hosts, "ProxyJump gate")
    (tmp_path / ".ssh/config").write_text(f"Include {tmp_path}/.ssh/more\n{config}")
    (tmp_path / ".ssh/more").write_text(block("shop_worker", "127.0.0.2", hosts, f"ProxyJump {jump}"))
    member = tmp_path / "member"
    (member / "snap").mkdir(parents=True)
    (member / "snap/db").write_bytes(cron_snapshot(1)[:-32])
    facts = masters(1)["master-1"]
    etcd = replace(etcd_of(facts), member_path=str(member))
    facts = altered(
        facts, host="shop-master", member=replace(facts.member, config=etcd), members_on_disk=(str(member),)
    )
    monkeypatch.setattr(from_master, "_detect_distribution", AsyncMock(return_value=("kublr", facts)))
    monkeypatch.setattr(from_master, "read_live_nodes", AsyncMock(side_effect=ResponseError("refused")))

    async with Session.for_files(None, quiet=True) as session:
        result = await init(InitRequest(Path("shop.yml"), "shop-master"), session)

    assert not result.unreachable
    (worker,) = load_inventory(Path("shop.yml")).workers
    assert worker.address == address
    assert worker.jump == bastion


async def init_empty_machine(hosts, monkeypatch, hostname):
    Path(".ssh").mkdir()
    Path(".ssh/config").write_text(block("new", "127.0.0.3", hosts))
    Path("backup.db").write_bytes(cron_snapshot(1, member="master-1"))
    observation = Mock(facts_by_host={"new": altered(HostFacts("new"), hostname=hostname)})
    monkeypatch.setattr(from_master, "observe", AsyncMock(return_value=observation))
    monkeypatch.setattr(from_master, "_find_remains", AsyncMock(return_value=([], [])))
    request = InitRequest(Path("shop.yml"), "new", snapshot=SnapshotRequest.parse("backup.db", None))
    async with Session.for_files(None, quiet=True) as session:
        return await init(request, session)


async def test_reinstalled_master_gets_the_snapshots_hosts(hosts, monkeypatch):
    result = await init_empty_machine(hosts, monkeypatch, "master-1")
    lines = dict(replace(result, render=render_after("init new")).lines())
    assert lines["next"] == "orchestrator check -i shop.yml --snapshot backup.db"
    assert [host.name for host in load_inventory(Path("shop.yml")).hosts] == ["master-1", "worker-1"]


async def test_new_machine_takes_the_place_of_the_snapshots_masters(hosts, monkeypatch):
    result = await init_empty_machine(hosts, monkeypatch, "alder")
    assert "nothing on new confirms it; its masters were master-1" in result.unknown[0]
    assert [host.name for host in load_inventory(Path("shop.yml")).hosts] == ["alder", "worker-1"]


async def test_worker_is_not_taken_for_a_new_master(hosts, monkeypatch):
    with pytest.raises(RefusedError, match=r"is a worker.*master-1 at"):
        await init_empty_machine(hosts, monkeypatch, "worker-1")
    assert not Path("shop.yml").exists()


def test_repeated_init_prints_a_command_that_works():
    Path("hosts.ini").write_text("[masters]\nm1 ansible_host=127.0.0.3\n")
    Path("shop.yml").write_text("edited")
    refused = run_forked(("init", "--from", "hosts.ini", "-o", "shop.yml"))
    line = refused.err.partition("next: orchestrator ")[2].splitlines()[0]
    assert run_forked(shlex.split(line)).code == 0
    assert load_inventory(Path("shop-2.yml")).masters
    assert Path("shop.yml").read_text() == "edited"
