"""Locate the hosts' files, and format paths for the user."""

import re
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

TEMPORARY_PREFIX = "orchestrator-demo-hosts-"  # `make demo-clean` in demo.mk looks for it too
_PLAIN_PATH = re.compile(r"[A-Za-z0-9_./-]+")


def hosts_directory(directory: Path) -> Path:
    """Return the directory that holds one directory per host."""
    return (directory / "hosts").resolve()


def create_hosts_directory(directory: Path, *, isolated: bool) -> None:
    """Create ``directory/hosts``, as a symlink to a private temporary directory if the hosts cannot use that path.

    Without namespaces, this path is part of every path on a host, and the inventory allows no blanks or quotes there.
    A plan also refuses hosts whose state directory is in memory, as /tmp is on many systems.
    """
    hosts = directory / "hosts"
    if (isolated or is_plain(hosts)) and _is_on_disk(directory):
        hosts.mkdir()
        return
    parent = Path(tempfile.gettempdir())
    if not (is_plain(parent) and _is_on_disk(parent)):
        parent = Path("/var/tmp")
    hosts.symlink_to(tempfile.mkdtemp(prefix=TEMPORARY_PREFIX, dir=parent))


def _is_on_disk(directory: Path) -> bool:
    filesystem = subprocess.check_output(["stat", "-f", "-c", "%T", directory], text=True)
    return filesystem.strip() not in ("tmpfs", "ramfs")


def is_plain(path: Path) -> bool:
    """Return whether the path needs no quoting, in a shell or in a unit file."""
    return _PLAIN_PATH.fullmatch(str(path.resolve())) is not None


def remove_hosts_directory(directory: Path) -> None:
    """Remove ``directory/hosts``. A symlink's target is removed only if a demo created it."""
    hosts = directory / "hosts"
    if hosts.is_symlink():
        target = hosts.readlink()
        if target.name.startswith(TEMPORARY_PREFIX) and target.exists():
            shutil.rmtree(target)
        hosts.unlink()
    elif hosts.exists():
        shutil.rmtree(hosts)


def display_path(path: Path) -> str:
    """Return the path, relative to the working directory if it is inside."""
    return str(path.relative_to(Path.cwd())) if path.is_relative_to(Path.cwd()) else str(path)


def quoted(path: Path) -> str:
    """Return the path as the user would type it in a shell."""
    return shlex.quote(display_path(path))
