"""Choose the files that `put-back` writes on one master.

An archive is older than the master's files, and a master that works needs none of it. So a file returns only if it is
missing, or if the diagnosis names it. Some files never return, because they would break what still works.
"""

import posixpath
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from hashlib import sha256

from orchestrator.core.backups.host_changes import FileState, HostPaths, compare_with_host
from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.frozen import Frozen

_PAIR_SUFFIX = re.compile(r"(-key\.pem|\.(crt|cert|key|pub|pem))$")
_AUTHORITY = re.compile(r"[/-]ca$")
_SHORT_OUTAGE_S = 300
_LONG_OUTAGE_S = 86400


class Reason(StrEnum):
    """Why a file is written, or kept."""

    MISSING = "missing"
    FAULT = "fault"
    PAIR = "pair"
    OVERRIDE = "override"
    NOT_THE_FAULT = "not-the-fault"
    UNNEEDED_MANIFEST = "unneeded-manifest"
    PEER_DIFFERS = "peer-differs"
    EXPIRED = "expired"
    OTHER_DATA = "other-data"
    SECOND_MANIFEST = "second-manifest"

    @property
    def writes(self) -> bool:
        return self in (Reason.MISSING, Reason.FAULT, Reason.PAIR, Reason.OVERRIDE)

    @property
    def can_override(self) -> bool:
        return self in (Reason.NOT_THE_FAULT, Reason.UNNEEDED_MANIFEST)


class NewerSide(StrEnum):
    MASTER = "master"
    ARCHIVE = "archive"


class FileChoice(Frozen):
    """What `put-back` does with a path that is missing or different.

    Attributes:
        is_written: Whether the archive's version is written.
        newer: Whose version was modified later; null if the master has none, or the times are equal.
        detail: The peer that has another file, or the directory that has etcd's current data.
    """

    is_written: bool
    reason: Reason
    newer: NewerSide | None = None
    detail: str = ""


@dataclass(frozen=True, slots=True)
class ArchivedFiles:
    """One master's files in an archive.

    Attributes:
        pods: The valid manifests in kubelet's directory, by path.
        certificates: The certificates, and the kubeconfigs that have one.
        expired: The certificates and kubeconfigs that have expired.
        shared: The files that all masters must have in common, besides the CAs.
    """

    files: tuple[HostFile, ...]
    pods: Mapping[str, StaticPod] = field(default_factory=dict)
    expired: frozenset[str] = frozenset()
    shared: frozenset[str] = frozenset()
    certificates: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Damage:
    """What the diagnosis says of one master.

    Attributes:
        paths: The files that it names as the fault.
        lacks_manifest: Whether a component has no valid manifest.
        needs_pods: Whether something is broken that a missing manifest could explain.
        current_data: The member directory that was written last, if the master's settings no longer show it.
    """

    paths: frozenset[str] = frozenset()
    lacks_manifest: bool = False
    needs_pods: bool = False
    current_data: str = ""


@dataclass(frozen=True)
class FileChooser:
    """``peers`` has, for each other master, the sha256 of its files that are not at fault."""

    archived: ArchivedFiles
    found: HostPaths
    facts: HostFacts
    manifests: str
    damage: Damage
    peers: Mapping[str, Mapping[str, str]]

    def choose(self, *, reverts_all: bool = False) -> dict[str, FileChoice]:
        """Return the choice for each path that is missing or different."""
        states = compare_with_host(self.archived.files, self.found)
        files = [file for file in self.archived.files if states[file.path] is not FileState.SAME]
        reasons = {file.path: self._reason(file, reverts_all=reverts_all) for file in files}
        # A renewal makes a new key, so a certificate and its key are written or kept together.
        written_pairs = {_pair_name(path) for path, reason in reasons.items() if reason.writes}
        vetoes = {}
        for file in self.archived.files:
            if veto := self._veto(file, states[file.path]):
                vetoes[_pair_name(file.path)] = veto
        choices = {}
        for file in files:
            reason = reasons[file.path]
            detail = ""
            if not reason.writes and _pair_name(file.path) in written_pairs:
                reason = Reason.PAIR
            if reason.writes and _pair_name(file.path) in vetoes:
                reason, detail = vetoes[_pair_name(file.path)]
            newer = self._newer_side(file)
            choices[file.path] = FileChoice(is_written=reason.writes, reason=reason, newer=newer, detail=detail)
        return choices

    @cached_property
    def faulty_paths(self) -> set[str]:
        """The paths whose return would repair the fault. A lost manifest has the name that the archive gives it."""
        paths = set(self.damage.paths) | self._issued_by_other_ca()
        if self.damage.lacks_manifest:
            present = {None, *(pod.component for pod in self.facts.pods)}
            if self.facts.member.config is None:
                present.discard(ControlPlaneComponent.ETCD)
            paths |= {path for path, pod in self.archived.pods.items() if pod.component not in present}
        return paths

    def _issued_by_other_ca(self) -> set[str]:
        """Return the certificates that were written since a CA was replaced, together with its key.

        After a loss of `pki`, kubeadm creates new CAs, and certificates that are useless beside the cluster's.
        """
        states = compare_with_host(self.archived.files, self.found)
        different = [path for path, state in states.items() if state is FileState.DIFFERENT]
        written_s = {path: self.found.existing[path].modified_s for path in different}
        replaced_s = [
            written_s[path]
            for path in self.damage.paths & written_s.keys()
            if _AUTHORITY.search(_pair_name(path)) and f"{_pair_name(path)}.key" in written_s
        ]
        if not replaced_s:
            return set()
        return {path for path in self.archived.certificates & written_s.keys() if written_s[path] >= min(replaced_s)}

    def _reason(self, file: HostFile, *, reverts_all: bool) -> Reason:
        is_missing = file.path not in self.found.existing
        is_manifest = posixpath.dirname(file.path) == self.manifests.rstrip("/")
        if is_missing and (self.damage.needs_pods or not is_manifest):
            return Reason.MISSING
        if file.path in self.faulty_paths:
            return Reason.FAULT
        if reverts_all:
            return Reason.OVERRIDE
        return Reason.UNNEEDED_MANIFEST if is_missing else Reason.NOT_THE_FAULT

    def _veto(self, file: HostFile, state: FileState) -> tuple[Reason, str] | None:
        """Return why the file must not be written, even with the override."""
        if peer := self._peer_with_other(file):
            return Reason.PEER_DIFFERS, peer
        if state is FileState.DIFFERENT and file.path in self.archived.expired and self._may_be_valid(file.path):
            return Reason.EXPIRED, ""
        pod = self.archived.pods.get(file.path)
        if pod is None or pod.component is None:
            return None
        if pod.component is ControlPlaneComponent.ETCD and (data := self._other_data(pod)):
            return Reason.OTHER_DATA, data
        for other in self.facts.pods:
            is_beside = posixpath.dirname(other.path) == posixpath.dirname(file.path) and other.path != file.path
            if is_beside and other.component is pod.component and state is FileState.MISSING:
                return Reason.SECOND_MANIFEST, other.path
        return None

    def _peer_with_other(self, file: HostFile) -> str | None:
        is_shared = file.path in self.archived.shared or _AUTHORITY.search(_pair_name(file.path))
        if not is_shared or file.kind is not FileKind.FILE:
            return None
        digest = sha256(file.content).hexdigest()
        return next((peer for peer, hashes in self.peers.items() if hashes.get(file.path, digest) != digest), None)

    def _may_be_valid(self, path: str) -> bool:
        """Count a certificate as valid unless it is known not to be, because the facts do not cover all of them."""
        known = (*self.facts.member.trust.certificates, *self.facts.needs.certificates)
        states = {each.state for each in known if each.path == path}
        if states:
            return states.isdisjoint(("expired", "unread"))
        return path not in self.damage.paths

    def _other_data(self, pod: StaticPod) -> str | None:
        """Return the directory with the member's data, if the archived manifest names another."""
        etcd = self.facts.member.config
        current = self.facts.volume.open_member or self.damage.current_data
        if etcd and not current and self.facts.volume.members_on_disk:
            current = etcd.member_path
        if not current or _is_in(current, pod.data):
            return None
        is_unchanged = any(live.component is pod.component and live.data == pod.data for live in self.facts.pods)
        return None if is_unchanged else current

    def _newer_side(self, file: HostFile) -> NewerSide | None:
        existing = self.found.existing.get(file.path)
        if existing is None or existing.modified_s in (0, file.modified_s):
            return None
        return NewerSide.MASTER if existing.modified_s > file.modified_s else NewerSide.ARCHIVE


def choose_current_data(written_s: Mapping[str, int], archived_data: str, usual: Collection[str]) -> str:
    """Return the member directory that etcd has used last, given when each database on the master was written.

    A copy is newer than its original if the operator has made it during the outage. So the archived directory gets a
    period of grace, and a longer one if the other masters use it too.
    """
    newest = max(written_s, key=written_s.__getitem__, default="")
    archived = [path for path in written_s if _is_in(path, archived_data)]
    if not archived:
        return newest
    own = max(archived, key=written_s.__getitem__)
    grace_s = _LONG_OUTAGE_S if set(usual) == {archived_data} else _SHORT_OUTAGE_S
    return own if written_s[newest] - written_s[own] <= grace_s else newest


def _is_in(member_path: str, data: str) -> bool:
    return member_path.startswith(f"{posixpath.normpath(data)}/")


def _pair_name(path: str) -> str:
    """Return the stem that a certificate shares with its key: `ca.crt` and `ca.key`, `ca.pem` and `ca-key.pem`."""
    return _PAIR_SUFFIX.sub("", path)


def in_writing_order(choices: Mapping[str, FileChoice], manifests: str) -> tuple[str, ...]:
    """Put each directory before its content, and the manifests last, because kubelet starts their pods at once."""
    written = sorted(path for path, choice in choices.items() if choice.is_written)
    return tuple(sorted(written, key=lambda path: posixpath.dirname(path) == manifests.rstrip("/")))
