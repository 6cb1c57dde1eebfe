"""Set up the demo, run its scenario, and clean up: see ``python -m tools.demo --help``.

The scenario runs in a child process. This process outlives the child, kills any remaining processes, and removes the
hosts' files.
"""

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

from harness import programs
from harness.programs.packages import SYSTEM_PROGRAMS
from tools.demo import cluster, hosts
from tools.demo.host import init
from tools.demo.narration import say, wrapped
from tools.demo.paths import hosts_directory, quoted, remove_hosts_directory

PROJECT = Path(__file__).parents[2]
DEFAULT_FOLDER = PROJECT / ".demo"
README = """\
Created by `make demo` of the orchestrator project. You can delete this
directory when no demo runs.

inventory.yml  the demo cluster, as its operator declares it
snapshot.db    the backup that the demo restores
runbook.md     the commands that --by-hand types
laptop/        the operator's laptop: keys, certificates, journals and reports
hosts/         one directory per host, with its data and logs; removed at the
               end, unless the demo failed or had --keep. If it is a symlink to
               a temporary directory, delete that too.
venv/, cache/  Python packages
"""
NEXT = """
Try next:
  make demo DEMO=--yourself  # the same disaster, and you restore
  make demo DEMO=--healthy   # a working cluster, for docs/quick-start.md
  {clean}
"""
INTERRUPTED = {128 + signal.SIGINT, -signal.SIGINT, 128 + signal.SIGTERM, 128 + signal.SIGHUP}
"""Exit statuses which mean that the scenario was interrupted rather than failed."""


class NotPossibleError(Exception):
    """The demo cannot run on this machine at the moment. Nothing was started."""


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tools.demo",
        description="Start a small Kublr cluster on this machine, break its etcd, restore it, and roll it forward.",
    )
    parser.add_argument("--folder", type=Path, default=DEFAULT_FOLDER, help="directory for all files (default: .demo)")
    parser.add_argument(
        "--no-namespaces", action="store_true", help="use loopback addresses and directories even if namespaces work"
    )
    parser.add_argument("--keys", type=int, default=5000, help="keys to write (default: %(default)s)")
    parser.add_argument("--by-hand", action="store_true", help="restore by typing the commands of a runbook")
    parser.add_argument("--healthy", action="store_true", help="open a shell on the working cluster, with no disaster")
    parser.add_argument("--yourself", action="store_true", help="open a shell after the disaster: you restore")
    parser.add_argument("--newcomer", action="store_true", help="restore as a newcomer types it")
    parser.add_argument(
        "--keep", action="store_true", help="open a shell before the cluster stops, and keep the hosts' files"
    )
    return parser.parse_args()


@contextmanager
def _lock_directory(directory: Path) -> Iterator[None]:
    """Lock the directory against other demos for the duration of the block. Raises NotPossibleError."""
    readme = directory / "README"
    if (
        directory.is_dir()
        and not readme.exists()
        and any(path.name not in ("venv", "cache") for path in directory.iterdir())
    ):
        raise NotPossibleError(f"{directory} contains files that are not a demo's: use another --folder")
    directory.mkdir(parents=True, exist_ok=True, mode=0o700)
    with readme.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise NotPossibleError(f"another demo runs in {directory}: end it, or use another --folder") from None
        readme.write_text(README)
        yield


def _require_linux() -> None:
    if platform.system() != "Linux":
        raise NotPossibleError(f"the demo needs Linux, and this is {platform.system()}")


def _refuse_taken_ports() -> None:
    """Raise NotPossibleError if the hosts' loopback addresses are in use."""
    for host in cluster.hosts(hosts.DirectorySite.subnet):
        for port in cluster.ports(hosts.DirectorySite, host):
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind((host.address, port))
                except OSError as error:
                    raise NotPossibleError(
                        f"{host.name} needs {host.address}:{port}: {error.strerror}; "
                        "`ss -ltnp` shows which process has it"
                    ) from error


def _scenario_argv(arguments: argparse.Namespace, directory: Path) -> list[str]:
    """Return the command that runs the scenario, in namespaces if they are available."""
    reason = "--no-namespaces" if arguments.no_namespaces else hosts.why_no_namespaces(directory)
    if reason:
        _refuse_taken_ports()
        if not arguments.no_namespaces:
            say(f"Namespaces are not available to this user ({reason}), so the hosts are directories.")
            print("If an administrator allows them, the demo is closer to real hosts:")
            print("  sysctl kernel.unprivileged_userns_clone=1  # older Debian")
            print("  sysctl kernel.apparmor_restrict_unprivileged_userns=0  # Ubuntu\n")
    scenario = [sys.executable, "-m", "tools.demo.story", str(directory), str(arguments.keys)]
    scenario += ["--no-namespaces"] if reason else []
    scenario += ["--by-hand"] if arguments.by_hand else []
    scenario += ["--healthy"] if arguments.healthy else []
    scenario += ["--yourself"] if arguments.yourself else []
    scenario += ["--newcomer"] if arguments.newcomer else []
    scenario += ["--keep"] if arguments.keep else []
    return scenario if reason else [*hosts.LAPTOP_NAMESPACES, *scenario]


def _run_scenario(argv: list[str]) -> int:
    """Run the scenario until it exits, then kill every process that it left behind."""
    init.adopt_orphans()
    scenario = subprocess.Popen(
        argv,
        cwd=PROJECT,
        preexec_fn=functools.partial(init.die_with_parent, signal.SIGKILL),
    )
    # The terminal also sends Ctrl-C to the scenario, which handles the interruption itself.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        return scenario.wait()
    except SystemExit as stop:
        return int(stop.code or 0)
    finally:
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
        init.kill_descendants()


def _finish(directory: Path, status: int, *, keep: bool, took_s: float) -> None:
    """Remove the hosts' files, unless the demo failed or ``keep`` is set, and report what remains."""
    if status != 0 and status not in INTERRUPTED:
        print(f"next: tail {quoted(directory / 'hosts')}/*/var/log/console", file=sys.stderr)
        return
    if keep:
        size_mb = sum(path.lstat().st_blocks * 512 for path in hosts_directory(directory).rglob("*")) // 1_000_000
        summary = f"No process is left. The hosts' files are in {quoted(directory / 'hosts')} ({size_mb} MB)."
    else:
        remove_hosts_directory(directory)
        summary = "No process is left, and the hosts' files are removed."
    if status != 0:
        print("\n" + wrapped(f"Interrupted. {summary}"), file=sys.stderr)
        return
    print()
    say(f"Done in {took_s:.0f} s. {summary}")
    print(NEXT.format(clean=_clean_hint(directory)))


def _clean_hint(directory: Path) -> str:
    if directory == DEFAULT_FOLDER.resolve():
        return f"make demo-clean            # remove {quoted(directory)}"
    return f"cat {quoted(directory / 'README')}  # what is left"


def main() -> int:
    arguments, started_s = _arguments(), time.monotonic()
    directory = arguments.folder.resolve()
    os.environ.setdefault("PYTHONPYCACHEPREFIX", str(directory / "cache/python"))
    try:
        _require_linux()
        programs.provide("etcd", needs_etcdutl=False, installed=(*SYSTEM_PROGRAMS, "openssl"))
        if arguments.healthy:
            programs.provide("age", "age-keygen", "ssh")
        with _lock_directory(directory):
            status = _run_scenario(_scenario_argv(arguments, directory))
            _finish(directory, status, keep=arguments.keep, took_s=time.monotonic() - started_s)
            return status
    except NotPossibleError as error:
        print(wrapped(str(error), "error: "), file=sys.stderr)
        return 64
    except programs.MissingProgramError as error:
        print(f"error: {error}", file=sys.stderr)
        return 64


if __name__ == "__main__":
    sys.exit(main())
