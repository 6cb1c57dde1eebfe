"""Tell whether an upgrade has begun since a snapshot was taken.

If one has, no command suggests an `--at` for that snapshot. The replay would bring back the upgrade's own writes, and
with them the mirror pods from which `--with-settings` takes the manifests.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.settings.snapshot import SnapshotSettings, sorted_versions
from orchestrator.core.settings.value import API_SERVER, ETCD, host_settings
from orchestrator.etcd.versions import format_version, image_version, minor_version, split_version


@dataclass(frozen=True, slots=True)
class Versions:
    """The versions of a cluster's API servers and members, the oldest first. etcd's may lack the patch number."""

    kubernetes: tuple[str, ...] = ()
    etcd: tuple[str, ...] = ()

    @classmethod
    def of_snapshot(cls, snapshot: SnapshotSettings) -> Versions:
        return cls(snapshot.kubernetes_versions, snapshot.versions_of(ETCD) or _without_patch(snapshot.etcd_version))

    @classmethod
    def of_backup(cls, kubernetes: Iterable[str], member_version: str) -> Versions:
        """Drop etcd's patch number: the metadata has that of one member, and the others' may have differed."""
        return cls(sorted_versions(kubernetes), _without_patch(member_version))

    @classmethod
    def of_hosts(cls, hosts: Iterable[HostFacts]) -> Versions:
        installed = [host_settings(facts) for facts in hosts]
        return cls(
            sorted_versions(settings.component(API_SERVER).version for settings in installed),
            sorted_versions(settings.component(ETCD).version for settings in installed),
        )

    @classmethod
    def of_images(cls, images: Sequence[str]) -> Versions:
        """Read the output of `mirrored_images.sh`."""
        return cls(
            sorted_versions(image_version(image) for image in images if not image.startswith(ETCD)),
            sorted_versions(image_version(image) for image in images if image.startswith(ETCD)),
        )


def has_upgrade_begun(recorded: Versions, hosts: Iterable[HostFacts], wal_images: Sequence[str] = ()) -> bool:
    """Compare a snapshot's versions with the installed ones, and with those of the mirror pods in the WALs.

    The WALs still show an upgrade if its manifests are back, or if the only upgraded master is lost.
    """
    installed = Versions.of_hosts(hosts)
    logged = Versions.of_images(wal_images)
    servers = sorted_versions((*recorded.kubernetes, *installed.kubernetes, *logged.kubernetes))
    # The oldest one counts, because a snapshot with several was itself taken during the upgrade. A snapshot that
    # records none may be as old as any that is seen.
    oldest_server = (recorded.kubernetes or servers)[:1]
    if _any_newer(servers, oldest_server):
        return True
    return _any_newer((*installed.etcd, *logged.etcd), recorded.etcd[-1:])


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
