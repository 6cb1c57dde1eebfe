"""Checks of each master's etcd: its version, quota, flags and voting status."""

from collections.abc import Iterator

from orchestrator.core.hosts.etcdctl import etcdctl_advice, how_to_get_etcdctl
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.etcd.legacy import is_too_old, needs_snapshot_for_hash
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.versions import (
    Minor,
    format_version,
    split_version,
    startup_refusal,
)

GIB = 1 << 30


def check_etcd_settings(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report etcd settings that would break the restored member: a forced new cluster, or no vote."""
    etcd = facts.member.config
    if etcd and etcd.forces_new_cluster:
        what = "its etcd is configured with --force-new-cluster: it forms a new single-member cluster at every start"
        yield block(Check.FORCE_NEW_CLUSTER, host.name, what, "remove that flag from its manifest, unit or environment")
    if facts.member.is_learner:
        what = "its member is a learner, which has no vote: the restore will make it a voter like the others"
        yield warn(
            Check.LEARNER, host.name, what, "make sure that it may vote; if not, take its host out of the inventory"
        )


def check_verification_possible(
    host: Host, facts: HostFacts, snapshot: SnapshotFacts | None = None
) -> Iterator[Finding]:
    """Block if the restore would be unable to query the restored member.

    A restore queries each member to verify that the member holds the snapshot's data. The API servers are started only
    after that verification.
    """
    etcd = facts.member.config
    live = facts.member.live
    version = facts.member.version
    if is_too_old(version):
        yield block(
            Check.NO_PROOF, host.name, f"etcd {version} is not supported", "install etcd 3.2 or newer on every master"
        )
    elif needs_snapshot_for_hash(version) and _requires_user(facts, snapshot):
        what = (
            f"etcd {version} must be verified through a snapshot, which it refuses to send while authentication is on"
        )
        yield block(Check.NO_PROOF, host.name, what, "install etcd 3.4.4 or newer on every master")
    elif needs_snapshot_for_hash(version) and live and live.lacks_gateway and not facts.member.etcdctl:
        what = f"etcd {version} must be verified through a snapshot, but neither its gateway nor an etcdctl works"
        yield block(Check.NO_PROOF, host.name, what, how_to_get_etcdctl(facts))
    if etcd is None or facts.member.has_quorum:
        return
    if facts.member.refusal:
        what = f"its member runs, but cannot be queried at {facts.member.refusal}"
        remedy = "correct that URL or its certificate: the restored member must respond there, or no API server starts"
        yield block(Check.MEMBER_REFUSES, host.name, what, remedy, can_override=True)
    elif facts.member.serves_only_api and not facts.member.missing_certificates:
        url = etcd.gateway_url if live else f"{etcd.gateway_url} and {etcd.peer_url}"
        what = f"its API server is ready, so its member works, but our queries of {url} fail"
        remedy = "make etcd listen at the URLs that it advertises: a restore must query them, or no API server starts"
        yield block(Check.MEMBER_REFUSES, host.name, what, remedy, can_override=True)
    for url, tls, flag in ((etcd.peer_url, etcd.peer_tls, "--peer-"), (etcd.gateway_url, etcd.client_tls, "--")):
        if not url.startswith("http"):
            remedy = "add an http or https URL to etcd's listen-client-urls"
            yield block(Check.NO_PROOF, host.name, f"cannot query the socket {url}", remedy)
        elif url.startswith("https:") and not (tls.ca and tls.cert):
            remedy = f"give etcd {flag}trusted-ca-file, {flag}cert-file and {flag}key-file"
            yield block(Check.NO_PROOF, host.name, f"cannot query {url}: etcd's settings lack its certificates", remedy)
        elif url.startswith("http:") and "curl" in facts.machine.missing_tools:
            yield block(Check.NO_PROOF, host.name, f"cannot query {url} without curl", "install curl")


def _requires_user(facts: HostFacts, snapshot: SnapshotFacts | None) -> bool:
    if snapshot:
        return snapshot.auth_enabled
    return bool(facts.member.live and facts.member.live.requires_user)


def check_quota(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    etcd = facts.member.config
    assert etcd is not None
    if data.size_bytes is None:
        what = f"whether {data.name} fits its etcd's quota: the size is unknown"
        yield unchecked(Check.QUOTA, facts.host, what, "compare the database's size with --quota-backend-bytes")
    elif data.size_bytes > etcd.quota_bytes:
        what = f"{data.name} has {data.size_bytes:,} bytes, but its etcd's quota is {etcd.quota_bytes:,}"
        suggested = -(-data.size_bytes * 3 // 2 // GIB) * GIB  # 1.5 times the size, rounded up to a whole GiB
        remedy = f"set --quota-backend-bytes={suggested} on every master: over its quota, etcd is read-only"
        yield block(Check.QUOTA, facts.host, what, remedy, can_override=True)


def check_etcd_version(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    """Block if the master's etcd cannot open the data, or is older than the etcd that wrote it."""
    installed = split_version(facts.member.starting_version)
    if installed is None:
        what = f"whether its etcd can start on {data.name}: its version is unknown"
        reference = "`snapshot inspect`" if data.is_snapshot else "the version that last ran on that data"
        yield unchecked(Check.REFUSED_VERSION, facts.host, what, f"compare it with {reference}")
    elif data.is_snapshot:
        yield from _check_snapshot_version(facts, installed, data)
    else:
        yield from _check_member_version(facts.host, installed[:2], data)


def _check_member_version(host: str, server: Minor, data: StoredData) -> Iterator[Finding]:
    """Block any older etcd: it finds the cluster version in the WAL, and exits with "invalid downgrade".

    A proper downgrade lowers the data's version first.
    """
    written = data.etcd_version
    if written is None:
        what = f"whether etcd {format_version(server)} can start on {data.name}, whose version is unknown"
        yield unchecked(Check.REFUSED_VERSION, host, what, "make sure that no newer etcd has run on that data")
        return
    if written > server:
        problem = "exits on newer data"
    elif server > (written[0], written[1] + 1):
        problem = "can upgrade only from the minor version before it"
    else:
        return
    what = f"{data.name} is from etcd {format_version(written)}, but would run under {format_version(server)}"
    remedy = f"first give every master the manifest or binary of etcd {format_version(written)}"
    yield block(Check.REFUSED_VERSION, host, f"{what}, which {problem}", remedy, can_override=True)


def _check_snapshot_version(facts: HostFacts, installed: tuple[int, int, int], data: StoredData) -> Iterator[Finding]:
    """Also warn about an unfinished downgrade, and about etcd versions with known data bugs."""
    host = facts.host
    written_version = data.etcd_version
    downgrade_target = data.downgrade_to
    server = installed[:2]
    if refusal := startup_refusal(server, written_version, downgrade_target):
        needed = written_version if written_version and written_version > server else downgrade_target or server
        remedy = f"install etcd {format_version(needed)} on every master, or restore an older snapshot"
        yield block(Check.REFUSED_VERSION, host, refusal, remedy)
    elif written_version and written_version > server and downgrade_target != server:
        what = (
            f"the snapshot was written by etcd {format_version(written_version)}, but etcd "
            f"{format_version(installed)} is installed"
        )
        remedy = (
            f"install etcd {format_version(written_version)} on every master; to downgrade anyway: "
            "--override newer-version"
        )
        yield block(Check.NEWER_VERSION, host, what, remedy, can_override=True)
    elif downgrade_target and downgrade_target != server:
        what = (
            f"the snapshot was taken during a downgrade to etcd {format_version(downgrade_target)}, "
            "which the restored cluster will continue"
        )
        yield warn(Check.DOWNGRADE, host, what, f"after the restore, {etcdctl_advice([facts], 'downgrade', 'cancel')}")
    if reason := _known_data_bug(installed):
        what = f"etcd {format_version(installed)} is installed, which {reason}"
        yield warn(Check.KNOWN_BAD, host, what, "compare backups of several members, and update etcd afterwards")


def _known_data_bug(version: tuple[int, int, int]) -> str:
    """Describe a known bug that can corrupt data in this etcd version, or return an empty string if there is none."""
    minor, patch = version[:2], version[2]
    if minor == (3, 5) and patch <= 2:
        return "can lose writes on one member when it is killed (fixed in 3.5.3)"
    if (minor == (3, 5) and patch <= 5) or (minor == (3, 4) and patch <= 21):
        return "can let members diverge, with authentication or after a defragmentation (fixed in 3.5.6, 3.4.22)"
    return ""
