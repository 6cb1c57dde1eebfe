"""Checks of each master's etcd: its version, its quota, its flags, its vote."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.etcd.versions import dotted, minor, parts, why_not_started, written_by

if TYPE_CHECKING:
    from orchestrator.etcd.snapshot import SnapshotFacts

GIB = 1 << 30


def etcd_fits(host: Host, view: HostFacts, snapshot: SnapshotFacts | None) -> Iterator[Finding]:
    """Blocks if this master's etcd would not be a voter of the restored cluster that accepts writes."""
    etcd = view.member.config
    if etcd and etcd.forces_new_cluster:
        what = "its etcd is configured with --force-new-cluster: at every start it becomes a cluster of its own"
        yield block("force-new-cluster", host.name, what, "remove that flag from its manifest, unit or environment")
    if etcd and snapshot and snapshot.size_bytes > etcd.quota_bytes:
        what = f"the snapshot has {snapshot.size_bytes:,} bytes, but its etcd's quota is {etcd.quota_bytes:,}"
        wanted = -(-snapshot.size_bytes * 3 // 2 // GIB) * GIB
        remedy = f"set --quota-backend-bytes={wanted} on every master: with too little, etcd is read-only"
        yield block("quota", host.name, what, remedy, can_override=True)
    if view.member.is_learner:
        what = "its member is a learner, which has no vote: the restore makes it a voter like the others"
        yield warn("learner", host.name, what, "make sure that it may vote; if not, take its host out of the inventory")


def can_be_proven(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Blocks if the restored member could not be asked for its data: API servers start only after that proof."""
    etcd, version = view.member.config, parts(view.member.version)
    if version and (3, 0, 0) <= version < (3, 4, 4):  # CHANGELOG-3.4: /members/hashkv came with 3.4.4
        what = f"etcd {dotted(version)} does not show the hash of its data on the peer port"
        yield block("no-proof", host.name, what, "install etcd 3.4.4 or newer on every master")
    if etcd is None or view.member.has_quorum:
        return
    if view.member.refusal:
        what = f"its member runs, but cannot be asked at {view.member.refusal}"
        remedy = "correct that URL or its certificate: the restored member must answer there, or no API server starts"
        yield block("member-refuses", host.name, what, remedy, can_override=True)
    for url, tls, flag in ((etcd.peer_url, etcd.peer_tls, "--peer-"), (etcd.gateway_url, etcd.client_tls, "--")):
        if url.startswith("https:") and not (tls.ca and tls.cert):
            remedy = f"give etcd {flag}trusted-ca-file, {flag}cert-file and {flag}key-file"
            yield block("no-proof", host.name, f"cannot ask {url}: etcd's settings lack its certificates", remedy)
        elif url.startswith("http:") and "curl" in view.machine.missing_tools:
            yield block("no-proof", host.name, f"cannot ask {url} without curl", "install curl")


def versions_fit(snapshot: SnapshotFacts, masters: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Blocks if a master's etcd does not start with the snapshot's data, or is older than that."""
    written = written_by(snapshot.cluster_version, snapshot.storage_version)
    down = minor(snapshot.downgrade_to or "")
    for host, view in masters:
        installed = parts(view.member.version)
        if installed is None:
            if view.member.config:
                what = "whether its etcd can start on the snapshot: its version is unknown"
                yield unchecked("refused-version", host.name, what, "compare it with `snapshot inspect`")
            continue
        server = installed[:2]
        if why := why_not_started(server, written, down):
            wanted = (
                f"install etcd {dotted(written if written and written > server else down or server)} on every master"
            )
            yield block("refused-version", host.name, why, f"{wanted}, or restore an older snapshot")
        elif written and written > server and down != server:
            what = f"the snapshot was written by etcd {dotted(written)}, but etcd {dotted(installed)} is installed"
            remedy = f"install etcd {dotted(written)} on every master; to go back anyway: --override newer-version"
            yield block("newer-version", host.name, what, remedy, can_override=True)
        elif down and down != server:
            what = f"the snapshot's cluster was on its way down to etcd {dotted(down)}, and the restored one goes on"
            yield warn("downgrade", host.name, what, "after the restore: etcdctl downgrade cancel")
        if reason := _known_bad(installed):
            what = f"etcd {dotted(installed)} is installed, which {reason}"
            yield warn("known-bad", host.name, what, "compare backups of several members, and update etcd afterwards")


def _known_bad(version: tuple[int, int, int]) -> str:
    """Why that version's data may be wrong, or an empty text."""
    minor, patch = version[:2], version[2]
    if minor == (3, 5) and patch <= 2:
        return "can lose writes on one member when it is killed (fixed in 3.5.3)"
    if (minor == (3, 5) and patch <= 5) or (minor == (3, 4) and patch <= 21):
        return "can let members diverge, with authentication or after a defragmentation (fixed in 3.5.6, 3.4.22)"
    return ""
