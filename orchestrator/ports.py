"""The interfaces through which the coordinator reaches the world."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES, Output

if TYPE_CHECKING:
    from orchestrator.core.backups.catalog import BackupMetadata, FileFacts, StoredBackup
    from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
    from orchestrator.core.model.outcome import ActionOutcome, Command, SettleResult
    from orchestrator.core.transfer.chains import Chain

Progress = Callable[[int], None]
"""Called with the number of bytes moved so far."""


class PushSource(Protocol):
    """Bytes to push: a file on the laptop or on another host."""

    @property
    def size_bytes(self) -> int: ...

    def chunks(self, offset: int) -> AsyncIterator[bytes]:
        """Yield the bytes from ``offset`` on, in pieces of at most 1 MiB: larger ones would block the event loop."""
        ...

    async def sha256(self, length: int) -> str:
        """Return the sha256 of the first ``length`` bytes."""
        ...


class BackupStore(Protocol):
    """A place that keeps backups, each with its facts beside it. All methods raise OrchestratorError if it refuses."""

    @property
    def progress_label(self) -> str:
        """The name under which progress is reported while a backup is uploaded; empty if there is nothing to upload."""
        ...

    async def store(self, name: str, part: Path, facts: BackupMetadata, progress: Progress) -> str:
        """Upload the laptop's file, prove that the stored bytes are the same, and only then make it a backup.

        Returns its address. If it raises, there is no backup of that name.
        """
        ...

    async def store_companion(self, file: str, part: Path, facts: FileFacts, progress: Progress) -> str:
        """Store one more file of a backup under that name, in the same way. Returns its address."""
        ...

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        """Return the backups of that cluster, by name; without a cluster, all."""
        ...

    async def remove(self, file: str) -> None:
        """Delete the backup in that file, then what belongs to it."""
        ...


class StoredSnapshot(Protocol):
    """A snapshot file, wherever it is stored. Every method raises OrchestratorError if the file cannot be read."""

    async def size_bytes(self) -> int: ...

    def chunks(self) -> AsyncIterator[bytes]:
        """The whole file, in pieces."""
        ...

    async def read_metadata(self) -> bytes:
        """The text of the facts stored with it; empty if there are none, or they cannot be read."""
        ...


class Remote(Protocol):
    """One host. No verb raises for what the host does or fails to do: failures are values.

    An act runs once per (step, attempt), whoever is watching; asking again joins it or returns its end.
    """

    @property
    def name(self) -> str: ...

    async def query(self, command: Command) -> Output:
        """Run a command that changes nothing on the host. It may be repeated after a broken connection."""
        ...

    async def run_action(self, step: str, attempt: str, command: Command) -> ActionOutcome:
        """Start the act detached under the host's lock, or join it, and wait for its end."""
        ...

    async def run_actions(
        self, attempt: str, actions: Sequence[tuple[str, Command]], query: Command | None = None
    ) -> tuple[ActionOutcome, ...]:
        """Do the same with the acts of several steps, which run one after the other up to the first that fails. Return
        the ends up to that one. If all succeed, ``look`` runs next, and the last end has its answer."""
        ...

    async def push(
        self, source: PushSource, path: str, sha256: str, attempt: str, progress: Progress | None = None
    ) -> ActionOutcome:
        """Copy a file to ``path``, whole and hashed, or leave no file of that name."""
        ...

    def read(self, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> AsyncIterator[bytes]:
        """Yield the bytes of a file. Raises HostError if it cannot be read to its end, or the host sends more."""
        ...

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        """Wait until no older act runs, fence older attempts, and report the acts' markers.

        From here on a heartbeat shows other laptops that this attempt is alive.
        """
        ...

    def warm_up(self) -> None:
        """Prepare for calls that come later, so that the first one takes a single round trip."""
        ...

    async def close(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Connections:
    """The results of logging in, by host name: the open connections, and why the other hosts have none."""

    remotes: dict[str, Remote] = field(default_factory=dict)
    failures: dict[str, Output] = field(default_factory=dict)

    @property
    def hosts(self) -> set[str]:
        """The names of all hosts, with or without a connection."""
        return self.remotes.keys() | self.failures.keys()

    async def look(self, host: str, command: Command) -> Output:
        """Run a read-only command on the host, or return the failure of its login."""
        return self.failures[host] if host in self.failures else await self.remotes[host].query(command)


@dataclass(frozen=True, slots=True)
class TransferJob:
    """One file to copy to several hosts. ``paths`` has its path by host: the target's, or the existing file's on a
    giver."""

    source: PushSource
    sha256: str
    attempt: str
    paths: Mapping[str, str]


class TransferObserver(Protocol):
    """Receives events of a chain."""

    def on_progress(self, host: str, done_bytes: int) -> None:
        """That many bytes of the file, unpacked, are on that host."""
        ...

    def on_finished(self, host: str, outcome: ActionOutcome) -> None:
        """The host has the whole file, or can no longer get it. A host whose stream was cut is not reported."""
        ...

    def on_link_failed(self, giver: str, taker: str, why: str) -> None:
        """That giver could not send to that taker."""
        ...


class FileDistributor(Protocol):
    """Copies a file to several hosts. No method raises for what a host does: failures are values."""

    def is_connected(self, host: str) -> bool:
        """Return whether there is a connection to that host."""
        ...

    async def received_bytes(self, host: str, load: TransferJob) -> int | ActionOutcome:
        """Return how many verified bytes of the file that host has, or an outcome: whole, fenced or silent."""
        ...

    async def distribute(self, chain: Chain, load: TransferJob, witness: TransferObserver) -> None:
        """Fill the hosts of a chain. Returns when nothing flows any more; if cancelled, it leaves nothing running."""
        ...


class ApiClient(Protocol):
    """The API server of a live cluster."""

    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        """Send the requests, in any order, and return the answer to each. A request may be sent again after a broken
        connection. Raises OrchestratorError if the API server cannot be asked."""
        ...


class TaskLostError(Exception):
    """A task has no answer; the message says why."""


class Executor(Protocol):
    """Where the clusters of a fleet are worked on: processes of this machine, or other machines."""

    @property
    def is_local(self) -> bool:
        """Whether it is this machine."""
        ...

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        """Return the answer to this task; another machine must have this ``zone``, if any.

        Raises TimeoutError after ``limit_s``, or LostWorkError.
        """
        ...


class HostReadError(Exception):
    """A host could not deliver a file; only ``Remote.read`` raises it."""


class WallClock(Protocol):
    def now_utc(self) -> str:
        """Return the time as ISO 8601 with seconds and a Z."""
        ...

    def time(self) -> float:
        """Return the seconds since 1970."""
        ...


class Clock(WallClock, Protocol):
    def monotonic(self) -> float: ...

    async def sleep(self, seconds: float) -> None: ...


class Journal(Protocol):
    """The laptop's history of a run: append-only; a line outlives the process once the call returns."""

    def write(self, kind: str, **fields: Any) -> None: ...

    @property
    def directory(self) -> Path: ...


class Reporter(Protocol):
    """Shows the progress of a run. Holds no logic: without it only the screen changes."""

    def begin(self, phases: tuple[str, ...]) -> None:
        """Called once, before the first phase, with all phases of the plan in order."""
        ...

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None: ...

    def step(self, host: str, step: str, state: str, detail: str = "") -> None: ...

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None: ...

    def waiting(self, phase: str, reasons: dict[str, str]) -> None: ...

    def note(self, text: str) -> None: ...

    def suspended(self) -> AbstractContextManager[None]:
        """Hide the progress display while the operator answers a question."""
        ...
