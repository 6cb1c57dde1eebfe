"""Stand in for a secrets archive with the operator's own copy of `pki`, and with what the snapshot records."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from contextlib import aclosing
from itertools import chain
from pathlib import Path

from orchestrator.adapters.certificates import is_foreign_ca
from orchestrator.adapters.objects.at_rest import EncryptionKeys, parse_keys
from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.app.restore.authorities import read_authorities, read_object
from orchestrator.app.runs.remake import remake_snapshot
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.sources.archives import Archive, open_archive
from orchestrator.app.sources.pki_copies import find_copies
from orchestrator.core.backups.host_files import ArchiveMetadata
from orchestrator.core.backups.pki_copy import PKI, PkiCopy
from orchestrator.core.checks.rebuild.hosts import check_pki_copy
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import printable
from orchestrator.distros.encryption_file import has_encryption_keys
from orchestrator.distros.join.kubeadm_facts import lookup
from orchestrator.distros.rebuild.derived_files import derive_files
from orchestrator.errors import RefusedError, UsageError
from orchestrator.etcd.live import KeyConsumer
from orchestrator.kubernetes.mirror_pods import read_mirror_pod
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.reasons import reason_for


async def derive_archive(
    cluster: Cluster, source: ReadableSnapshot, overrides: frozenset[str], *others: KeyConsumer
) -> tuple[Archive, SnapshotScan, Iterable[Finding]]:
    """Use the closest copy that has the snapshot's CA, or else the closest. Raises RefusedError."""
    copies = find_copies(source.address, cluster.inventory)
    closest = next(copies)
    cluster.archived_keys = _encryption_files(closest)
    scan = await scan_snapshot(cluster, source.path, overrides, *others)
    matching = next((copy for copy in chain([closest], copies) if _has_snapshots_ca(copy, scan)), None)
    copy = matching or closest
    cluster.archived_keys = _encryption_files(copy)
    return _derive(copy, scan, cluster), scan, check_pki_copy(copy.address, has_snapshots_ca=matching is not None)


async def open_planned_archive(
    cluster: Cluster, plan: Plan, identity: Path | None, snapshot: Path | None = None
) -> Archive:
    """Read or derive a rebuild's archive again. ``snapshot`` is a local copy of the plan's snapshot."""
    if plan.rebuild is None or not plan.rebuild.is_derived:
        return await open_archive(plan.archive_address, identity, cluster)
    copy = read_copy(Path(plan.archive_address))
    if copy is None:
        raise UsageError(printable(f"cannot read {plan.archive_address}, the copy of pki for this run: put it there"))
    cluster.archived_keys = _encryption_files(copy)
    session = Session.on(cluster)
    async with aclosing(session.cleanup):
        path = snapshot or await remake_snapshot(session, plan, None, identity)
        return _derive(copy, await scan_snapshot(cluster, path, frozenset({Check.UNHASHED})), cluster)


def _encryption_files(copy: PkiCopy) -> tuple[bytes, ...]:
    return tuple(file.content for file in copy.tree.files if has_encryption_keys(file))


def _decrypted(copy: PkiCopy, scan: SnapshotScan) -> OutlineStore:
    keys = [key for text in _encryption_files(copy) for key in parse_keys(text, copy.address).keys]
    objects = scan.outlines.with_changes({})
    objects.decrypt = EncryptionKeys(tuple(keys), copy.address).decrypt
    return objects


def _has_snapshots_ca(copy: PkiCopy, scan: SnapshotScan) -> bool:
    """One of the ConfigMaps is enough, because a rotation or an earlier restore may have changed only the other."""
    bundles = read_authorities(_decrypted(copy, scan))
    return not is_foreign_ca(b"\n".join(bundles.values()), copy.ca)


def _derive(copy: PkiCopy, scan: SnapshotScan, cluster: Cluster) -> Archive:
    objects = _decrypted(copy, scan)
    kubelet = lookup(read_object(objects, "ConfigMap", "kube-system/kubelet-config"), "data", "kubelet")
    system_pods = sorted(name for name in objects.names("Pod") if name.startswith("kube-system/"))
    files = {}
    problem = "it has no mirror pods"
    for node in sorted(scan.settings.pods):
        pods = [read_object(objects, "Pod", name) for name in system_pods if name.endswith(f"-{node}")]
        try:
            mirrors = [mirror for mirror in filter(None, map(read_mirror_pod, pods)) if mirror.node == node]
            files[node] = derive_files(copy, read_object(objects, "Node", node), mirrors, str(kubelet))
        except ValueError as error:  # another master's settings can be adapted for it
            problem = f"for {node}, {reason_for(error, 'a mirror pod is invalid')}"
    if not files:
        raise underivable_error(copy.address, problem)
    about = ArchiveMetadata(
        cluster=cluster.inventory.cluster,
        taken_at_utc="",
        folders={},
        shared_files={f"{PKI}/ca.crt": hashlib.sha256(copy.ca).hexdigest()},
    )
    return Archive(copy.address, about, files, is_derived=True)


def underivable_error(address: str, problem: str) -> RefusedError:
    return RefusedError(
        printable(
            f"{address} has the certificates, but the snapshot cannot supply the other files: {problem}; with kubelet "
            "stopped, set the masters up with kubeadm's phases, and restore without --with-secrets"
        )
    )
