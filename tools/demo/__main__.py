"""Sets up the demo, plays the story, and cleans up: see ``python -m tools.demo --help``.

The story runs in a child process. This process outlives it, stops whatever is left, and removes the hosts' files.
"""

from __future__ import annotations

import argparse
import fcntl
import functools
import os
import platform
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.demo import cluster, hosts
from tools.demo.host import init
from tools.demo.paths import hosts_directory, quoted, remove_hosts_directory

PROJECT = Path(__file__).parents[2]
DEFAULT_FOLDER = PROJECT / ".demo"
README = """\
Created by `make demo` of the orchestrator project. You can delete this directory when no demo runs.

inventory.yml  the demo cluster, as its operator declares it
snapshot.db    the backup that the demo restores
runbook.md     the commands that --by-hand types
laptop/        the operator's laptop: keys, certificates, the orchestrator's journal and reports
hosts/         one directory per host, with its data and logs; removed at the end, unless the demo
               failed or had --keep. If it is a symlink to a temporary directory, delete that too.
venv/, cache/  Python packages
"""
NEXT = """
Try next:
  make demo DEMO=--keep     run it again, then open a shell while the cluster is still up
  less {inventory}  the cluster's inventory
  less docs/restore.md      how to restore a real cluster
  {clean}
"""
INTERRUPTED = {128 + signal.SIGINT, -signal.SIGINT, 128 + signal.SIGTERM, 128 + signal.SIGHUP}
"""The exit statuses of a story that was stopped, and did not fail."""


class NotPossibleError(Exception):
    """The demo cannot run here now; nothing was started."""


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tools.demo",
        description="Start a small Kublr cluster on this machine, break its etcd, and restore it.",
    )
    parser.add_argument("--folder", type=Path, default=DEFAULT_FOLDER, help="directory for all files (default: .demo)")
    parser.add_argument(
        "--no-namespaces", action="store_true", help="use loopback addresses and folders even if namespaces work"
    )
    parser.add_argument("--keys", type=int, default=5000, help="keys to write (default: %(default)s)")
    parser.add_argument("--by-hand", action="store_true", help="restore by typing the commands of a runbook")
    parser.add_argument("--yourself", action="store_true", help="open a shell after the disaster: you restore")
    parser.add_argument("--newcomer", action="store_true", help="restore as a newcomer types it")
    parser.add_argument(
        "--keep", action="store_true", help="open a shell before the cluster stops, and keep the hosts' files"
    )
    return parser.parse_args()


@contextmanager
def _claimed(folder: Path) -> Iterator[None]:
    """Claim the folder for this demo alone until the end. Raises NotPossibleError."""
    readme = folder / "README"
    if folder.is_dir() and not readme.exists() and any(path.name not in ("venv", "cache") for path in folder.iterdir()):
        raise NotPossibleError(f"{folder} contains files that are not a demo's: use another --folder")
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    with readme.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise NotPossibleError(f"another demo runs in {folder}: end it, or use another --folder") from None
        readme.write_text(README)
        yield


def _require_linux() -> None:
    if platform.system() != "Linux":
        raise NotPossibleError(f"the demo needs Linux, and this is {platform.system()}")


def _refuse_taken_ports() -> None:
    """Raise NotPossibleError if the hosts' loopback addresses are in use."""
    for host in cluster.hosts(hosts.Folders.subnet):
        for port in cluster.ports(hosts.Folders, host):
            with socket.socket() as trial:
                trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    trial.bind((host.address, port))
                except OSError as error:
                    raise NotPossibleError(
                        f"{host.name} needs {host.address}:{port}: {error.strerror}; "
                        f"find the process with: ss -ltnp 'sport = :{port}'"
                    ) from error


def _story_argv(arguments: argparse.Namespace, folder: Path) -> list[str]:
    """Return the command that plays the story, in namespaces if they work."""
    why_not = "--no-namespaces" if arguments.no_namespaces else hosts.why_no_namespaces(folder)
    if why_not:
        _refuse_taken_ports()
        if not arguments.no_namespaces:
            print(f"Namespaces are not available to this user ({why_not}), so the hosts are folders.")
            print("If an administrator allows them, the demo is closer to real hosts:")
            print("  sysctl kernel.unprivileged_userns_clone=1   (older Debian)")
            print("  sysctl kernel.apparmor_restrict_unprivileged_userns=0   (Ubuntu)\n")
    story = [sys.executable, "-m", "tools.demo.story", str(folder), str(arguments.keys)]
    story += ["--no-namespaces"] if why_not else []
    story += ["--by-hand"] if arguments.by_hand else []
    story += ["--yourself"] if arguments.yourself else []
    story += ["--newcomer"] if arguments.newcomer else []
    story += ["--keep"] if arguments.keep else []
    return story if why_not else [*hosts.LAPTOP_NAMESPACES, *story]


def _play(argv: list[str]) -> int:
    """Run the story to its end; nothing that it started survives this call."""
    init.adopt_orphans()
    story = subprocess.Popen(
        argv,
        cwd=PROJECT,
        preexec_fn=functools.partial(init.die_with_parent, signal.SIGKILL),
    )
    # The terminal sends Ctrl-C to the story too, which ends the run in its own way.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        return story.wait()
    except SystemExit as stop:
        return int(stop.code or 0)
    finally:
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
        init.end_descendants()


def _finish(folder: Path, status: int, *, keep: bool, took_s: float) -> None:
    """Remove the hosts' files unless the reader wants or needs them, and report what is left."""
    if status != 0 and status not in INTERRUPTED:
        print(f"next: less {quoted(folder / 'hosts')}/*/var/log/*", file=sys.stderr)
        return
    if keep:
        size_mb = sum(path.lstat().st_blocks * 512 for path in hosts_directory(folder).rglob("*")) // 1_000_000
        left = f"No process is left. The hosts' files are in {quoted(folder / 'hosts')} ({size_mb} MB)."
    else:
        remove_hosts_directory(folder)
        left = "No process is left, and the hosts' files are removed."
    if status != 0:
        print(f"\nInterrupted. {left}", file=sys.stderr)
        return
    print(f"\nDone in {took_s:.0f} s. {left}")
    print(NEXT.format(inventory=quoted(folder / "inventory.yml"), clean=_clean_hint(folder)))


def _clean_hint(folder: Path) -> str:
    if folder == DEFAULT_FOLDER.resolve():
        return f"make demo-clean           remove {quoted(folder)}"
    return f"less {quoted(folder / 'README')}  what is left, and how to remove it"


def main() -> int:
    arguments, began_s = _arguments(), time.monotonic()
    folder = arguments.folder.resolve()
    os.environ.setdefault("PYTHONPYCACHEPREFIX", str(folder / "cache/python"))
    try:
        _require_linux()
        with _claimed(folder):
            status = _play(_story_argv(arguments, folder))
            _finish(folder, status, keep=arguments.keep, took_s=time.monotonic() - began_s)
            return status
    except NotPossibleError as error:
        print(f"error: {error}", file=sys.stderr)
        return 64


if __name__ == "__main__":
    sys.exit(main())
