"""Find the operator's own copies of `pki` next to a snapshot that has no secrets archive."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.core.backups.locations import LocalLocation, parse_location
from orchestrator.core.backups.pki_copy import PKI, PkiCopy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.text import printable, shell_line
from orchestrator.errors import NextStep, RefusedError, suggest_external

_NEW_PKI = (
    "cd $(mktemp -d) && "
    "kubeadm init phase certs all --cert-dir $PWD/pki --kubernetes-version $(kubeadm version -o short) >&2 && "
    "tar -cf - pki"
)
"""This needs no root, and neither installs nor starts anything."""


class NoCertificatesError(RefusedError):
    """The backup lacks the cluster's CAs. The next step, if there is one, creates new ones."""


def find_copies(snapshot: str, inventory: Inventory) -> Iterator[PkiCopy]:
    """Yield the complete copies, the closest to the snapshot first. Raises NoCertificatesError if there is none."""
    if not isinstance(parse_location(snapshot), LocalLocation):
        raise NoCertificatesError(
            f"{snapshot} has no secrets archive: download it, and your own copy of {PKI} if you have one, "
            "into one directory, and specify that"
        )
    path = Path(snapshot)
    problems = []
    is_found = False
    for copy in filter(None, map(read_copy, _neighbours(path))):
        if copy.lacking:
            problems.append(printable(f"{copy.address} is a copy of pki, but lacks {', '.join(copy.lacking)}"))
        else:
            is_found = True
            yield copy
    if not is_found:
        problems.append(f"{path.parent} has no secrets archive for this snapshot, and no readable copy of {PKI}")
        raise NoCertificatesError(
            f"{problems[0]}: put one master's whole pki next to the snapshot, as a directory or an unencrypted tar\n"
            "  if ca.key is lost for good, create new CAs, and repeat this command: that saves every object that is "
            "not encrypted at rest, but all workers, kubeconfigs and tokens need new credentials",
            _suggest_new_pki(path.with_name("new-pki.tar"), inventory),
        )


def _neighbours(snapshot: Path) -> list[Path]:
    """Order by the date in the name first, because copying changes a file's time."""

    def distance(path: Path) -> tuple[int, float, str]:
        dates = [re.sub(r"\D", "", each.name) for each in (path, snapshot)]
        apart_s = abs(path.lstat().st_mtime - snapshot.stat().st_mtime)
        return -len(os.path.commonprefix(dates)), apart_s, path.name  # noqa: RUF071 - these are not paths

    try:
        return sorted(snapshot.parent.iterdir(), key=distance)
    except OSError:
        return []


def _suggest_new_pki(target: Path, inventory: Inventory) -> NextStep:
    login = SshRoute.to(inventory.masters[0], inventory).argv()
    return suggest_external(f"(umask 077 && set -C && {shell_line((*login, _NEW_PKI))} >{shlex.quote(str(target))})")
