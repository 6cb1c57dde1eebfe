"""Checks of each master's etcd: its version, quota, flags and voting status."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.etcd.legacy import is_too_old, needs_snapshot_for_hash
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.versions import format_version, minor_version, newest_version, split_version, startup_refusal

GIB = 1 << 30


def check_etcd_settings(host: Host, facts: HostFacts, snapshot: SnapshotFacts | None) -> Iterator[Finding]:
    """Report etcd settings that would spoil the restored member: a forced new cluster, a small quota, or no vote."""
    etcd = facts.member.config
    if etcd and etcd.forces_new_cluster:
        what = "its etcd is configured with --force-new-cluster: it forms a new single-member cluster at every start"
        yield block("force-new-cluster", host.name, what, "remove that flag from its manifest, unit or environment")
    if etcd and snapshot and snapshot.size_bytes > etcd.quota_bytes:
        what = f"the snapshot has {snapshot.size_bytes:,} bytes, but its etcd's quota is {etcd.quota_bytes:,}"
        suggested = -(-snapshot.size_bytes * 3 // 2 // GIB) * GIB  # 1.5 times the size, rounded up to a whole GiB
        remedy = f"set --quota-backend-bytes={suggested} on every master: over its quota, etcd is read-only"
        yield block("quota", host.name, what, remedy, can_override=True)
    if facts.member.is_learner:
        what = "its member is a learner, which has no vote: the restore makes it a voter like the others"
        yield warn("learner", host.name, what, "make sure that it may vote; if not, take its host out of the inventory")


def check_proof_possible(host: Host, facts: HostFacts, snapshot: SnapshotFacts | None = None) -> Iterator[Finding]:
    """Block if the restore would be unable to query the restored member.

    A restore queries each member for proof that the member holds the snapshot's data. The API servers are started only
    after that proof.
    """
    etcd = facts.member.config
    live = facts.member.live
    version = facts.member.version
    if is_too_old(version):
        yield block(
            "no-proof", host.name, f"etcd {version} is not supported", "install etcd 3.2 or newer on every master"
        )
    elif needs_snapshot_for_hash(version) and _requires_user(facts, snapshot):
        what = f"etcd {version} is verified by a snapshot, which it refuses to send while its authentication is on"
        yield block("no-proof", host.name, what, "install etcd 3.4.4 or newer on every master")
    elif needs_snapshot_for_hash(version) and live and live.lacks_gateway and not facts.member.etcdctl:
        what = f"etcd {version} is verified by a snapshot, but its gateway does not work and there is no etcdctl"
        yield block("no-proof", host.name, what, "install etcdctl as /usr/local/bin/etcdctl, writable only by root")
    if etcd is None or facts.member.has_quorum:
        return
    if facts.member.refusal:
        what = f"its member runs, but cannot be queried at {facts.member.refusal}"
        remedy = "correct that URL or its certificate: the restored member must respond there, or no API server starts"
        yield block("member-refuses", host.name, what, remedy, can_override=True)
    for url, tls, flag in ((etcd.peer_url, etcd.peer_tls, "--peer-"), (etcd.gateway_url, etcd.client_tls, "--")):
        if url.startswith("https:") and not (tls.ca and tls.cert):
            remedy = f"give etcd {flag}trusted-ca-file, {flag}cert-file and {flag}key-file"
            yield block("no-proof", host.name, f"cannot query {url}: etcd's settings lack its certificates", remedy)
        elif url.startswith("http:") and "curl" in facts.machine.missing_tools:
            yield block("no-proof", host.name, f"cannot query {url} without curl", "install curl")


def _requires_user(facts: HostFacts, snapshot: SnapshotFacts | None) -> bool:
    if snapshot:
        return snapshot.auth_enabled
    return bool(facts.member.live and facts.member.live.requires_user)


def check_etcd_versions(snapshot: SnapshotFacts, masters: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Block if a master's etcd cannot open the snapshot, or is older than the etcd that wrote the snapshot.

    Also warn about an unfinished downgrade, and about etcd versions with known data bugs.
    """
    written_version = newest_version(snapshot.cluster_version, snapshot.storage_version)
    downgrade_target = minor_version(snapshot.downgrade_to or "")
    for host, facts in masters:
        installed = split_version(facts.member.version)
        if installed is None:
            if facts.member.config:
                what = "whether its etcd can start on the snapshot: its version is unknown"
                yield unchecked("refused-version", host.name, what, "compare it with `snapshot inspect`")
            continue
        server = installed[:2]
        if refusal := startup_refusal(server, written_version, downgrade_target):
            needed = written_version if written_version and written_version > server else downgrade_target or server
            remedy = f"install etcd {format_version(needed)} on every master, or restore an older snapshot"
            yield block("refused-version", host.name, refusal, remedy)
        elif written_version and written_version > server and downgrade_target != server:
            what = (
                f"the snapshot was written by etcd {format_version(written_version)}, but etcd "
                f"{format_version(installed)} is installed"
            )
            remedy = (
                f"install etcd {format_version(written_version)} on every master; to go back anyway: "
                "--override newer-version"
            )
            yield block("newer-version", host.name, what, remedy, can_override=True)
        elif downgrade_target and downgrade_target != server:
            what = (
                f"the snapshot was taken during a downgrade to etcd {format_version(downgrade_target)}, "
                "which the restored cluster will continue"
            )
            yield warn("downgrade", host.name, what, "after the restore: etcdctl downgrade cancel")
        if reason := _known_data_bug(installed):
            what = f"etcd {format_version(installed)} is installed, which {reason}"
            yield warn("known-bad", host.name, what, "compare backups of several members, and update etcd afterwards")


def _known_data_bug(version: tuple[int, int, int]) -> str:
    """Describe a known bug that can corrupt data in this etcd version, or return an empty string if there is none."""
    minor, patch = version[:2], version[2]
    if minor == (3, 5) and patch <= 2:
        return "can lose writes on one member when it is killed (fixed in 3.5.3)"
    if (minor == (3, 5) and patch <= 5) or (minor == (3, 4) and patch <= 21):
        return "can let members diverge, with authentication or after a defragmentation (fixed in 3.5.6, 3.4.22)"
    return ""
