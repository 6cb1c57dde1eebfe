"""Stand in for a secrets archive with the operator's own copy of `pki`, and with what the snapshot records."""

import hashlib
from collections.abc import Iterable
from contextlib import aclosing, suppress
from pathlib import Path

from orchestrator.adapters.certificates import is_foreign_ca, is_key_of
from orchestrator.adapters.objects.at_rest import EncryptionKeys, parse_keys
from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.app.runs.remake import remake_snapshot
from orchestrator.app.session.authorities import read_authorities, read_object
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.sources.archives import Archive, open_archive
from orchestrator.app.sources.pki_copies import find_copies, no_copy_error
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
from orchestrator.kubernetes.mirror_pods import read_mirror_pod
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.reasons import reason_for


async def derive_archive(
    cluster: Cluster, source: ReadableSnapshot, overrides: frozenset[str]
) -> tuple[Archive, SnapshotScan, Iterable[Finding]]:
    """Read the snapshot again if its settings may need the copy's encryption keys. Raises RefusedError."""
    scan = await scan_snapshot(cluster, source.path, overrides)
    copy, has_snapshots_ca = _choose_copy(source.address, scan, cluster)
    cluster.archived_keys = _encryption_files(copy)
    if cluster.archived_keys and any(use.resource != "secrets" for use in scan.contents.encryption):
        scan = await scan_snapshot(cluster, source.path, overrides)
    return _derive(copy, scan, cluster), scan, check_pki_copy(copy.address, has_snapshots_ca=has_snapshots_ca)


def _choose_copy(snapshot: str, scan: SnapshotScan, cluster: Cluster) -> tuple[PkiCopy, bool]:
    """Return a copy, and whether it has the snapshot's CA. Anyone can have ca.crt, so ca.key is what is verified."""
    rejected = []
    usable = []
    for copy in find_copies(snapshot):
        if not copy.lacking and is_key_of(copy.ca, copy.ca_key):
            if is_key_of(_snapshots_cas(copy, scan), copy.ca_key):
                return copy, True
            # New CAs, or an intermediate CA, count only if the operator has put them next to the snapshot.
            if Path(copy.address).parent == Path(snapshot).parent.resolve():
                usable.append(copy)
        rejected.append(copy)
    if not usable:
        raise no_copy_error(snapshot, rejected, cluster.inventory)
    matching = next((copy for copy in usable if not is_foreign_ca(_snapshots_cas(copy, scan), copy.ca)), None)
    return matching or usable[0], matching is not None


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
    keys = [*parse_keys(text, copy.address).keys for text in _encryption_files(copy)]
    objects = scan.outlines.with_changes({})
    objects.decrypt = EncryptionKeys(tuple(keys), copy.address).decrypt
    return objects


def _snapshots_cas(copy: PkiCopy, scan: SnapshotScan) -> bytes:
    """One of the ConfigMaps is enough, because a rotation or an earlier restore may have changed only the other."""
    objects = scan.outlines
    with suppress(UsageError):  # another copy's invalid encryption configuration must not end the search
        objects = _decrypted(copy, scan)
    return b"\n".join(read_authorities(objects).values())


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
