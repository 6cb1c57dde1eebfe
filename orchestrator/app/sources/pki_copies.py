"""Find the operator's own copies of `pki` near a snapshot that has no secrets archive."""

import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.core.backups.locations import LocalLocation, parse_location
from orchestrator.core.backups.pki_copy import PKI, PkiCopy, time_apart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.text import printable, shell_line
from orchestrator.errors import NextStep, RefusedError, suggest_command, suggest_external

_NEW_PKI = (
    "cd $(mktemp -d) && "
    "kubeadm init phase certs all --cert-dir $PWD/pki --kubernetes-version $(kubeadm version -o short) >&2 && "
    "tar -cf - pki"
)
"""This needs no root, and neither installs nor starts anything."""
_LEVELS = 3
"""How many directories the search covers upwards, starting with the snapshot's, and downwards from each."""
_MAX_ENTRIES = 5000
_MAX_DISTANT_BYTES = 64 << 20


class NoCertificatesError(RefusedError):
    """The CAs were not found. ``new_pki`` creates new ones, but is never the next step: a copy may exist elsewhere."""

    new_pki: NextStep | None = None

    def __init__(self, problem: str, next_step: NextStep | None = None, *, last_resort: str = "") -> None:
        super().__init__(f"{problem}\n  {last_resort}" if last_resort else problem, next_step)
        self.problem = problem
        self.last_resort = last_resort


def find_copies(snapshot: str) -> Iterator[PkiCopy]:
    """Yield the copies of any cluster, the closest first. Raises NoCertificatesError for a remote snapshot."""
    if not isinstance(parse_location(snapshot), LocalLocation):
        raise NoCertificatesError(
            f"{snapshot} has no secrets archive: download it, and your own copy of {PKI} if you have one, "
            "into one directory, and specify that"
        )
    path = Path(snapshot).parent.resolve() / Path(snapshot).name
    searched = path
    for root in path.parents[:_LEVELS]:
        ranked = []
        for entry in islice(_entries(root, searched), _MAX_ENTRIES):
            with suppress(OSError):
                status = entry.stat()
                if entry.parent == path.parent or status.st_size <= _MAX_DISTANT_BYTES:
                    # Copying changes a file's time, so the name counts first. /etc/kubernetes precedes its own pki.
                    apart = time_apart(str(entry.relative_to(root)), str(path.relative_to(root)))
                    ranked.append((apart, len(entry.parts), abs(status.st_mtime - path.stat().st_mtime), entry))
        yield from filter(None, (read_copy(entry) for *_, entry in sorted(ranked)))
        searched = root


def _entries(root: Path, searched: Path) -> Iterator[Path]:
    """List breadth first. Do not descend from /, which has /proc and the mounts, nor into links or hidden folders."""
    folders = [root]
    for folder in folders:
        may_descend = root.name and len(folder.relative_to(root).parts) + 1 < _LEVELS
        with suppress(OSError):
            for entry in sorted(folder.iterdir()):
                yield entry
                is_skipped = entry == searched or entry.name.startswith(".") or entry.is_symlink()
                if may_descend and not is_skipped:
                    folders.append(entry)


def no_copy_error(snapshot: str, rejected: Sequence[PkiCopy], inventory: Inventory) -> NoCertificatesError:
    problem = f"{snapshot} has no secrets archive, and no readable copy of {PKI} is in or near its directory"
    if rejected:
        lacking = ", ".join(rejected[0].lacking) or "the certificate and key of the snapshot's CA"
        problem = f"{rejected[0].address} is a copy of pki, but lacks {lacking}"
    error = NoCertificatesError(
        f"{printable(problem)}: put one master's whole pki next to the snapshot, as a directory or an unencrypted tar",
        suggest_command("check", snapshot=snapshot),
        last_resort="if ca.key is lost for good, create new CAs as `check` shows, and repeat this command: that saves "
        "every object that is not encrypted at rest, but all workers, kubeconfigs and tokens need new credentials",
    )
    error.new_pki = _suggest_new_pki(Path(snapshot).with_name("new-pki.tar"), inventory)
    return error


def _suggest_new_pki(target: Path, inventory: Inventory) -> NextStep:
    login = SshRoute.to(inventory.masters[0], inventory).argv()
    return suggest_external(f"(umask 077 && set -C && {shell_line((*login, _NEW_PKI))} >{shlex.quote(str(target))})")
