"""One failed member: when it may be thrown away, and what is planned."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import pytest

from orchestrator.core.checks import WAL_BYTES
from orchestrator.core.checks.join import check_join, check_join_disk_space
from orchestrator.core.hosts.host_facts import Disk, HostFacts
from orchestrator.core.model.call import Exec
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.plan import Judge, Order
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.join import JoinPlanner
from orchestrator.distros import KUBEADM, KUBLR
from tests.support.builders import DATA, LAPTOP, RUN, altered, etcd_of, inventory, masters

FAILED = "master-2"
GIB = 1 << 30


def views(*silent: str, other_cluster: str = "") -> dict[str, HostFacts]:
    found = masters(3, quorum=True)
    for name in silent:
        found[name] = altered(found[name], live=None)
    if other_cluster:
        live = found[other_cluster].member.live
        assert live is not None
        found[other_cluster] = altered(found[other_cluster], live=replace(live, cluster_id="beef"))
    return found


@pytest.mark.parametrize(
    ("seen", "blocked_by"),
    [
        (views(FAILED), ""),
        (views(FAILED, "master-1"), "quorum-missing"),
        (views(FAILED, other_cluster="master-1"), "quorum-missing"),
        (views(), "member-healthy"),
        (views(other_cluster=FAILED), ""),
    ],
    ids=["one failed", "two failed", "two clusters", "none failed", "it is in a cluster of its own"],
)
def test_only_a_member_that_the_others_can_carry(seen: Mapping[str, HostFacts], blocked_by: str) -> None:
    found = check_join(seen, FAILED, aided=False)
    assert [finding.name for finding in found if finding.severity is Severity.BLOCK] == [blocked_by] * bool(blocked_by)


@pytest.mark.parametrize(
    ("name", "peer"), [("etcd1", "etcd2"), ("etcd2", "etcd1"), ("new", "etcd2")], ids=["URL", "name", "URL alone"]
)
def test_a_failed_master_has_no_other_member_removed(name: str, peer: str) -> None:
    seen = views(FAILED)
    copied = replace(etcd_of(seen[FAILED]), member=name, peer_url=f"https://{peer}.kublr.local:2380")
    (finding,) = check_join(seen | {FAILED: altered(seen[FAILED], config=copied)}, FAILED, aided=False)
    assert (finding.name, finding.can_override) == ("members", False)


def listing(*members: str, learners: frozenset[str] = frozenset()) -> dict[str, HostFacts]:
    """What masters show of a cluster that lists these members. Only those that it lists answer."""
    urls: dict[str, tuple[str, ...]] = {name: (f"https://{name}.kublr.local:2380",) for name in members}
    found = {}
    for name, view in masters(3, quorum=True).items():
        assert view.member.live is not None
        live = replace(view.member.live, members=urls, learners=learners, kube_system_uid="uid")
        found[name] = altered(view, live=live if etcd_of(view).member in members and name != FAILED else None)
    return found


@pytest.mark.parametrize(
    ("seen", "aided", "said"),
    [
        (listing("etcd0"), False, []),
        (listing("etcd0"), True, ["agent-joins"]),
        (listing("etcd0", "etcd1"), False, []),
        (listing("etcd0", "etcd2"), True, []),
        (listing("etcd0", "gone"), False, ["quorum-missing"]),
        (listing("etcd0", "gone", learners=frozenset(("gone",))), False, ["join-refused"]),
    ],
    ids=[
        "the second of one",
        "by the agent",
        "listed, not up",
        "third of two",
        "half is gone",
        "a learner is gone",
    ],
)
def test_a_cluster_grows_if_the_members_that_it_lists_are_a_quorum(
    seen: Mapping[str, HostFacts], aided: bool, said: list[str]
) -> None:
    """How many masters the inventory has does not matter: after a disaster the cluster lists fewer."""
    assert [finding.name for finding in check_join(seen, FAILED, aided=aided)] == said


def test_another_dead_voter_blocks_before_the_member_is_removed() -> None:
    seen = {
        name: altered(view, live=view.member.live and replace(view.member.live, ids={"etcd4": "e4"}))
        for name, view in listing("etcd0", "etcd1", "etcd2", "etcd4").items()
    }
    (found,) = check_join(seen, FAILED, aided=False)
    assert (found.name, found.severity, found.can_override) == ("join-refused", Severity.BLOCK, True)
    assert "the member etcd4 " in found.what
    assert found.remedy.endswith(" member remove e4")
    assert "restore it on all masters" in check_join(seen, FAILED, aided=True)[-1].remedy


def test_a_member_cannot_catch_up_with_a_revision_that_nobody_has_told() -> None:
    seen = {
        name: altered(view, live=view.member.live and replace(view.member.live, revision=0))
        for name, view in listing("etcd0", "etcd1", "etcd2").items()
    }
    assert [it.what for it in check_join(seen, FAILED, aided=False)] == [
        "no other member has told its revision in time"
    ]


def test_member_that_is_added_already_is_not_blocked_by_a_dead_voter() -> None:
    seen = listing("etcd0", "etcd2", "etcd4")
    url = etcd_of(seen[FAILED]).peer_url
    for name, view in seen.items():
        if live := view.member.live:
            seen[name] = altered(view, live=replace(live, members=live.members | {url: (url,)}))
    assert check_join(seen, FAILED, aided=False) == ()


def with_disks(
    data: Disk, log: Disk | None = None, *, state: Disk | None = None, program: str = "", database_bytes: int = GIB
) -> dict[str, HostFacts]:
    """The failed member has 2 GiB of old data; the others' database has that size, and more lies beside it."""
    seen = views(FAILED)
    others = {name: altered(view, database_bytes=database_bytes, data_bytes=9 * GIB) for name, view in seen.items()}
    failed = seen[FAILED]
    assert failed.member.config is not None
    etcd = replace(failed.member.config, wal_dir="/wal" if log else "", program=program)
    failed = altered(failed, data_disk=data, wal_disk=log, state_disk=state or Disk("state", 40 * GIB))
    return others | {FAILED: altered(failed, config=etcd, database_bytes=2 * GIB, data_bytes=3 * GIB)}


def refused(seen: Mapping[str, HostFacts], *, aided: bool = False) -> list[str]:
    found = tuple(check_join_disk_space(inventory().host(FAILED), seen, aided=aided))
    assert {(it.name, it.severity, it.host, it.can_override) for it in found} <= {
        ("disk", Severity.BLOCK, FAILED, False)
    }
    return [it.what for it in found]


ENOUGH = (GIB + WAL_BYTES) * 11 // 10


def test_a_copy_needs_room_beside_the_old_data() -> None:
    assert refused(with_disks(Disk("data", ENOUGH))) == []
    (what,) = refused(with_disks(Disk("data", ENOUGH - 1)))
    assert what == (
        f"the disk under {DATA} has 1.2 GiB free; 1.2 GiB are needed for a copy of the others' database (1.0 GiB), "
        "its log (122.1 MiB); its old data is set aside, not deleted"
    )


def test_an_agent_throws_the_old_database_away_first() -> None:
    assert refused(with_disks(Disk("data", 0)), aided=True) == []
    assert len(refused(with_disks(Disk("data", 0), database_bytes=3 * GIB), aided=True)) == 1


def test_a_log_and_a_program_may_have_disks_of_their_own() -> None:
    roomy, full = Disk("data", 40 * GIB), Disk("other", 1 << 20)
    (what,) = refused(with_disks(roomy, full))
    assert what.startswith("the disk under /wal has 1.0 MiB free; 134.3 MiB are needed for its log (122.1 MiB)")
    (what,) = refused(with_disks(roomy, state=full))
    assert "etcd's program from its image" in what
    assert refused(with_disks(roomy, state=full, program="/usr/bin/etcd")) == []
    assert refused(with_disks(roomy, state=full), aided=True) == []


def test_on_one_disk_all_of_it_counts() -> None:
    one = Disk("one", ENOUGH)
    (what,) = refused(with_disks(one, state=one))
    assert "1.3 GiB are needed" in what
    assert refused(with_disks(one, one, state=one, program="/usr/bin/etcd")) == []


def test_where_a_database_has_no_size_all_of_the_volume_counts() -> None:
    assert "(9.0 GiB)" in refused(with_disks(Disk("data", ENOUGH), database_bytes=0))[0]


def test_a_volume_that_is_not_there_is_no_matter_of_room() -> None:
    seen = with_disks(Disk("data", 0))
    assert refused(seen | {FAILED: altered(seen[FAILED], data_disk=None)}) == []


def test_nothing_stops_and_only_that_member_is_touched() -> None:
    seen = views(FAILED)
    phases = JoinPlanner(inventory(), seen, KUBLR, RUN, LAPTOP, FAILED).phases()
    names = [PhaseName.CLAIM, PhaseName.SAFEGUARD, PhaseName.COMMIT, PhaseName.START, PhaseName.RELEASE]
    assert [phase.name for phase in phases] == names
    by_name = {phase.name: phase for phase in phases}
    assert [step.host for step in by_name[PhaseName.COMMIT].steps] == [FAILED]
    assert FAILED not in {step.host for step in by_name[PhaseName.SAFEGUARD].steps}
    barrier = by_name[PhaseName.START].barrier
    assert barrier is not None
    assert (barrier.judge, [look.host for look in barrier.looks]) == (Judge.EQUAL, sorted(seen))
    assert barrier.expect == {
        "cluster_id": next(view.member.live.cluster_id for view in seen.values() if view.member.live)
    }


def test_without_an_agent_the_member_alone_is_stopped_and_joins_before_its_service_starts() -> None:
    seen = views(FAILED)
    phases = {it.name: it for it in JoinPlanner(inventory(), seen, KUBEADM, RUN, LAPTOP, FAILED).phases()}
    assert list(phases) == [
        *(PhaseName.CLAIM, PhaseName.SAFEGUARD, PhaseName.STAGE, PhaseName.STOP, PhaseName.DOWN),
        *(PhaseName.KEEP, PhaseName.COMMIT, PhaseName.START, PhaseName.API, PhaseName.RELEASE),
    ]
    own = (PhaseName.STOP, PhaseName.DOWN, PhaseName.KEEP, PhaseName.START)
    touched = {step.host for name in own for step in phases[name].steps if step.name != "start.promote"}
    assert touched == {FAILED}
    commit = phases[PhaseName.COMMIT]
    assert [(step.name, step.host) for step in commit.steps] == [
        ("commit.members", "master-1"),
        ("commit.join", FAILED),
    ]
    start = phases[PhaseName.START]
    assert (start.steps[-1].id, start.order) == ("start.promote/master-1", Order.SEQUENCE)
    assert commit.order is Order.SEQUENCE
    lift = phases[PhaseName.START].steps[0]
    assert lift.requires is not None
    (look,) = lift.requires.looks
    assert look.host == FAILED
    assert isinstance(look.call, Exec)
    assert look.call.argv[-1].endswith("/joined")


def test_authentication_blocks_before_the_member_is_stopped() -> None:
    seen = {
        name: altered(view, live=view.member.live and replace(view.member.live, requires_user=True))
        for name, view in listing("etcd0", "etcd2").items()
    }
    assert [it.name for it in check_join(seen, FAILED, aided=False)] == ["etcd-auth"]
