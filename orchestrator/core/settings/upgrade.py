"""Tell whether an upgrade has begun since a snapshot was taken.

If one has, `--at` is not suggested for that snapshot. The replay would reapply the upgrade's own writes, and
with them the mirror pods from which `--with-settings` takes the manifests.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.settings.snapshot import SnapshotSettings, sorted_versions
from orchestrator.core.settings.value import API_SERVER, ETCD, MasterSettings, host_settings
from orchestrator.etcd.versions import format_version, image_version, minor_version, split_version

_REPLACED = "replaced/"


@dataclass(frozen=True, slots=True)
class Versions:
    """The versions of a cluster's API servers and members, the oldest first.

    Attributes:
        etcd: Without a patch number, it is the version of one member, and the others may have been ahead.
        by_node: The versions of each master that was alive. A backup's metadata does not have them.
    """

    kubernetes: tuple[str, ...] = ()
    etcd: tuple[str, ...] = ()
    by_node: Mapping[str, Versions] = field(default_factory=dict)

    @classmethod
    def of_snapshot(cls, snapshot: SnapshotSettings) -> Versions:
        by_node = {name: cls.of_settings([snapshot.of_node(name)]) for name in snapshot.live_masters}
        etcd = snapshot.versions_of(ETCD) or _without_patch(snapshot.etcd_version)
        return cls(snapshot.kubernetes_versions, etcd, by_node)

    @classmethod
    def of_backup(cls, kubernetes: Iterable[str], member_version: str) -> Versions:
        return cls(sorted_versions(kubernetes), _without_patch(member_version))

    @classmethod
    def of_settings(cls, masters: Sequence[MasterSettings]) -> Versions:
        return cls(
            sorted_versions(settings.component(API_SERVER).version for settings in masters),
            sorted_versions(settings.component(ETCD).version for settings in masters),
        )

    @classmethod
    def of_images(cls, images: Sequence[str]) -> Versions:
        """Read the output of `mirrored_images.sh`."""
        return cls(
            sorted_versions(image_version(image) for image in images if ETCD not in image),
            sorted_versions(image_version(image) for image in images if ETCD in image),
        )

    @property
    def serving(self) -> tuple[str, ...]:
        """The versions of the API servers, without those of the masters that are known to have been dead."""
        alive = sorted_versions(version for own in self.by_node.values() for version in own.kubernetes)
        return alive or self.kubernetes


def has_upgrade_begun(recorded: Versions, hosts: Iterable[HostFacts], wal_images: Sequence[str] = ()) -> bool:
    """Return whether there is evidence of a newer version. A difference between the masters is not evidence.

    If in doubt, return False, because following the advice to undo an upgrade loses writes. The WALs still show an
    upgrade if its manifests were reverted, or if the only upgraded master is lost.
    """
    masters = [host_settings(facts) for facts in hosts]
    if any(_is_master_upgraded(recorded, master) for master in masters):
        return True
    installed = Versions.of_settings(masters)
    logged = Versions.of_images(wal_images)
    replaced = Versions.of_images([image for image in wal_images if image.startswith(_REPLACED)])
    # A snapshot that records no version may be as old as any that a pod has left behind.
    if _has_new_version(recorded.kubernetes or replaced.kubernetes[:1], installed.kubernetes, logged.kubernetes):
        return True
    is_still_installed = any(_without_patch(version) == recorded.etcd for version in installed.etcd)
    if is_still_installed:  # only one member is recorded, and the others may have been ahead all along
        has_left_it = any(_without_patch(version) == recorded.etcd for version in replaced.etcd)
        if not has_left_it or len(recorded.kubernetes) > 1:
            return False
    return _has_new_version(recorded.etcd, installed.etcd, logged.etcd)


def has_newer_manifests(recorded: Versions, hosts: Collection[HostFacts]) -> bool:
    """Return whether an upgrade that has begun is still installed."""
    installed = Versions.of_settings([host_settings(facts) for facts in hosts])
    return has_upgrade_begun(recorded, hosts) or _any_newer(installed.etcd, recorded.etcd[-1:])


def _is_master_upgraded(recorded: Versions, master: MasterSettings) -> bool:
    current = Versions.of_settings([master])
    own = (versions for node, versions in recorded.by_node.items() if node in master.own_names)
    then = next(own, Versions())
    return _any_newer(current.kubernetes, then.kubernetes) or _any_newer(current.etcd, then.etcd)


def _has_new_version(recorded: Sequence[str], installed: Sequence[str], logged: Sequence[str]) -> bool:
    unrecorded = [version for version in installed if version not in recorded]
    # A WAL also reaches back before the snapshot, so it may have any version below the newest.
    return _any_newer(unrecorded, recorded[:1]) or _any_newer(logged, recorded[-1:])


def _any_newer(versions: Sequence[str], references: Sequence[str]) -> bool:
    return any(_is_newer(version, reference) for version in versions for reference in references)


def _is_newer(version: str, reference: str) -> bool:
    """Compare only as many numbers as the reference has."""
    first = split_version(version)
    second = split_version(reference)
    if first is None or second is None:
        return False
    count = reference.count(".") + 1
    return first[:count] > second[:count]


def _without_patch(version: str) -> tuple[str, ...]:
    minor = minor_version(version)
    return (format_version(minor),) if minor else ()
