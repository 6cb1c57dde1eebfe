"""Each check in isolation: when it fires, whether it can be overridden, and how a blocker stops the command."""

from collections.abc import Mapping
from dataclasses import replace

import pytest

from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.core.checks import blockers, preflight
from orchestrator.core.checks.hosts import NEEDED_TOOLS
from orchestrator.core.checks.manual import AIDED_METHOD, RestoreMethod
from orchestrator.core.checks.snapshot import check_snapshot_matches
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import Disk, HostFacts, LiveMember
from orchestrator.core.hosts.trust import Certificate, Trust
from orchestrator.core.inventory.declared import Paths, Units
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.plans.manual import ManualStrategy
from orchestrator.core.plans.master import build_masters
from orchestrator.distros.control_kublr import check_stoppable
from orchestrator.errors import RefusedError, UsageError, suggest_variant
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.support.builders import DATA, altered, etcd_of, inventory, masters, snapshot_facts
from tests.unit.core.checks.trust_files import with_trust_files

GIB = 1 << 30
FIRST = "master-1"
TOOLS = (RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.21"),)


def check_all(
    cluster: Inventory,
    snapshot: SnapshotFacts | None,
    facts: Mapping[str, HostFacts],
    overrides: frozenset[str],
    method: RestoreMethod = AIDED_METHOD,
) -> tuple[Finding, ...]:
    """Return the findings, except that etcd is down, which is the default state in these tests."""
    results = preflight.check_all(cluster, snapshot, facts, overrides, method)
    return tuple(
        finding for finding in results if finding.checked and finding.name not in ("member-down", "quorum-lost")
    )


def findings(
    facts: Mapping[str, HostFacts] | None = None, cluster: Inventory | None = None, *overrides: str
) -> tuple[Finding, ...]:
    cluster = cluster or inventory()
    hosts = {host.name: host for host in cluster.masters}
    completed = {
        name: replace(host_facts, unmet_prerequisites=tuple(check_stoppable(hosts[name], host_facts)))
        if name in hosts
        else host_facts
        for name, host_facts in (facts or masters()).items()
    }
    return check_all(cluster, snapshot_facts(), completed, frozenset(overrides))


def manual_restore_findings(facts: Mapping[str, HostFacts]) -> tuple[Finding, ...]:
    """Return the findings for the first master before a manual restore."""
    results = check_all(inventory(), snapshot_facts(), facts, frozenset(), RestoreMethod("manual"))
    return tuple(finding for finding in results if finding.host == FIRST)


def changed(**changes: object) -> dict[str, HostFacts]:
    """Return the default cluster with master-1 changed."""
    facts = masters()
    return facts | {FIRST: altered(facts[FIRST], **changes)}


def changed_etcd(
    host: str = FIRST, facts: dict[str, HostFacts] | None = None, **changes: object
) -> dict[str, HostFacts]:
    """Return the default cluster with one member's configuration changed."""
    facts = facts or masters()
    etcd = replace(etcd_of(facts[host]), **changes)  # type: ignore[arg-type]
    return facts | {host: altered(facts[host], config=etcd)}


def with_host(host: Host) -> Inventory:
    """Return the default inventory with one host replaced."""
    cluster = inventory()
    hosts = tuple(host if other.name == host.name else other for other in cluster.hosts)
    return cluster.model_copy(update={"hosts": hosts})


def units_with(unit: str, state: str | None) -> dict[str, str]:
    units = masters()[FIRST].machine.units | {unit: state or ""}
    return {name: state for name, state in units.items() if state}


def test_default_cluster_has_no_findings() -> None:
    assert findings() == ()
    assert check_all(inventory(), None, masters(), frozenset()) == ()


BLOCKED: list[tuple[str, dict[str, HostFacts], str]] = [
    ("tools", changed(missing_tools=frozenset(("flock", "setsid"))), "missing programs: flock, setsid"),
    ("tools", changed(missing_tools=frozenset(("curl", "openssl"))), "neither curl nor openssl is installed"),
    ("logind", changed(systemd=False, kills_user_processes=True), "KillUserProcesses=yes"),
    ("runtime", changed(missing_tools=frozenset(("docker",))), "the docker command is missing"),
    ("runtime", changed(units=units_with("docker.service", None)), "docker.service is missing"),
    ("units", changed(units=units_with("docker.service", "masked")), "docker.service is masked"),
    ("live-restore", changed(live_restore=True), "etcd would keep running"),
    ("mount-point", changed(mounts_within=(f"{DATA}/member/wal",)), f"{DATA}/member/wal is a mount point of its own"),
    ("wal-dir", changed_etcd(wal_dir="/mnt/wal"), "etcd's WAL is outside its data, in /mnt/wal"),
    ("units", changed(units=units_with("kublr.service", None)), "no unit kublr.service"),
    ("units", changed(units=units_with("kublr-kubelet.service", "masked")), "kublr-kubelet.service is masked"),
    (
        "data-volume",
        changed(other_data="/mnt/other"),
        f"is {DATA} in the manifest, but `kublr validate` says /mnt/other",
    ),
    ("data-volume", changed(other_data=""), "`kublr validate` says nothing"),
    ("data-volume", changed(data_disk=None), f"the data volume {DATA} does not exist"),
    ("data-volume", changed(members_on_disk=(f"{DATA}/v3/member",)), f"{DATA}/v3/member, not in {DATA}/member"),
    ("armed", changed(data_entries=("member", "restore.db")), f"{DATA}/restore.db exists"),
    ("armed", changed(data_entries=("member", "command")), f"{DATA}/command exists"),
    ("certificates", changed(missing_certificates=("/a", "/b")), "cannot read etcd's certificates: /a, /b"),
    ("disk", changed(state_disk=Disk("/dev/sda1 /", 400 << 20)), "the disk under /var/lib/orchestrator has 400 MiB"),
    ("disk", changed(data_disk=Disk("/dev/sdb1 /mnt", 400 << 20)), f"the disk under {DATA} has 400 MiB free"),
    ("disk", changed(free_inodes=999), "only 999 inodes are free"),
]


@pytest.mark.parametrize(("name", "facts", "message"), BLOCKED, ids=[f"{row[0]}-{row[2][:24]}" for row in BLOCKED])
def test_blocker_on_one_master_cannot_be_overridden(name: str, facts: dict[str, HostFacts], message: str) -> None:
    (finding,) = findings(facts)
    assert (finding.name, finding.host, finding.severity) == (name, FIRST, Severity.BLOCK)
    assert message in finding.what
    assert finding.remedy
    # The restore would fail, so an override has no effect.
    assert not finding.can_override
    assert blockers(findings(facts, None, name)) == (finding,)


HARMLESS = [
    changed(missing_tools=frozenset(("curl",))),  # openssl is enough
    changed(missing_tools=frozenset(("openssl", "kubectl"))),
    changed(systemd=True, kills_user_processes=True),  # actions run as their own units
    changed(units=units_with("docker.service", "inactive")),
    changed(units=units_with("docker.socket", None)),
    changed(members_on_disk=()),  # a master without data can still be restored
    changed(members_on_disk=(f"{DATA}/member", f"{DATA}/old/member")),
    changed(data_entries=("member", "restore.db.kr-older", "command.txt")),
    changed(free_inodes=1000),
    changed(free_inodes=None),
    changed(clock_offset_s=1.0),
    changed(state_disk=None),
]


@pytest.mark.parametrize("facts", HARMLESS, ids=range(len(HARMLESS)))
def test_harmless_deviation_has_no_findings(facts: dict[str, HostFacts]) -> None:
    assert findings(facts) == ()


@pytest.mark.parametrize("tool", sorted(NEEDED_TOOLS))
def test_required_binaries_are_checked_on_workers(tool: str) -> None:
    facts = masters() | {"worker-1": altered(HostFacts("worker-1"), missing_tools=frozenset((tool, "docker", "curl")))}
    (finding,) = findings(facts)
    assert (finding.name, finding.host, finding.severity) == ("tools", "worker-1", Severity.BLOCK)
    assert finding.what == f"missing programs: {tool}"


def test_distribution_faults_become_findings() -> None:
    fault = Finding(name="manifest", severity=Severity.BLOCK, host=FIRST, what="invalid YAML")
    assert findings(changed(config=None, faults=(fault,))) == (fault,)


def test_inventory_overrides_data_directory() -> None:
    host = inventory().masters[0].model_copy(update={"paths": Paths(data=DATA)})
    assert findings(changed(other_data="/mnt/other"), with_host(host)) == ()


def test_inventory_overrides_unit_names() -> None:
    host = (
        inventory()
        .masters[0]
        .model_copy(update={"units": Units(kublr="agent", kubelet="kublr-kubelet", runtime="dockerd")})
    )
    units = {"agent.service": "active", "kublr-kubelet.service": "active", "dockerd.service": "active"}
    assert findings(changed(units=units), with_host(host)) == ()
    assert {finding.name for finding in findings(None, with_host(host))} == {"units", "runtime"}


@pytest.mark.parametrize(
    ("offset_s", "severity"),
    [
        (1.5, Severity.WARN),
        (-1.5, Severity.WARN),
        (30.0, Severity.WARN),
        (31.0, Severity.BLOCK),
        (-31.0, Severity.BLOCK),
    ],
)
def test_clock_skew_warns_or_blocks(offset_s: float, severity: Severity) -> None:
    (finding,) = findings(changed(clock_offset_s=offset_s))
    assert (finding.name, finding.severity, finding.can_override) == ("clock", severity, True)
    (finding,) = findings(changed(clock_offset_s=offset_s), None, "clock")
    assert finding.severity is Severity.WARN


# --- Disk space -----------------------------------------------------------------------------------------


def on_one_disk(free_bytes: int, data_bytes: int) -> dict[str, HostFacts]:
    disk = Disk("/dev/sda1 /", free_bytes)
    return changed(state_disk=disk, data_disk=disk, data_bytes=data_bytes)


def test_single_disk_must_hold_all_files() -> None:
    # The pushed file, restore.db, the restored database, two WAL segments and the kept copy, plus a 10% margin.
    needed = (3 * snapshot_facts().size_bytes + (16 << 20) + 128_000_000 + 5 * GIB) * 11 // 10
    assert findings(on_one_disk(needed + (1 << 20), 5 * GIB)) == ()
    (finding,) = findings(on_one_disk(needed - (1 << 20), 5 * GIB))
    assert finding.name == "disk"


def test_space_is_counted_per_disk() -> None:
    one, other = Disk("/dev/sda1 /", 12 * GIB // 5), Disk("/dev/sdb1 /mnt", 12 * GIB // 5)
    assert findings(changed(state_disk=one, data_disk=other, data_bytes=GIB)) == ()
    assert len(findings(changed(state_disk=one, data_disk=one, data_bytes=GIB))) == 1


def test_wal_space_is_counted_on_the_wal_disk() -> None:
    data, wal = Disk("/dev/sdb1 /mnt", 600 << 20), Disk("/dev/sdc1 /wal", 100 << 20)
    facts = changed_etcd(facts=changed(data_disk=data, wal_disk=wal, tools=TOOLS), wal_dir="/wal")
    (finding,) = manual_restore_findings(facts)
    assert (finding.name, finding.what) == ("disk", "the disk under /wal has 100 MiB free; 134 MiB are needed")
    facts = changed_etcd(
        facts=changed(data_disk=data, wal_disk=replace(wal, free_bytes=GIB), tools=TOOLS), wal_dir="/wal"
    )
    assert manual_restore_findings(facts) == ()


@pytest.mark.parametrize("wal", [DATA, f"{DATA}/member/log"])
def test_wal_dir_inside_data_directory_blocks(wal: str) -> None:
    (finding,) = manual_restore_findings(changed_etcd(facts=changed(tools=TOOLS), wal_dir=wal))
    assert (finding.name, finding.can_override) == ("wal-dir", False)


# --- The inventory lists every member -------------------------------------------------------------------

TWO_MEMBERS = {f"etcd{index}": f"https://etcd{index}.kublr.local:2380" for index in range(2)}
THREE_MEMBERS = {f"etcd{index}": f"https://etcd{index}.kublr.local:2380" for index in range(3)}


def blocker_messages(results: tuple[Finding, ...], name: str) -> list[tuple[str, str]]:
    assert {finding.name for finding in results} == {name}
    assert all(finding.severity is Severity.BLOCK and not finding.can_override for finding in results)
    return [(finding.host, finding.what) for finding in results]


def test_manifest_with_other_members_blocks() -> None:
    assert blocker_messages(findings(changed_etcd(initial_cluster=TWO_MEMBERS)), "members") == [
        ("", "the manifests of the masters list different peer URLs"),
        (FIRST, "its manifest lists the members etcd0, etcd1; the masters are etcd0, etcd1, etcd2"),
    ]


def test_master_missing_from_inventory_blocks() -> None:
    facts = {name: host_facts for name, host_facts in masters().items() if name != "master-3"}
    results = findings(facts, inventory(masters=2))
    assert [host for host, _ in blocker_messages(results, "members")] == ["master-1", "master-2"]


def test_duplicate_member_name_blocks() -> None:
    results = findings(changed_etcd("master-2", member="etcd0"))
    assert {host for host, _ in blocker_messages(results, "members")} == {"master-1", "master-2", "master-3"}


def test_peer_url_that_contradicts_initial_cluster_blocks() -> None:
    results = findings(changed_etcd(peer_url="https://etcd0.elsewhere:2380"))
    assert blocker_messages(results, "members") == [
        (FIRST, "its peer URL is https://etcd0.elsewhere:2380, but its manifest lists another one")
    ]


def test_different_peer_urls_or_tokens_block() -> None:
    other = THREE_MEMBERS | {"etcd2": "https://etcd2.elsewhere:2380"}
    assert blocker_messages(findings(changed_etcd(initial_cluster=other)), "members") == [
        ("", "the manifests of the masters list different peer URLs")
    ]
    assert blocker_messages(findings(changed_etcd(token="another")), "members") == [
        ("", "the manifests of the masters have different cluster tokens")
    ]


def live(**members: str) -> LiveMember:
    urls: dict[str, tuple[str, ...]] = {name: (url,) for name, url in members.items()}
    return LiveMember("3.5.21", "cdf818194e3a8c32", urls, revision=50_000, has_quorum=False)


def test_live_member_missing_from_inventory_blocks() -> None:
    (finding,) = findings(changed(live=live(**THREE_MEMBERS, etcd9="https://etcd9:2380")))
    assert (finding.name, finding.host, finding.can_override) == ("unknown-member", FIRST, False)
    assert finding.what.endswith("has 4 members, and no master of the inventory is etcd9")
    assert finding.remedy.endswith("--gone etcd9")
    assert not blockers(findings(changed(live=live(**TWO_MEMBERS))))  # the restore brings a removed member back


def test_each_lost_member_must_be_declared_gone() -> None:
    """A second unknown member may be a master that is missing from the inventory."""
    names = {"ghost": "https://ghost:2380", "etcd9": "https://etcd9:2380"}
    listed = changed(live=live(**THREE_MEMBERS, **names))
    gone, unknown = sorted(findings(listed, inventory().without_members(["ghost"])), key=lambda finding: finding.name)
    assert (gone.name, gone.severity, "lists ghost, which is gone" in gone.what) == ("old-members", Severity.WARN, True)
    assert (unknown.name, unknown.remedy.endswith("--gone etcd9")) == ("unknown-member", True)
    by_url = inventory().without_members(names.values())
    assert [finding.name for finding in findings(listed, by_url)] == ["old-members"]
    with pytest.raises(UsageError, match="--without master-2"):
        inventory().without_members(["master-2"])


def test_unstarted_member_is_identified_by_peer_url() -> None:
    """A member has no name until it starts."""
    for url, count in ((THREE_MEMBERS["etcd2"], 0), ("https://x:2380", 1)):
        members = LiveMember("3.5.21", "c", {url: (url,)} | live(**TWO_MEMBERS).members, 5, has_quorum=False)
        results = findings(changed(live=members))
        assert [finding.name for finding in blockers(results)] == ["unknown-member"] * count
        assert all("https://x:2380 (never started)" in finding.what for finding in blockers(results))


def test_members_are_not_compared_if_a_manifest_is_unreadable() -> None:
    fault = Finding(name="manifest", severity=Severity.BLOCK, host=FIRST, what="invalid YAML")
    assert findings(changed(config=None, faults=(fault,))) == (fault,)


# --- Resolution of peer names ---------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("addresses", "is_wrong"),
    [
        (("10.20.0.12",), False),
        (("10.20.0.12", "10.99.0.1"), False),
        ((), False),  # a name that does not resolve gets a line in the hosts file
        (("10.20.0.13",), True),  # another master
        (("10.20.0.12", "10.20.0.13"), True),  # alternates between two masters
        (("10.99.0.1",), True),  # not in the inventory
    ],
)
def test_peer_name_must_resolve_to_its_master(addresses: tuple[str, ...], is_wrong: bool) -> None:
    names = {"etcd1.kublr.local": addresses, "unknown.kublr.local": ("1.2.3.4",)}
    results = findings(changed(resolves=names))
    if is_wrong:
        ((host, what),) = blocker_messages(results, "peers")
        assert host == FIRST
        assert what.startswith(f"etcd1.kublr.local resolves to {', '.join(addresses)}, which is not master-2")
    else:
        assert results == ()


def test_peer_name_may_resolve_to_any_address_of_its_master() -> None:
    facts = changed(resolves={"etcd1.kublr.local": ("192.168.7.2",)})
    assert blocker_messages(findings(facts), "peers")
    second = altered(facts["master-2"], own_addresses=frozenset(("10.20.0.12", "192.168.7.2")))
    assert findings(facts | {"master-2": second}) == ()


# --- Overrides ------------------------------------------------------------------------------------------


def test_healthy_quorum_blocks_until_overridden() -> None:
    (finding,) = findings(masters(quorum=True))
    assert (finding.name, finding.severity, finding.can_override) == ("quorum-healthy", Severity.BLOCK, True)
    assert "at revision 51022" in finding.what
    (finding,) = findings(masters(quorum=True), None, "quorum-healthy")
    assert finding.severity is Severity.WARN
    assert finding.what.startswith("overridden: ")


def test_members_without_a_quorum_do_not_block() -> None:
    assert findings(changed(live=live(**THREE_MEMBERS))) == ()


@pytest.mark.parametrize(("moved", "expected"), [(0, []), (1, ["other-members"]), (3, ["other-cluster"])])
def test_members_without_names_are_known_by_their_peer_urls(moved, expected):
    snapshot = snapshot_facts()
    members = [member.model_copy(update={"name": ""}) for member in snapshot.members]
    for index in range(moved):
        members[index] = members[index].model_copy(update={"peer_urls": (f"https://other-{index}:2380",)})
    snapshot = snapshot.model_copy(update={"members": tuple(members)})
    hosts = [(host, masters()[host.name]) for host in inventory().masters]
    unverified = next(check_snapshot_matches(snapshot, hosts, (), is_own=False))
    assert (unverified.name, unverified.severity) == ("other-cluster", Severity.BLOCK)
    found = list(check_snapshot_matches(snapshot, hosts, (), is_own=True))
    assert [finding.name for finding in found] == expected
    assert all("https://other-0:2380" in finding.what for finding in found)


def test_snapshot_of_another_etcd_cluster_blocks_until_overridden() -> None:
    snapshot = snapshot_facts()
    foreign_members = tuple(member.model_copy(update={"name": f"x{member.name}"}) for member in snapshot.members)
    other = snapshot.model_copy(update={"members": foreign_members})
    (finding,) = check_all(inventory(), other, masters(), frozenset())
    assert (finding.name, finding.severity, finding.can_override) == ("other-cluster", Severity.BLOCK, True)
    assert finding.what == "snapshot of members xetcd0, xetcd1, xetcd2; the masters are etcd0, etcd1, etcd2"
    (finding,) = check_all(inventory(), other, masters(), frozenset(("other-cluster",)))
    assert finding.severity is Severity.WARN
    one_known = snapshot.model_copy(update={"members": (*foreign_members[:2], snapshot.members[2])})
    (finding,) = check_all(inventory(), one_known, masters(), frozenset())
    assert (finding.name, finding.severity) == ("other-members", Severity.WARN)
    assert finding.what.endswith("members that are not masters here: xetcd0, xetcd1")
    no_members = snapshot.model_copy(update={"members": ()})
    assert check_all(inventory(), no_members, masters(), frozenset()) == ()


def test_masters_without_node_in_snapshot_are_reported() -> None:
    """A Node with an old name stays NotReady forever, and a new kubelet registers only when it restarts."""
    snapshot = snapshot_facts().model_copy(update={"nodes": ("master-1", "master-2", "master-3", "gone-1")})
    assert check_all(inventory(), snapshot, masters(), frozenset()) == ()
    newer = snapshot.model_copy(update={"nodes": ("master-1", "gone-1")})
    (finding,) = check_all(inventory(), newer, masters(), frozenset())
    assert (finding.name, finding.severity) == ("other-nodes", Severity.WARN)
    assert finding.what.startswith("the snapshot has no Node for master-2, master-3: ")
    without_units = {
        name: replace(host_facts, machine=replace(host_facts.machine, units={}))
        for name, host_facts in masters().items()
    }
    assert "other-nodes" not in {finding.name for finding in check_all(inventory(), newer, without_units, frozenset())}


def test_snapshot_of_another_kubernetes_cluster_blocks_until_overridden() -> None:
    facts = masters(quorum=True)
    live = facts[FIRST].member.live
    assert live
    facts = {FIRST: altered(facts[FIRST], live=replace(live, kube_system_uid="aaaa"))} | {
        name: host_facts for name, host_facts in facts.items() if name != FIRST
    }
    own_snapshot = snapshot_facts().model_copy(update={"kube_system_uid": "aaaa"})
    foreign_snapshot = snapshot_facts().model_copy(update={"kube_system_uid": "bbbb"})
    healthy = frozenset(("quorum-healthy",))
    assert {finding.name for finding in check_all(inventory(), own_snapshot, facts, healthy)} == {"quorum-healthy"}
    (finding,) = blockers(check_all(inventory(), foreign_snapshot, facts, healthy))
    assert (finding.name, finding.host, finding.can_override) == ("other-cluster", FIRST, True)
    assert blockers(check_all(inventory(), foreign_snapshot, facts, healthy | {"other-cluster"})) == ()


def certificate(path: str, state: str = "", *names: str) -> Certificate:
    return Certificate(path, state, "Nov 20 03:10:07 2026 GMT", frozenset(names))


PEER_CERT = etcd_of(masters()[FIRST]).peer_tls.cert


def test_expired_or_unreadable_certificate_blocks_and_expiring_one_warns() -> None:
    (finding,) = findings(changed(trust=Trust(certificates=(certificate(PEER_CERT, "expired"),))))
    assert (finding.name, finding.severity, finding.can_override) == ("certificate-expiry", Severity.BLOCK, True)
    assert f"expired certificates: {PEER_CERT} (Nov 20 03:10:07 2026 GMT)" in finding.what
    (finding,) = findings(changed(trust=Trust(certificates=(certificate(PEER_CERT, "soon"),))))
    assert (finding.name, finding.severity) == ("certificate-expiry", Severity.WARN)
    (finding,) = findings(changed(trust=Trust(certificates=(certificate(PEER_CERT, "unread"),))))
    assert (finding.name, finding.severity) == ("certificate-unread", Severity.BLOCK)


@pytest.mark.parametrize("names", [("etcd0.kublr.local",), ("other", "*.kublr.local"), ()])
def test_certificate_for_peer_name_is_accepted(names: tuple[str, ...]) -> None:
    assert findings(changed(trust=Trust(certificates=(certificate(PEER_CERT, "", *names),)))) == ()


@pytest.mark.parametrize("names", [("etcd1.kublr.local",), ("*.local", "10.20.0.11")])
def test_certificate_for_another_name_warns(names: tuple[str, ...]) -> None:
    (finding,) = findings(changed(trust=Trust(certificates=(certificate(PEER_CERT, "", *names),))))
    assert (finding.name, finding.severity, finding.host) == ("certificate-names", Severity.WARN, FIRST)
    assert finding.what.endswith(f"is valid for {', '.join(sorted(names))}, not for etcd0.kublr.local")


def test_identical_trust_files_are_accepted() -> None:
    assert findings(with_trust_files()) == ()


@pytest.mark.parametrize(("file", "name"), [("ca_crt", "client-ca"), ("sa_key", "service-account-keys")])
def test_different_trust_files_block(file: str, name: str) -> None:
    (finding,) = findings(with_trust_files(**{file: "zz"}))
    assert (finding.name, finding.severity, finding.can_override) == (name, Severity.BLOCK, True)
    assert finding.what.endswith("master-1, master-3 | master-2")


def test_partial_initial_cluster_is_accepted_if_it_lists_the_member() -> None:
    """With kubeadm, each manifest lists its own member and the members that joined before it."""
    facts = masters()
    for count, name in enumerate(facts, start=1):
        etcd = facts[name].member.config
        assert etcd is not None
        earlier_members = dict(sorted(etcd.initial_cluster.items())[:count])
        facts[name] = altered(facts[name], config=replace(etcd, initial_cluster=earlier_members, lists_all=False))
    assert findings(facts) == ()
    etcd = facts["master-2"].member.config
    assert etcd is not None
    without_itself = {"etcd0": "https://etcd0.kublr.local:2380"}
    facts["master-2"] = altered(facts["master-2"], config=replace(etcd, initial_cluster=without_itself))
    assert [(finding.name, finding.host, finding.severity) for finding in findings(facts)] == [
        ("old-members", "master-2", Severity.WARN)
    ]


# --- Membership changes ---------------------------------------------------------------------------------


def after_rolling_replacement(
    *member_lists: tuple[str, ...], urls: Mapping[str, str] | None = None
) -> dict[str, HostFacts]:
    """Return masters whose manifests list the members at the time each joined, with its own member last."""
    urls = urls or {}
    facts = masters()
    for (name, host_facts), members in zip(facts.items(), member_lists, strict=True):
        cluster = {member: urls.get(member, f"https://{member}:2380") for member in members}
        etcd = replace(
            etcd_of(host_facts),
            member=members[-1],
            peer_url=cluster[members[-1]],
            initial_cluster=cluster,
            lists_all=False,
        )
        facts[name] = altered(host_facts, config=etcd)
    return facts


ROLLED = after_rolling_replacement(
    ("cp1", "cp2", "cp3", "cp4"), ("cp2", "cp3", "cp4", "cp5"), ("cp3", "cp4", "cp5", "cp6")
)


def without_snapshot(facts: Mapping[str, HostFacts], cluster: Inventory | None = None) -> tuple[Finding, ...]:
    return check_all(cluster or inventory(), None, facts, frozenset(), RestoreMethod("manual", brings_tool=True))


def test_former_members_in_manifests_warn_and_are_not_restored() -> None:
    results = without_snapshot(ROLLED)
    assert {(finding.name, finding.severity) for finding in results} == {("old-members", Severity.WARN)}
    assert "lists cp1, cp2, cp3, which no master" in results[0].what
    restored = ManualStrategy(
        snapshot_facts(), build_masters(inventory(), ROLLED, "20261122t031007z-5f1c"), "20261122t031007z-5f1c"
    )
    assert set(restored.initial_cluster) == {"cp4", "cp5", "cp6"}


def test_outdated_own_address_in_manifest_only_warns() -> None:
    host_facts = ROLLED[FIRST]
    moved = altered(host_facts, config=replace(etcd_of(host_facts), peer_url="https://moved:2380"))
    assert {finding.severity for finding in without_snapshot(ROLLED | {FIRST: moved})} == {Severity.WARN}


@pytest.mark.parametrize(
    ("listed", "running", "blocks"),
    [("10.20.0.11", "", True), ("10.9.9.9", "10.20.0.11", True), ("10.9.9.9", "10.9.9.9", False)],
    ids=["manifest lists the host", "live cluster lists the host", "behind NAT"],
)
def test_foreign_advertised_address_blocks_unless_used_consistently(listed: str, running: str, blocks: bool) -> None:
    cluster = {"cp4": f"https://{listed}:2380"}
    etcd = replace(etcd_of(ROLLED[FIRST]), peer_url="https://10.9.9.9:2380", initial_cluster=cluster)
    moved = altered(ROLLED[FIRST], config=etcd, live=live(cp4=f"https://{running}:2380") if running else None)
    assert ("members" in {finding.name for finding in without_snapshot(ROLLED | {FIRST: moved})}) is blocks


@pytest.mark.parametrize("is_configured", [True, False])
def test_live_member_without_data_blocks_if_inventory_sets_data_directory(is_configured: bool) -> None:
    cluster = inventory()
    paths = cluster.hosts[0].paths.model_copy(update={"data": DATA if is_configured else ""})
    hosts = tuple(host.model_copy(update={"paths": paths}) for host in cluster.hosts)
    facts = changed(live=live(**THREE_MEMBERS), members_on_disk=())
    results = findings(facts, cluster.model_copy(update={"hosts": hosts}))
    assert [finding.name for finding in results] == ["data-unused"] * is_configured


def test_write_time_beyond_year_9999_is_clamped() -> None:
    results = preflight.check_all(inventory(), None, changed(data_written_s=10**12), frozenset(), AIDED_METHOD)
    assert any("last written at 9999-" in finding.what for finding in results)


def test_member_running_on_other_data_blocks() -> None:
    (finding,) = findings(changed(is_unused=True))
    assert (finding.name, finding.severity, finding.can_override) == ("data-unused", Severity.BLOCK, True)


def test_master_that_joined_last_can_be_left_out() -> None:
    """No other manifest lists that master, but the inventory and the running cluster do."""
    facts = after_rolling_replacement(("cp1",), ("cp1", "cp2"), ("cp1", "cp2", "cp3"))
    lost = live(**{name: f"https://{name}:2380" for name in ("cp1", "cp2", "cp3")})
    remaining = {name: altered(host_facts, live=lost) for name, host_facts in facts.items() if name != "master-3"}
    assert without_snapshot(remaining, inventory().leave_out(["master-3"])) == ()
    ghost = replace(lost, members=lost.members | {"ghost": ("https://ghost:2380",)})
    remaining = {name: altered(host_facts, live=ghost) for name, host_facts in remaining.items()}
    results = without_snapshot(remaining, inventory().leave_out(["master-3"]))
    assert {finding.name for finding in results} == {"unknown-member"}


def test_one_master_is_enough_whatever_its_manifest_lists() -> None:
    cluster = inventory().leave_out(["master-2", "master-3"])
    for facts in (after_rolling_replacement(("cp1",), ("cp1", "cp2"), ("cp1", "cp2", "cp3")), masters()):
        assert without_snapshot({"master-1": facts["master-1"]}, cluster) == ()


def test_findings_are_sorted_with_blockers_first() -> None:
    facts = changed(clock_offset_s=2.0, free_inodes=1) | {
        "master-2": altered(masters()["master-2"], data_entries=("command",))
    }
    results = findings(facts)
    assert [(finding.severity, finding.name, finding.host) for finding in results] == [
        (Severity.BLOCK, "armed", "master-2"),
        (Severity.BLOCK, "disk", "master-1"),
        (Severity.WARN, "clock", "master-1"),
    ]


def test_blocker_stops_the_command_with_its_remedy() -> None:
    facts = changed(data_entries=("command",), free_inodes=1)
    with pytest.raises(RefusedError) as refused:
        refuse_blocked(findings(facts), {"snapshot": "a.db"})
    assert refused.value.exit_code == 3
    assert refused.value.message.startswith(f"armed: {FIRST}: {DATA}/command exists")
    assert len(refused.value.message.splitlines()) == 2
    assert f"; {findings(facts)[0].remedy}\n" in refused.value.message
    assert refused.value.next_step == suggest_variant("check", snapshot="a.db")
    with pytest.raises(RefusedError) as refused:
        refuse_blocked(findings(changed(free_inodes=1)), {"snapshot": "a.db"})
    assert refused.value.next_step is None, "`check` would only name the same blocker"
    refuse_blocked(findings(changed(clock_offset_s=2.0)))  # a warning does not raise


def test_single_master_cluster_has_no_findings() -> None:
    assert check_all(inventory(masters=1), snapshot_facts(1), masters(1), frozenset()) == ()


def test_noexec_state_directory_affects_only_manual_restore() -> None:
    facts = {name: altered(host_facts, noexec=name == FIRST, tools=TOOLS) for name, host_facts in masters().items()}
    assert "noexec" in {finding.name for finding in manual_restore_findings(facts)}
    assert "noexec" not in {finding.name for finding in findings(facts)}, "the vendor's agent runs elsewhere"


def test_state_directory_writable_by_others_blocks() -> None:
    facts = masters() | {FIRST: altered(masters()[FIRST], unsafe_state_paths=("/var/lib",))}
    assert [(finding.name, finding.host, finding.severity) for finding in findings(facts)] == [
        ("state-folder", FIRST, Severity.BLOCK)
    ]


def test_sudo_io_logging_warns() -> None:
    facts = masters() | {FIRST: altered(masters()[FIRST], sudo_logs=("output",))}
    assert [(finding.name, finding.host, finding.severity) for finding in findings(facts)] == [
        ("sudo-log", FIRST, Severity.WARN)
    ]


@pytest.mark.parametrize(("systemd", "is_old"), [((208, 0), True), ((219, 0), False), ((257, 4), False)])
def test_host_older_than_rhel_7_is_reported(systemd: tuple[int, int], is_old: bool) -> None:
    versions = {"systemd": systemd, "coreutils": (8, 22), "util-linux": (2, 23)}
    facts = masters() | {FIRST: altered(masters()[FIRST], versions=versions)}
    assert [finding.name for finding in findings(facts)] == (["old-host"] if is_old else [])
