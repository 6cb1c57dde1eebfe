"""What plans and reports store about settings. `core.settings` has the settings themselves."""

from enum import StrEnum

from pydantic import Field

from orchestrator.core.model.frozen_text import NO_FLAGS_COMPARED
from orchestrator.frozen import Frozen


class Aspect(StrEnum):
    """A part of a component's settings."""

    VERSION = "version"
    IMAGE = "image"
    FLAG = "flag"
    FILE = "file"  # the content of the file that a flag refers to


class Difference(Frozen):
    """One way in which two sets of settings differ. Secrets are hidden.

    Attributes:
        flag: The flag's name without dashes; empty for a version or an image.
        first: The version, image, value or path on the first side, or None if the flag or file is missing there.
        second: The same on the second side.
    """

    component: str
    aspect: Aspect
    flag: str = ""
    first: str | None
    second: str | None

    @property
    def is_of_control_plane_version(self) -> bool:
        return self.aspect in (Aspect.VERSION, Aspect.IMAGE) and self.component != "kubelet"


class Origin(StrEnum):
    """Where the manifest from the time of a snapshot comes from."""

    ARCHIVE = "archive"  # the secrets archive beside the snapshot
    KUBEADM = "kubeadm"  # the copy that `kubeadm upgrade` has left on the host
    MIRROR_POD = "mirror-pod"  # derived from the snapshot


class ManifestChange(Frozen):
    """A manifest that a restore reverts. The plan omits its text, which may contain secrets.

    Attributes:
        file: Its name in kubelet's directory.
        source: The address of the archive, or the path of kubeadm's copy.
        has_predecessor: Whether it replaces a manifest that kubelet could run. An undo restores only such a manifest.
        edits: Every difference from the manifest that it replaces, in words. Secrets are hidden.
    """

    host: str
    file: str = Field(pattern=r"^[^/.][^/]*$")
    origin: Origin
    source: str = ""
    sha256: str
    size_bytes: int
    has_predecessor: bool = True
    edits: tuple[str, ...] = ()


class PlannedSettings(Frozen):
    """How the hosts' settings relate to those in a restore's snapshot.

    Attributes:
        snapshot_versions: The versions of Kubernetes in the snapshot; empty if they are unknown.
        serving_versions: The versions of Kubernetes that will serve the restored data; empty if they are unknown.
        differences: By host. The first side is the snapshot, and the second is the host before the restore.
        uncompared: What could not be compared, in words for the operator.
        are_restored: Whether the restore has `--with-settings`.
        manifests: The manifests that `--with-settings` reverts.
        manual_change: What the operator must do about the differences that `--with-settings` cannot undo.
        has_manifests: Whether `--with-settings` can be used on this cluster.
        manifests_sha256: One hash over each host's manifests. If it changes, a saved plan is stale.
    """

    snapshot_versions: tuple[str, ...] = ()
    serving_versions: tuple[str, ...] = ()
    differences: dict[str, tuple[Difference, ...]] = Field(default_factory=dict)
    uncompared: str = ""
    are_restored: bool = False
    manifests: tuple[ManifestChange, ...] = ()
    manual_change: str = ""
    has_manifests: bool = False
    manifests_sha256: dict[str, str] = Field(default_factory=dict)

    @property
    def are_compared(self) -> bool:
        return not self.uncompared.startswith(NO_FLAGS_COMPARED)

    @property
    def versions_differ(self) -> bool:
        """Whether a component of the control plane has another version or image than it has in the snapshot."""
        return bool(self._components_with_other_version())

    @property
    def offers_restore(self) -> bool:
        components = self._components_with_other_version()
        if self.manual_change:  # on a cluster that supports the option, such a change concerns etcd
            components.discard("etcd")
        return bool(components) and self.has_manifests and not self.are_restored

    def _components_with_other_version(self) -> set[str]:
        differences = (difference for found in self.differences.values() for difference in found)
        return {difference.component for difference in differences if difference.is_of_control_plane_version}
