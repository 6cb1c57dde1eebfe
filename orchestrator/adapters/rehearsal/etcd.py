"""Find etcd's binaries on the laptop or in an image, and run a temporary etcd that is restored from a snapshot.

etcd listens on sockets in a private directory, so other users cannot query it. A shell supervises etcd. When the
shell's standard input closes, the shell kills etcd and deletes its files. That happens whenever this Python process
exits, even if it is killed.
"""

import http.client
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Self

from orchestrator.adapters.local_socket import UnixHttpConnection
from orchestrator.core.rehearsal.api import ETCD_CLIENT_URL
from orchestrator.errors import UsageError

# Files in the working directory: etcd's peer socket, two flags that the supervising shell creates, and etcd's log.
_PEER, _RESTORED, _ENDED, _LOG = "peer:0", "restored", "ended", "log"
_CLEANUP_S, _QUERY_S = 60.0, 60.0
_ARCH_VARIABLE = "ETCD_UNSUPPORTED_ARCH"
"""The only ETCD_* environment variable that is passed on to etcd. etcd 3.4 does not start on ARM without it."""
# Arguments: working directory, restore tool, snapshot, data directory, whether to skip the hash check, etcd binary.
_SUPERVISOR = f"""
cd "$1" || exit
exec 3<&0
trap : TERM # this shell survives SIGTERM, but the commands that it starts do not
{{
    ETCDCTL_API=3 "$2" snapshot restore "$3" --data-dir "$4" --skip-hash-check="$5" --name rehearsal \\
        --initial-cluster rehearsal=unix://{_PEER} --initial-advertise-peer-urls unix://{_PEER} &&
        : >{_RESTORED} &&
        exec "$6" --data-dir "$4" --name rehearsal --quota-backend-bytes 100000000000 \\
            --listen-peer-urls unix://{_PEER} --initial-advertise-peer-urls unix://{_PEER} \\
            --initial-cluster rehearsal=unix://{_PEER} \\
            --listen-client-urls {ETCD_CLIENT_URL} --advertise-client-urls {ETCD_CLIENT_URL}
}} >{_LOG} 2>&1 </dev/null 3<&- &
member=$!
{{
    trap : TERM
    while read -r client; do # each line names a script that `start_client` has written
        {{ sh "$client" >"$client.log" 2>&1 </dev/null 3<&-; : >"$client.{_ENDED}"; }} &
    done
    for client in *.pid; do test -e "$client" && kill -KILL "$(cat "$client")"; done
    # After killing the clients, signal the whole process group. This stops the subshells that would still write files.
    kill -TERM 0
    for _ in 1 2 3 4 5 6 7 8 9 10; do kill -0 "$member" && sleep 0.2; done
    kill -KILL "$member"
    cd / && rm -rf "$1" "$4"
}} <&3 2>/dev/null &
wait "$member" 2>/dev/null # dash would print "Terminated"
: >{_ENDED}
wait
wait # a signal interrupts the first wait
"""


@dataclass(frozen=True, slots=True)
class EtcdBinaries:
    """The etcd binaries for a rehearsal.

    Attributes:
        tool: The path of the tool that restores a snapshot: etcdutl or etcdctl.
    """

    etcd: str
    tool: str
    version: str


def find_etcd_binaries(directory: Path | None) -> EtcdBinaries:
    """Find etcd and etcdutl (etcdctl before 3.5) in ``directory``, or on the PATH if it is None. Raises UsageError."""
    search_path = str(directory) if directory else None
    etcd = shutil.which("etcd", path=search_path)
    tool = shutil.which("etcdutl", path=search_path) or shutil.which("etcdctl", path=search_path)
    if not etcd or not tool:
        missing = "etcdutl" if etcd else "etcd"
        raise UsageError(
            f"no {missing} in {directory or 'the PATH'}: rehearse on a host with --on HOST, or unpack the release that "
            "your masters run from https://github.com/etcd-io/etcd/releases and pass its directory with --etcd"
        )
    return EtcdBinaries(
        str(Path(etcd).absolute()),
        str(Path(tool).absolute()),
        read_version_line(etcd).removeprefix("etcd Version: "),
    )


def read_version_line(binary: str) -> str:
    """Return the first line that a binary prints for `--version`. Raises UsageError if it cannot run here."""
    try:
        process = subprocess.run(
            [binary, "--version"], capture_output=True, check=False, timeout=_QUERY_S, env=_environment()
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        reason = error.strerror if isinstance(error, OSError) else "it timed out"
        raise UsageError(f"{binary} does not run here: {reason}; use a binary built for this machine") from error
    return process.stdout.decode("utf-8", "replace").partition("\n")[0].strip() or "unknown"


def _environment() -> dict[str, str]:
    """Return this process's environment without etcd's settings.

    With ETCD_CONFIG_FILE set, etcd would ignore our options and start on somebody's real data.
    """
    return {name: text for name, text in os.environ.items() if not name.startswith("ETCD") or name == _ARCH_VARIABLE}


class TemporaryEtcd:
    """A temporary single-member etcd, restored from a snapshot. Use it as a context manager.

    ``data_directory`` must not exist yet, and its disk must have enough free space. ``is_hashed`` says whether the
    snapshot ends with a hash that the restore tool can check.

    Attributes:
        directory: A private working directory, deleted on exit. A client that runs in this directory can reach etcd at
            ``ETCD_CLIENT_URL``.
    """

    def __init__(self, binaries: EtcdBinaries, snapshot: Path, data_directory: Path, *, is_hashed: bool) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="orchestrator-"))
        skip_hash_check = "false" if is_hashed else "true"
        arguments = (self.directory, binaries.tool, snapshot.absolute(), data_directory, skip_hash_check, binaries.etcd)
        argv = ["sh", "-c", _SUPERVISOR, "sh", *map(str, arguments)]
        self._process = subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True, env=_environment())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait(_CLEANUP_S)
        if self._process.returncode < 0:  # the shell was killed before it could clean up
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            shutil.rmtree(self.directory, ignore_errors=True)

    def start_client(self, name: str, argv: Sequence[str]) -> None:
        """Start a client of this etcd in the working directory. It logs to `NAME.log`, and is killed with etcd."""
        (self.directory / name).write_text(f"echo $$ >{name}.pid\nexec {shlex.join(argv)}\n", encoding="utf-8")
        assert self._process.stdin is not None
        self._process.stdin.write(f"{name}\n".encode())
        self._process.stdin.flush()

    @property
    def is_restored(self) -> bool:
        return (self.directory / _RESTORED).exists()

    def has_exited(self, client: str = "") -> bool:
        """Return whether the named client has exited.

        Without a name, return whether etcd has exited or the restore tool has failed. Any exit is a failure, because
        etcd and its clients are meant to run until the `with` block ends.
        """
        return (self.directory / (f"{client}.{_ENDED}" if client else _ENDED)).exists()

    def last_log_line(self, client: str = "") -> str:
        """Return the last line of the named client's log. Without a name, use the log of the restore tool and etcd."""
        log = self.directory / (f"{client}.{_LOG}" if client else _LOG)
        lines = log.read_text("utf-8", "replace").strip().splitlines() if log.exists() else []
        return lines[-1] if lines else ""

    def query_peer(self, path: str, body: str) -> str:
        """Send a GET request to etcd's peer socket. Return the response's body, or an empty string on failure."""
        connection = UnixHttpConnection(self.directory / _PEER, _QUERY_S)
        try:
            connection.request("GET", path, body)
            return connection.getresponse().read().decode("utf-8", "replace")
        except OSError, http.client.HTTPException:
            return ""
        finally:
            connection.close()


_BIN_DIRECTORY = "/usr/local/bin"
"""The directory that holds the binaries in the images of etcd and Kubernetes."""
_COPY_SCRIPT = f"""
docker=$1 image=$2 directory=$3
shift 3
container=$("$docker" create -- "$image" none) || exit
for name; do "$docker" cp -L "$container:{_BIN_DIRECTORY}/$name" "$directory/$name" 2>/dev/null && found=yes; done
"$docker" rm --volumes "$container" >/dev/null
[ -n "$found" ] || {{ echo "{_BIN_DIRECTORY} has none of: $*" >&2; exit 1; }}
"""


def copy_binaries(image: str, names: Sequence[str], directory: Path) -> None:
    """Copy the named binaries that the image has into ``directory``, with Docker but without starting a container.

    Raises UsageError if the image has none of them or is not available.
    """
    docker = shutil.which("docker")
    if not docker:
        raise UsageError("--image needs docker, which is not installed: pass a directory with --etcd instead")
    argv = ["sh", "-c", _COPY_SCRIPT, "sh", docker, image, str(directory), *names]
    # The shell has its own session and is never killed, so it removes the container even if this process is killed.
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True, start_new_session=True) as shell:
        _, stderr = shell.communicate()
    if shell.returncode:
        reason = stderr.strip().rpartition("\n")[2]
        raise UsageError(f"cannot copy binaries from the image {image}: {reason}")
