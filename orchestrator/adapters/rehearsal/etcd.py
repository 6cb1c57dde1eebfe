"""An etcd that runs on this laptop for a few seconds, with the content of a snapshot.

It listens on sockets in a private folder, so nobody else can ask it. A shell supervises it: when this process ends, in
whatever way, the shell's standard input ends. Then it kills etcd and deletes what etcd has written.
"""

from __future__ import annotations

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

from orchestrator.adapters.local_socket import SocketConnection
from orchestrator.core.rehearsal.api import CLIENT
from orchestrator.errors import UsageError

_PEER, _RESTORED, _ENDED, _LOG = "peer:0", "restored", "ended", "log"
_LEAVE_S, _ASK_S = 60.0, 60.0
_ANY_PROCESSOR = "ETCD_UNSUPPORTED_ARCH"
"""No setting: etcd 3.4 does not start on ARM without it."""
_SUPERVISOR = f"""
cd "$1" || exit
exec 3<&0
trap : TERM # for this shell alone: what it starts ends
{{
    ETCDCTL_API=3 "$2" snapshot restore "$3" --data-dir "$4" --skip-hash-check="$5" --name rehearsal \\
        --initial-cluster rehearsal=unix://{_PEER} --initial-advertise-peer-urls unix://{_PEER} &&
        : >{_RESTORED} &&
        exec "$6" --data-dir "$4" --name rehearsal --quota-backend-bytes 100000000000 \\
            --listen-peer-urls unix://{_PEER} --initial-advertise-peer-urls unix://{_PEER} \\
            --initial-cluster rehearsal=unix://{_PEER} \\
            --listen-client-urls {CLIENT} --advertise-client-urls {CLIENT}
}} >{_LOG} 2>&1 </dev/null 3<&- &
member=$!
{{
    trap : TERM
    while read -r client; do # `start` asks for it
        {{ sh "$client" >"$client.log" 2>&1 </dev/null 3<&-; : >"$client.{_ENDED}"; }} &
    done
    for client in *.pid; do test -e "$client" && kill -KILL "$(cat "$client")"; done
    kill -TERM 0 # after the clients: it also ends the shells that would still write into the folder
    for _ in 1 2 3 4 5 6 7 8 9 10; do kill -0 "$member" && sleep 0.2; done
    kill -KILL "$member"
    cd / && rm -rf "$1" "$4"
}} <&3 2>/dev/null &
wait "$member" 2>/dev/null # dash would print "Terminated"
: >{_ENDED}
wait
wait # a signal ends the first one early
"""


@dataclass(frozen=True, slots=True)
class Programs:
    """etcd, the program that restores for it, and their version."""

    etcd: str
    tool: str
    version: str


def find_programs(folder: Path | None) -> Programs:
    """Find etcd with etcdutl, or with etcdctl before 3.5, in a folder or on the PATH. Raises UsageError."""
    where = str(folder) if folder else None
    etcd = shutil.which("etcd", path=where)
    tool = shutil.which("etcdutl", path=where) or shutil.which("etcdctl", path=where)
    if not etcd or not tool:
        missing = "etcdutl" if etcd else "etcd"
        raise UsageError(
            f"no {missing} in {folder or 'the PATH'}: rehearse on a host, with --on HOST; or unpack a release from "
            "https://github.com/etcd-io/etcd/releases, of the version that your masters run, and name its folder with "
            "--etcd"
        )
    return Programs(
        str(Path(etcd).absolute()),
        str(Path(tool).absolute()),
        version_of(etcd).removeprefix("etcd Version: "),
    )


def version_of(program: str) -> str:
    """The first line that it prints for `--version`. Raises UsageError if it does not run here."""
    try:
        told = subprocess.run(
            [program, "--version"], capture_output=True, check=False, timeout=_ASK_S, env=_environment()
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        why = error.strerror if isinstance(error, OSError) else "it does not answer"
        raise UsageError(f"{program} does not run here: {why}; take the one for this machine") from error
    return told.stdout.decode("utf-8", "replace").partition("\n")[0].strip() or "unknown"


def _environment() -> dict[str, str]:
    """Without etcd's settings: with ETCD_CONFIG_FILE it would ignore our options, and start on somebody's real data."""
    return {name: text for name, text in os.environ.items() if not name.startswith("ETCD") or name == _ANY_PROCESSOR}


class ThrowawayEtcd:
    """One member. Use it as a context; ``data`` is a folder that does not exist yet, on a disk with enough room.

    ``folder`` is private, and deleted at the end. Its clients find etcd there at ``CLIENT``.
    """

    def __init__(self, programs: Programs, snapshot: Path, data: Path, *, is_hashed: bool) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="orchestrator-"))  # a socket's path must be short
        skip = "false" if is_hashed else "true"
        words = (self.folder, programs.tool, snapshot.absolute(), data, skip, programs.etcd)
        argv = ["sh", "-c", _SUPERVISOR, "sh", *map(str, words)]
        self._process = subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True, env=_environment())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait(_LEAVE_S)
        if self._process.returncode < 0:  # somebody has killed the shell
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            shutil.rmtree(self.folder, ignore_errors=True)

    def start(self, name: str, argv: Sequence[str]) -> None:
        """Run a client of this etcd in its folder, as long as etcd runs. `NAME.log` receives its output."""
        (self.folder / name).write_text(f"echo $$ >{name}.pid\nexec {shlex.join(argv)}\n", encoding="utf-8")
        assert self._process.stdin is not None
        self._process.stdin.write(f"{name}\n".encode())
        self._process.stdin.flush()

    @property
    def is_restored(self) -> bool:
        """Whether the tool has restored the snapshot."""
        return (self.folder / _RESTORED).exists()

    def has_ended(self, client: str = "") -> bool:
        """Whether the tool or etcd has ended, or a client: none of them should."""
        return (self.folder / (f"{client}.{_ENDED}" if client else _ENDED)).exists()

    def last_words(self, client: str = "") -> str:
        """The end of what the tool and etcd have said, or a client."""
        log = self.folder / (f"{client}.{_LOG}" if client else _LOG)
        lines = log.read_text("utf-8", "replace").strip().splitlines() if log.exists() else []
        return lines[-1] if lines else ""

    def ask(self, path: str, body: str) -> str:
        """The answer of its peer port; empty if it does not answer yet."""
        connection = SocketConnection(self.folder / _PEER, _ASK_S)
        try:
            connection.request("GET", path, body)
            return connection.getresponse().read().decode("utf-8", "replace")
        except (OSError, http.client.HTTPException):
            return ""
        finally:
            connection.close()
