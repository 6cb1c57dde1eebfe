"""Detect files and processes that a command has left on a host, by comparing its state before and after.

Two states are equal if every path has the same type, mode, owner, size and sha256. Paths that change on their own are
listed in EXCEPTIONS, and a test prints them.
"""

from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from harness.lab.hosts import DATA, HOSTS
from harness.lab.lab import SEED, Lab

EXCEPTIONS = (
    "/proc",
    "/sys",
    "/run",  # also has sudo's timestamps
    "/dev",
    "/var/log",
    "/var/lib/sudo/lectured",  # records that sudo has shown this user its warning
    "/home/*/.sudo_as_admin_successful",  # records that this user has used sudo
    "/var/lib/containerd/io.containerd.grpc.v1.introspection",  # containerd's ID, written on the first query
    "/var/lib/docker/containers/*/*.log",
    f"{DATA}/member",  # etcd's own files; its members and its revision are compared instead
    SEED,  # the lab's own files
)
ALL_ROOTS = ("/", "/mnt/master-pd", "/var/lib/docker")
"""All persistent filesystems of a host."""
IMPORTANT_ROOTS = ("/etc", "/mnt/master-pd", "/root", "/home", "/opt", "/tmp", "/var/lib/orchestrator")
"""Directories in which a command could leave something important. They are enough for a quick scan."""

NAMES = tuple(host.name for host in HOSTS)

# find and stat use only formats that busybox also supports.
_LIST = """
exceptions=$1
shift
for root; do
    [ -e "$root" ] || continue
    set -f
    set -- "$root" -xdev
    for path in $exceptions; do set -- "$@" ! -path "$path" ! -path "$path/*"; done
    find "$@" -exec stat -c '%F|%a|%u:%g|%n' {} +
    find "$@" ! -type d -exec stat -c 'size|%s|%n' {} +
    find "$@" -type f -exec sha256sum {} +
done
"""
_PROCESSES = """
for stat in /proc/[0-9]*/stat; do
    read -r line <"$stat" || continue
    set -- ${line##*) }
    pid=${stat#/proc/}
    printf '%s %s %s %s\\n' "${pid%/stat}" "$2" "${20}" "$(tr '\\0\\n' '  ' <"${stat%stat}cmdline")"
done 2>/dev/null
"""


@dataclass(frozen=True, slots=True)
class Process:
    """A process, by pid and start time (in ticks), so that a reused pid counts as another process."""

    pid: int
    parent: int
    started: int
    command: str


@dataclass(frozen=True, slots=True)
class Traces:
    """The files and processes of each host at one moment. In a comparison, ``later`` may cover fewer hosts."""

    files: Mapping[str, frozenset[str]]
    processes: Mapping[str, frozenset[Process]] = field(default_factory=dict)

    def changed_files(self, later: Traces) -> list[str]:
        """Return `host: path` for each path that appeared, disappeared or changed."""
        return sorted(
            {
                f"{host}: {line.rpartition('|')[2].rpartition('  ')[2]}"
                for host in later.files
                for line in self.files[host] ^ later.files[host]
            }
        )

    def new_processes(self, later: Traces) -> list[str]:
        """Return `host: command` for each new process that no older service started."""
        return [
            f"{host}: {process.command}"
            for host in later.processes
            for process in unexpected_processes(self.processes[host], later.processes[host])
        ]


def unexpected_processes(before: Iterable[Process], after: Iterable[Process]) -> list[Process]:
    """Return new processes whose nearest pre-existing ancestor is PID 1 or sshd. The rest belong to services."""
    older = {(process.pid, process.started) for process in before}
    now = {process.pid: process for process in after}

    def is_unexpected(process: Process) -> bool:
        parent = now.get(process.parent)
        if parent is None:  # the lab started it with `docker exec`
            return False
        if (parent.pid, parent.started) in older:
            return parent.pid == 1 or parent.command.startswith("sshd")
        return is_unexpected(parent)

    return [
        process for process in now.values() if (process.pid, process.started) not in older and is_unexpected(process)
    ]


def record_state(lab: Lab, roots: Iterable[str] = ALL_ROOTS, names: Sequence[str] = NAMES) -> Traces:
    """Record the files and processes of the hosts, in parallel."""
    files = record_files(lab, roots, names).files
    with ThreadPoolExecutor() as pool:
        processes = list(pool.map(lambda name: _processes(lab, name), names))
    return Traces(files, dict(zip(names, processes, strict=True)))


def record_files(lab: Lab, roots: Iterable[str] = IMPORTANT_ROOTS, names: Sequence[str] = NAMES) -> Traces:
    """Record only the hosts' files, which is quicker."""
    with ThreadPoolExecutor() as pool:
        files = list(pool.map(lambda name: _files(lab, name, roots), names))
    return Traces(dict(zip(names, files, strict=True)))


def _files(lab: Lab, host: str, roots: Iterable[str]) -> frozenset[str]:
    return frozenset(lab.exec(host, ["sh", "-c", _LIST, "list", " ".join(EXCEPTIONS), *roots]).splitlines())


def _processes(lab: Lab, host: str) -> frozenset[Process]:
    processes = set()
    for line in lab.exec(host, ["sh", "-c", _PROCESSES]).splitlines():
        pid, parent, started, command = line.split(" ", 3)
        processes.add(Process(int(pid), int(parent), int(started), command.strip()))
    return frozenset(processes)
