"""An operator's own copy of one master's `pki`, or of its /etc/kubernetes."""

import posixpath
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_files import ARCHIVE_METADATA_FILE, HostFile
from orchestrator.core.hosts.join.kubeadm import SHARED_FILES

KUBERNETES = "/etc/kubernetes"
PKI = f"{KUBERNETES}/pki"
_DATE = re.compile(r"(?<!\d)(20\d\d)[-_./]?([01]\d)[-_./]?([0-3]\d)(?:[-_./ T]?([01]\d|2[0-3])[-_.:]?([0-5]\d))?")


@dataclass(frozen=True, slots=True)
class PkiCopy:
    """``tree`` has the files at their paths on a master, all below /etc/kubernetes."""

    address: str
    tree: FileTree

    @property
    def ca(self) -> bytes:
        return self.tree.content(f"{PKI}/ca.crt") or b""

    @property
    def ca_key(self) -> bytes:
        return self.tree.content(f"{PKI}/ca.key") or b""

    @property
    def lacking(self) -> list[str]:
        return [name for name in SHARED_FILES if not self.tree.content(f"{PKI}/{name}")]


def time_apart(copy: str, snapshot: str) -> timedelta:
    """Compare the dates in two paths. Without dates that start with the year, only equal numbers are close."""
    try:
        dates = ["{}-{}-{}T{:0>2}:{:0>2}".format(*_DATE.findall(path)[-1]) for path in (copy, snapshot)]
        return abs(datetime.fromisoformat(dates[0]) - datetime.fromisoformat(dates[1]))
    except IndexError, ValueError:
        stamps = re.findall(r"\d\d[-_.\d]{2,}\d\d", snapshot)
        return timedelta() if any(stamp in copy for stamp in stamps) else timedelta.max


def recognize_copy(address: str, files: Iterable[HostFile]) -> PkiCopy | None:
    """Find `pki` by its content, because a tar may start at any directory. Return None if it is not there."""
    by_path = {file.path: file for file in files if file.path.isprintable()}
    places = [path.removesuffix("/ca.crt") for path in by_path if path.endswith("/ca.crt")]
    if not places or f"/{ARCHIVE_METADATA_FILE}" in by_path:
        return None
    # `pki/etcd` and `pki.old` have a ca.crt too.
    pki = min(places, key=lambda place: (f"{place}/sa.key" not in by_path, len(place), place))
    parent = posixpath.dirname(pki).rstrip("/")
    placed = []
    for path, file in sorted(by_path.items()):
        if path.startswith(f"{pki}/"):
            placed.append(replace(file, path=PKI + path.removeprefix(pki)))
        elif path.startswith(f"{parent}/") and not path.startswith(f"{parent}/pki/"):
            placed.append(replace(file, path=KUBERNETES + path.removeprefix(parent)))
    return PkiCopy(address, FileTree(placed))
