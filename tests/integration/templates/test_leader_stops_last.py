"""The leader stops last when three real etcd members stop together."""

import contextlib
import socket
import threading
from collections.abc import Iterator
from dataclasses import replace

import pytest

from harness import snapshots
from harness.snapshots import Member
from orchestrator.core.hosts.network import url_port
from orchestrator.core.runs.late import late_marker
from tests.integration.templates.host import FakeHost, ScriptResult, client_values

MAX_SLEEPS = 75
"""The number of sleeps after which the script stops waiting."""
Running = dict[Member, contextlib.ExitStack]
"""Each running member, with the stack that stops it."""


@pytest.fixture
def members(host: FakeHost) -> Iterator[Running]:
    # Avoid 127.0.0.1, because the format of the connection list depends on the address.
    cluster = tuple(replace(member, peer_address="127.0.0.7") for member in snapshots.members("a", "b", "c"))
    with contextlib.ExitStack() as stack:
        running = {}
        for member in cluster:
            running[member] = stack.enter_context(contextlib.ExitStack())
            listen_flag = f"--listen-peer-urls=http://0.0.0.0:{member.peer_port}"
            etcd = snapshots.running(
                member, host.root / member.name, listen_flag, *snapshots.DEFAULT_TIMEOUT_FLAGS, cluster=cluster
            )
            running[member].enter_context(etcd)
        snapshots.put(cluster[0], "/registry/pods/1", b"x")
        yield running


def is_leader(member: Member) -> bool:
    status = snapshots.call(member, "maintenance/status", {})
    return bool(status["leader"] == status["header"]["member_id"])


def wait_to_be_last(host: FakeHost, member: Member) -> ScriptResult:
    limits = {"seconds": 15, "late": late_marker(""), "late_seconds": 1}
    return host.act("down/last.sh", port=url_port(member.peer_url), **limits, **client_values(member.client_url))


def count_sleeps(host: FakeHost) -> None:
    """Record sleeps in ``host.calls``, because a busy machine makes times unreliable. Busybox uses its own sleep."""
    host.program("sleep", 'exec /bin/sleep "$@"')


@contextlib.contextmanager
def leader_waiting(host: FakeHost, members: Running) -> Iterator[tuple[threading.Thread, list[Member]]]:
    """Run the script on the leader and yield its thread and the followers. The script must then succeed in time."""
    (leader,) = (member for member in members if is_leader(member))
    count_sleeps(host)
    results: list[ScriptResult] = []
    waiting = threading.Thread(target=lambda: results.append(wait_to_be_last(host, leader)))
    waiting.start()
    yield waiting, [member for member in members if member is not leader]
    waiting.join()
    assert results[0].returncode == 0
    assert len(host.calls) < MAX_SLEEPS, "the script waited until its timeout"


def test_follower_does_not_wait(host: FakeHost, members: Running) -> None:
    count_sleeps(host)
    assert [wait_to_be_last(host, member).returncode for member in members if not is_leader(member)] == [0, 0]
    assert host.calls == []


def test_leader_waits_until_followers_are_gone(host: FakeHost, members: Running) -> None:
    with leader_waiting(host, members) as (waiting, followers):
        members[followers[0]].close()
        waiting.join(1)
        assert waiting.is_alive(), "one follower is still connected"
        members[followers[1]].close()


def test_leader_without_quorum_does_not_wait_for_frozen_member(host: FakeHost, members: Running) -> None:
    (leader,) = (member for member in members if is_leader(member))
    frozen = socket.create_connection((leader.peer_address, leader.peer_port))  # as a frozen member leaves it
    with frozen, leader_waiting(host, members) as (waiting, followers):
        waiting.join(1)
        for follower in followers:
            members[follower].close()


def test_leader_waits_briefly_if_late_master_keeps_quorum(host: FakeHost, members: Running) -> None:
    (leader,) = (member for member in members if is_leader(member))
    count_sleeps(host)
    host.steps(late_marker("master-3")).mkdir(parents=True)
    assert wait_to_be_last(host, leader).returncode == 0
    assert len(host.calls) <= 5


def test_stopped_member_succeeds(host: FakeHost) -> None:
    (stopped,) = snapshots.members("a")
    assert wait_to_be_last(host, stopped).returncode == 0
