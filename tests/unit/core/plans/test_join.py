"""Replacing one failed member with `join`: the preflight checks and the plan."""

from collections.abc import Mapping
from dataclasses import replace

import pytest

from orchestrator.core.checks import blockers
from orchestrator.core.checks.join.etcd_unit import check_etcd_installed, needed_files
from orchestrator.core.checks.join.member import (
    block_wrong_certificate,
    check_join,
    check_join_disk_space,
    check_join_past_agent,
)
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.trust import check_etcd_certificates
from orchestrator.core.checks.volume import WAL_BYTES, check_data_volume, check_safety_snapshot
from orchestrator.core.hosts.host_facts import Disk, HostFacts, restored_data_owner
from orchestrator.core.hosts.trust import Certificate, Trust
from orchestrator.core.model.call import Exec
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.plan import Evaluator, Order
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.join.planner import JoinPlanner
from orchestrator.distros import KUBEADM, KUBLR
from tests.support.builders import DATA, LAPTOP, RUN, altered, etcd_of, inventory, masters, membership

FAILED = "master-2"
GIB = 1 << 30


def cluster_facts(*unreachable: str, other_cluster: str = "") -> dict[str, HostFacts]:
    facts_by_host = masters(3, quorum=True)
    for name in unreachable:
        facts_by_host[name] = altered(facts_by_host[name], live=None)
    if other_cluster:
        live = facts_by_host[other_cluster].member.live
        assert live is not None
        facts_by_host[other_cluster] = altered(facts_by_host[other_cluster], live=replace(live, cluster_id="beef"))
    return facts_by_host


@pytest.mark.parametrize(
    ("facts_by_host", "blocked_by"),
    [
        (cluster_facts(FAILED), ""),
        (cluster_facts(FAILED, "master-1"), "quorum-missing"),
        (cluster_facts(FAILED, other_cluster="master-1"), "quorum-missing"),
        (cluster_facts(), "member-healthy"),
        (cluster_facts(other_cluster=FAILED), ""),
    ],
    ids=["one failed", "two failed", "two clusters", "none failed", "failed member in another cluster"],
)
def test_join_requires_failed_member_and_quorum_of_others(
    facts_by_host: Mapping[str, HostFacts], blocked_by: str
) -> None:
    findings = check_join(membership(facts_by_host), FAILED, aided=False)
    assert [finding.name for finding in findings if finding.severity is Severity.BLOCK] == [blocked_by] * bool(
        blocked_by
    )


@pytest.mark.parametrize(
    ("name", "peer"), [("etcd1", "etcd2"), ("etcd2", "etcd1"), ("new", "etcd2")], ids=["URL", "name", "URL only"]
)
def test_config_matching_another_member_blocks_join(name: str, peer: str) -> None:
    facts_by_host = cluster_facts(FAILED)
    copied = replace(etcd_of(facts_by_host[FAILED]), member=name, peer_url=f"https://{peer}.kublr.local:2380")
    (finding,) = check_join(
        membership(facts_by_host | {FAILED: altered(facts_by_host[FAILED], config=copied)}), FAILED, aided=False
    )
    assert (finding.name, finding.can_override) == ("members", False)


def facts_with_members(*members: str, learners: frozenset[str] = frozenset()) -> dict[str, HostFacts]:
    """Return the facts of a cluster with these members. Only listed members other than the failed one respond."""
    urls: dict[str, tuple[str, ...]] = {name: (f"https://{name}.kublr.local:2380",) for name in members}
    facts_by_host = {}
    for name, facts in masters(3, quorum=True).items():
        assert facts.member.live is not None
        live = replace(facts.member.live, members=urls, learners=learners, kube_system_uid="uid")
        facts_by_host[name] = altered(facts, live=live if etcd_of(facts).member in members and name != FAILED else None)
    return facts_by_host


@pytest.mark.parametrize(
    ("facts_by_host", "aided", "expected"),
    [
        (facts_with_members("etcd0"), False, []),
        (facts_with_members("etcd0", "etcd1"), False, []),
        (facts_with_members("etcd0", "etcd2"), True, []),
        (facts_with_members("etcd0", "gone"), False, ["quorum-missing"]),
        (facts_with_members("etcd0", "gone", learners=frozenset(("gone",))), False, ["join-refused"]),
    ],
    ids=[
        "second member",
        "listed but not running",
        "third member",
        "one of two voters dead",
        "dead learner",
    ],
)
def test_join_requires_quorum_of_listed_members(
    facts_by_host: Mapping[str, HostFacts], aided: bool, expected: list[str]
) -> None:
    """The inventory's master count is irrelevant: after a disaster, the cluster lists fewer members."""
    assert [finding.name for finding in check_join(membership(facts_by_host), FAILED, aided=aided)] == expected


def test_another_dead_voter_blocks_before_the_member_is_removed() -> None:
    facts_by_host = {
        name: altered(facts, live=facts.member.live and replace(facts.member.live, ids={"etcd4": "e4"}))
        for name, facts in facts_with_members("etcd0", "etcd1", "etcd2", "etcd4").items()
    }
    (finding,) = check_join(membership(facts_by_host), FAILED, aided=False)
    assert (finding.name, finding.severity, finding.can_override) == ("join-refused", Severity.BLOCK, True)
    assert "the member etcd4 " in finding.what
    assert finding.remedy.endswith(" member remove e4`")
    assert "restore it on all masters" in check_join(membership(facts_by_host), FAILED, aided=True)[-1].remedy


def test_join_is_blocked_if_no_member_reports_its_revision() -> None:
    facts_by_host = {
        name: altered(facts, live=facts.member.live and replace(facts.member.live, revision=0))
        for name, facts in facts_with_members("etcd0", "etcd1", "etcd2").items()
    }
    assert [finding.what for finding in check_join(membership(facts_by_host), FAILED, aided=False)] == [
        "no other member reported its revision in time"
    ]


def test_already_added_member_is_not_blocked_by_dead_voter() -> None:
    facts_by_host = facts_with_members("etcd0", "etcd2", "etcd4")
    url = etcd_of(facts_by_host[FAILED]).peer_url
    for name, facts in facts_by_host.items():
        if live := facts.member.live:
            facts_by_host[name] = altered(facts, live=replace(live, members=live.members | {url: (url,)}))
    assert check_join(membership(facts_by_host), FAILED, aided=False) == ()


def with_disks(
    data: Disk, wal: Disk | None = None, *, state: Disk | None = None, program: str = "", database_bytes: int = GIB
) -> dict[str, HostFacts]:
    """Return facts in which the failed member has a 2 GiB database and the others have ``database_bytes``."""
    facts_by_host = cluster_facts(FAILED)
    others = {
        name: altered(facts, database_bytes=database_bytes, data_bytes=9 * GIB) for name, facts in facts_by_host.items()
    }
    failed = facts_by_host[FAILED]
    assert failed.member.config is not None
    etcd = replace(failed.member.config, wal_dir="/wal" if wal else "", program=program)
    failed = altered(failed, data_disk=data, wal_disk=wal, state_disk=state or Disk("state", 40 * GIB))
    return others | {FAILED: altered(failed, config=etcd, database_bytes=2 * GIB, data_bytes=3 * GIB)}


def disk_blockers(facts_by_host: Mapping[str, HostFacts], *, aided: bool = False) -> list[str]:
    findings = tuple(check_join_disk_space(inventory().host(FAILED), facts_by_host, aided=aided))
    assert {(finding.name, finding.severity, finding.host, finding.can_override) for finding in findings} <= {
        ("disk", Severity.BLOCK, FAILED, False)
    }
    return [finding.what for finding in findings]


ENOUGH = (GIB + WAL_BYTES) * 11 // 10


def test_join_needs_disk_space_in_addition_to_old_data() -> None:
    assert disk_blockers(with_disks(Disk("data", ENOUGH))) == []
    (message,) = disk_blockers(with_disks(Disk("data", ENOUGH - 1)))
    assert message == (
        f"the disk under {DATA} has 1.2 GiB free; 1.2 GiB are needed for a copy of the others' database (1.0 GiB), "
        "its WAL (122.1 MiB); its current data will be moved aside, not deleted"
    )


def test_aided_join_counts_old_database_as_free_space() -> None:
    assert disk_blockers(with_disks(Disk("data", 0)), aided=True) == []
    assert len(disk_blockers(with_disks(Disk("data", 0), database_bytes=3 * GIB), aided=True)) == 1


def test_wal_and_binary_disks_are_checked_separately() -> None:
    large, full = Disk("data", 40 * GIB), Disk("other", 1 << 20)
    (message,) = disk_blockers(with_disks(large, full))
    assert message.startswith("the disk under /wal has 1.0 MiB free; 134.3 MiB are needed for its WAL (122.1 MiB)")
    (message,) = disk_blockers(with_disks(large, state=full))
    assert "the etcd binary from its image" in message
    assert disk_blockers(with_disks(large, state=full, program="/usr/bin/etcd")) == []
    assert disk_blockers(with_disks(large, state=full), aided=True) == []


def test_space_requirements_add_up_on_shared_disk() -> None:
    shared = Disk("one", ENOUGH)
    (message,) = disk_blockers(with_disks(shared, state=shared))
    assert "1.3 GiB are needed" in message
    assert disk_blockers(with_disks(shared, shared, state=shared, program="/usr/bin/etcd")) == []


def test_unknown_database_size_falls_back_to_volume_size() -> None:
    assert "(9.0 GiB)" in disk_blockers(with_disks(Disk("data", ENOUGH), database_bytes=0))[0]


def test_missing_volume_is_not_a_disk_space_finding() -> None:
    facts_by_host = with_disks(Disk("data", 0))
    assert disk_blockers(facts_by_host | {FAILED: altered(facts_by_host[FAILED], data_disk=None)}) == []


def test_aided_join_stops_nothing_and_changes_only_failed_member() -> None:
    facts_by_host = cluster_facts(FAILED)
    phases = JoinPlanner(inventory(), facts_by_host, KUBLR, RUN, LAPTOP, FAILED).phases()
    names = [PhaseName.CLAIM, PhaseName.SAFEGUARD, PhaseName.COMMIT, PhaseName.START, PhaseName.RELEASE]
    assert [phase.name for phase in phases] == names
    by_name = {phase.name: phase for phase in phases}
    assert [step.host for step in by_name[PhaseName.COMMIT].steps] == [FAILED]
    assert FAILED not in {step.host for step in by_name[PhaseName.SAFEGUARD].steps}
    barrier = by_name[PhaseName.START].barrier
    assert barrier is not None
    assert (barrier.judge, [query.host for query in barrier.looks]) == (Evaluator.EQUAL, sorted(facts_by_host))
    assert barrier.expect == {
        "cluster_id": next(facts.member.live.cluster_id for facts in facts_by_host.values() if facts.member.live)
    }


def test_manual_join_stops_only_failed_member_and_adds_it_before_start() -> None:
    facts_by_host = cluster_facts(FAILED)
    phases = {
        phase.name: phase for phase in JoinPlanner(inventory(), facts_by_host, KUBEADM, RUN, LAPTOP, FAILED).phases()
    }
    assert list(phases) == [
        *(PhaseName.CLAIM, PhaseName.SAFEGUARD, PhaseName.STAGE, PhaseName.STOP, PhaseName.DOWN),
        *(PhaseName.KEEP, PhaseName.COMMIT, PhaseName.START, PhaseName.API, PhaseName.RELEASE),
    ]
    member_phases = (PhaseName.STOP, PhaseName.DOWN, PhaseName.KEEP, PhaseName.START)
    touched = {step.host for name in member_phases for step in phases[name].steps if step.name != "start.promote"}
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
    (query,) = lift.requires.looks
    assert query.host == FAILED
    assert isinstance(query.call, Exec)
    assert query.call.argv[-1].endswith("/joined")


def test_authentication_blocks_before_the_member_is_stopped() -> None:
    facts_by_host = {
        name: altered(facts, live=facts.member.live and replace(facts.member.live, requires_user=True))
        for name, facts in facts_with_members("etcd0", "etcd2").items()
    }
    assert [finding.name for finding in check_join(membership(facts_by_host), FAILED, aided=False)] == ["etcd-auth"]


def kublr_steps(*members: str) -> list[str]:
    """Return the steps on a joining master whose pod alone resolves the peers' names."""
    facts_by_host = facts_with_members(*members)
    aliases = {f"etcd{number}.kublr.local": f"10.0.0.{number}" for number in range(3)}
    etcd = replace(etcd_of(facts_by_host[FAILED]), aliases=aliases)
    facts_by_host[FAILED] = altered(facts_by_host[FAILED], config=etcd, resolves={})
    phases = JoinPlanner(inventory(), facts_by_host, KUBLR, RUN, LAPTOP, FAILED).phases()
    return [step.name for phase in phases for step in phase.steps if step.host == FAILED]


def test_agent_adds_only_the_last_missing_member() -> None:
    own = ["resolve.hosts", "stop.hold", "commit.join", "start.services", "release.hosts"]
    assert [name for name in kublr_steps("etcd0") if name in (*own, "commit.reinit")] == own
    assert "commit.reinit" in kublr_steps("etcd0", "etcd2")


@pytest.mark.parametrize(("version", "severity"), [("3.4.3", Severity.WARN), ("3.2.18", Severity.BLOCK)])
def test_second_member_joins_past_the_agent_only_as_learner(version: str, severity: Severity) -> None:
    facts_by_host = {
        name: altered(facts, live=facts.member.live and replace(facts.member.live, version=version))
        for name, facts in facts_with_members("etcd0").items()
    }
    (finding,) = check_join_past_agent(membership(facts_by_host), FAILED)
    assert (finding.name, finding.severity) == ("agent-joins", severity)


@pytest.mark.parametrize(
    ("joining", "parent", "expected"),
    [(FAILED, Disk("root", GIB), []), (FAILED, None, ["data-volume"]), ("", Disk("root", GIB), ["data-volume"])],
    ids=["new machine", "disk not mounted", "restore"],
)
def test_join_creates_the_data_directory(joining: str, parent: Disk | None, expected: list[str]) -> None:
    facts = altered(cluster_facts(FAILED)[FAILED], data_disk=None, parent_disk=parent)
    findings = check_data_volume(inventory().host(FAILED), facts, RestoreMethod("manual", joining=joining))
    assert [finding.name for finding in findings] == expected


def test_new_data_belongs_to_the_user_of_the_hosts_own_unit() -> None:
    facts = cluster_facts()[FAILED]
    new = altered(facts, owner="", config=replace(etcd_of(facts), program="/usr/bin/etcd", owner="105:109"))
    assert restored_data_owner(new, [altered(facts, owner="998:998 700 ?")]) == "105:109 700 ?"


def test_all_that_an_etcd_unit_lacks_is_reported_at_once() -> None:
    facts = cluster_facts()["master-1"]
    etcd = replace(etcd_of(facts), program="/usr/bin/etcd")
    installed = altered(facts, config=etcd)
    assert not list(check_etcd_installed(installed, installed, "etcd.service", needed_files(installed, installed)))
    for host, lacks_unit in ((HostFacts(FAILED), True), (installed, False)):
        (finding,) = check_etcd_installed(host, installed, "etcd.service", [etcd.peer_tls.ca])
        assert all(path in finding.what for path in (etcd.program, etcd.peer_tls.cert, etcd.peer_tls.key))
        assert etcd.peer_tls.ca not in finding.what
        assert ("the unit etcd.service" in finding.what) is lacks_unit


def join_phases(facts_by_host, distro=KUBEADM):
    return {
        phase.name: phase for phase in JoinPlanner(inventory(), facts_by_host, distro, RUN, LAPTOP, FAILED).phases()
    }


@pytest.mark.parametrize(("free_mb", "hosts"), [((150, 150), []), ((150, 300), ["master-3"]), ((300, 300), None)])
def test_safety_snapshot_goes_only_where_it_leaves_room_for_the_wal(free_mb, hosts):
    facts_by_host = cluster_facts(FAILED)
    for name, free in zip(("master-1", "master-3"), free_mb, strict=True):
        disk = replace(facts_by_host[name].volume.data_disk, free_bytes=free * 10**6)
        facts_by_host[name] = altered(facts_by_host[name], state_disk=disk, data_disk=disk, database_bytes=145 * 10**6)

    steps = join_phases(facts_by_host)[PhaseName.SAFEGUARD].steps

    assert [step.host for step in steps] == (["master-1", "master-3"] if hosts is None else hosts)
    assert len(list(check_safety_snapshot(facts_by_host.values()))) == 2 - len(steps)


@pytest.mark.parametrize("distro", [KUBEADM, KUBLR])
def test_a_member_is_stopped_only_while_the_others_have_a_quorum(distro):
    phases = list(join_phases(cluster_facts(), distro).values())
    stopping = [at for at, phase in enumerate(phases) if phase.name in (PhaseName.STOP, PhaseName.DOWN)]
    for at in stopping or [[phase.name for phase in phases].index(PhaseName.COMMIT)]:
        for probe in (phases[at - 1].barrier, phases[at].requires):
            asked = [look.host for look in probe.looks if getattr(look.call, "file", "") == "stop/has_quorum.sh"]
            assert asked == ["master-1", "master-3"]


def test_one_of_two_voters_is_not_stopped():
    (finding,) = check_join(membership(masters(2, quorum=True)), FAILED, aided=False)
    assert finding.name == "quorum-missing"


@pytest.mark.parametrize(
    ("url", "name", "is_refused"),
    [("https://10.0.0.9:2380", "10.0.0.2", True), ("https://[fd00::9]:2380", "FD00:0:0:0:0:0:0:9", False)],
)
def test_joining_master_needs_a_certificate_for_its_address(url, name, is_refused):
    facts = cluster_facts(FAILED)[FAILED]
    etcd = replace(etcd_of(facts), peer_url=url, server_files=())
    facts = altered(facts, config=etcd, trust=Trust((Certificate(etcd.peer_tls.cert, "", "", frozenset({name})),)))
    found = list(check_etcd_certificates(inventory().host(FAILED), facts))

    assert bool(blockers([block_wrong_certificate(each, facts, frozenset()) for each in found])) is is_refused
    assert not blockers([block_wrong_certificate(each, facts, frozenset({each.name})) for each in found])
    other = replace(facts, host="master-1")
    assert not blockers([block_wrong_certificate(each, other, frozenset()) for each in found])
