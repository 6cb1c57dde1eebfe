"""The interfaces through which the engine and the commands do I/O.

The adapters implement these interfaces for real hosts and stores. The simulator in the tests implements them too.
"""

from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES, Output
lazy from orchestrator.core.backups.catalog import BackupMetadata, FileFingerprint, StoredBackup
lazy from orchestrator.core.backups.foreign import ListedFile
lazy from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
lazy from orchestrator.core.model.outcome import ActionOutcome, Command, SettleResult
lazy from orchestrator.core.model.plan import Plan
lazy from orchestrator.core.transfer.chains import Chain

Progress = Callable[[int], None]
"""A callback that receives the number of bytes transferred so far."""


class PushSource(Protocol):
    """Content to push to a host, such as a file on the laptop or on another host."""

    @property
    def size_bytes(self) -> int:
        """The total size of the content."""

    def chunks(self, offset: int) -> AsyncIterator[bytes]:
        """Yield the bytes from ``offset`` on, in chunks of at most 1 MiB. Larger ones would block the event loop."""
        ...

    async def sha256(self, length: int) -> str:
        """Return the sha256 of the first ``length`` bytes."""
        ...


class BackupStore(Protocol):
    """A location that stores backups, each with a metadata file. Every method raises OrchestratorError on failure."""

    @property
    def progress_label(self) -> str:
        """The label for an upload's progress display, or empty if this store needs no upload."""
        ...

    @property
    def is_write_only(self) -> bool:
        """Whether the store denied reading an upload back, so that the upload could not be verified."""
        ...

    @property
    def keeps_versions(self) -> bool:
        """Whether an upload has shown that the store is versioned, and so keeps deleted files."""
        ...

    async def store(self, name: str, part: Path, metadata: BackupMetadata, progress: Progress) -> str:
        """Upload the local file ``part``, verify the stored bytes, and only then publish it as a backup.

        Return the backup's address. If this method raises, no backup of that name is created. It raises
        NameTakenError if the name is in use, and then leaves ``part`` where it is. An object store cannot tell that
        of an unfinished upload.
        """
        ...

    async def store_companion(self, file: str, part: Path, expected: FileFingerprint, progress: Progress) -> str:
        """Store a backup's extra file, such as its secrets archive, under the name ``file``. Return its address.

        Like `store`, this method uploads the local file ``part``. The stored bytes must match ``expected``.
        """
        ...

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        """Return the backups of the given cluster, or of all clusters, sorted by name."""
        ...

    async def list_files(self) -> list[ListedFile]: ...

    async def remove(self, file: str, *, with_archive: bool = True) -> None:
        """Delete a backup file, and then its metadata file and its secrets archive."""
        ...


class ReadableDirectory(Protocol):
    """A directory with files of any kind. Every method raises OrchestratorError."""

    async def list_files(self, subdirectory: str = "", after: str = "") -> list[ListedFile]:
        """Return the regular files, and the links to them, whose names sort after ``after``."""

    async def list_subdirectories(self, subdirectory: str) -> list[str]:
        """Return the names of the directories, and of the links to them."""

    async def read_head(self, name: str, size_bytes: int) -> bytes:
        """Return the first bytes of a file, or all of a shorter one."""


class StoredSnapshot(Protocol):
    """A snapshot file, wherever it is stored. Every method raises OrchestratorError if the file cannot be read."""

    async def size_bytes(self) -> int:
        """Return the size of the file as it is stored."""

    def chunks(self) -> AsyncIterator[bytes]: ...

    async def read_metadata(self) -> bytes:
        """Return the content of the snapshot's metadata file, or empty bytes if it is missing or unreadable."""
        ...


class Remote(Protocol):
    """A connection to one host. Except in `read`, a host's failures are returned as values and never raised.

    An action runs at most once per step and attempt, and keeps running if the connection breaks. A second request for
    the same action attaches to the running process, or returns the recorded outcome.
    """

    @property
    def name(self) -> str:
        """The host's name in the inventory."""

    @property
    def is_unreachable(self) -> bool:
        """Whether a new login has failed while other hosts responded. It is kept current while a call is running."""

    async def query(self, command: Command) -> Output:
        """Run a read-only command on the host. It may be repeated after a broken connection.

        Its timeout excludes the time spent in sudo, and in waiting for the laptop's network connection.
        """
        ...

    async def run_action(self, step: str, attempt: str, command: Command) -> ActionOutcome:
        """Start an action, or attach to it if it has already started, and wait for its outcome.

        The action runs detached from the connection, and holds the host's lock.
        """
        ...

    async def run_actions(
        self,
        attempt: str,
        actions: Sequence[tuple[str, Command]],
        query: Command | None = None,
        on_done: Callable[[int], None] | None = None,
    ) -> tuple[ActionOutcome, ...]:
        """Run several actions in order, each as in `run_action`. ``actions`` holds pairs of step name and command.

        Return the outcomes up to and including the first failure. If all actions succeed, ``query`` runs next, and the
        last outcome carries its output. Meanwhile, ``on_done`` may be told how many actions have succeeded.
        """
        ...

    async def push(
        self, source: PushSource, path: str, sha256: str, attempt: str, progress: Progress | None = None
    ) -> ActionOutcome:
        """Copy a file to ``path`` on the host. The copy gets that name only once it is complete and has ``sha256``."""
        ...

    def read(self, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> AsyncIterator[bytes]:
        """Yield a file's bytes. Raises HostReadError if the file is not fully readable or exceeds ``max_bytes``."""
        ...

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        """Take over the host for this attempt, and return the recorded state of the run's actions there.

        This method waits for up to ``wait_s`` until no action is running, and then fences all older attempts. From then
        on, a heartbeat shows other laptops that this attempt is alive.
        """
        ...

    def warm_up(self) -> None:
        """Prepare the connection, so that the next call takes only a single round trip."""
        ...

    async def close(self) -> None:
        """Close the connection."""


@dataclass(frozen=True, slots=True)
class Connections:
    """The results of logging in to the hosts.

    Attributes:
        failures: The error of each host whose login failed, by host name.
        silent: The failed hosts that have not responded at all, and are still being retried.
    """

    remotes: dict[str, Remote] = field(default_factory=dict)
    failures: dict[str, Output] = field(default_factory=dict)
    silent: set[str] = field(default_factory=set)

    def update(self, newer: Connections) -> None:
        for host in newer.remotes:
            self.failures.pop(host, None)
        self.remotes.update(newer.remotes)
        self.failures.update(newer.failures)
        self.silent.difference_update(newer.hosts)
        self.silent.update(newer.silent)

    def is_decided(self, host: str) -> bool:
        """Return whether the login to the host has succeeded or failed."""
        return host in self.remotes or (host in self.failures and host not in self.silent)

    def give_up(self, host: str, failure: Output) -> None:
        """Return this failure for every query to the host, until a new login succeeds."""
        self.remotes.pop(host, None)
        self.silent.discard(host)
        self.failures[host] = failure

    @property
    def hosts(self) -> set[str]:
        """The names of all hosts, with or without a connection."""
        return self.remotes.keys() | self.failures.keys()

    async def query(self, host: str, command: Command) -> Output:
        """Run a read-only command on the host. If the login to the host failed, return that failure instead."""
        return self.failures[host] if host in self.failures else await self.remotes[host].query(command)


class Workers(Protocol):
    """Connects a run to workers on demand. Those that respond are added to the run's remotes."""

    def role_of(self, host: str) -> Role | None:
        """Return the host's current role. A worker of the plan may have turned out to be departed, or a stranger."""

    def may_have_left(self, host: str) -> bool:
        """Return whether the worker's Node was gone when etcd stopped. ``examine`` skips it if it is silent too."""

    async def connect(self, host: str, *, again: bool) -> None:
        """Log in to the host, unless that has been tried. With ``again``, retry if it was unreachable."""

    async def examine(self, hosts: Collection[str]) -> Plan | None:
        """Log in again if necessary. Return a plan with new steps for these workers, or None if the old ones fit."""


@dataclass(frozen=True, slots=True)
class TransferJob:
    """One file to copy to several hosts.

    Attributes:
        sha256: The hash that every copy must have.
        attempt: The attempt on whose behalf the file is copied.
        paths: The file's path on each host: the destination on a receiver, or the existing file on a sender.
        is_urgent: Whether the cluster is down, so that the copy need not yield to crashing services.
    """

    source: PushSource
    sha256: str
    attempt: str
    paths: Mapping[str, str]
    is_urgent: bool = False


class TransferObserver(Protocol):
    """A listener for the events of one transfer chain, a series of hosts that forward a file to one another."""

    def on_progress(self, host: str, done_bytes: int) -> None:
        """Report that the host has this many bytes of the file, counted after decompression."""
        ...

    def on_finished(self, host: str, outcome: ActionOutcome) -> None:
        """Report that the host has the whole file or has failed permanently.

        This method is not called for a broken stream, because that transfer can be resumed.
        """
        ...

    def on_link_failed(self, sender: str, receiver: str, reason: str) -> None:
        """Report that the sender could not send the file to the receiver."""
        ...


class FileDistributor(Protocol):
    """A service that copies a file to several hosts. A host's failures are returned as values and never raised."""

    def is_connected(self, host: str) -> bool: ...

    async def received_bytes(self, host: str, job: TransferJob) -> int | ActionOutcome:
        """Return how many verified bytes of the file the host has.

        Return an outcome instead if the host has the whole file, has fenced this attempt, or is unreachable.
        """
        ...

    async def distribute(self, chain: Chain, job: TransferJob, observer: TransferObserver) -> None:
        """Send the file along a chain of hosts, and return when no more data flows.

        If this coroutine is cancelled, it leaves no process running.
        """
        ...


class SnapshotHasher(Protocol):
    async def fill_in(self, host: str, values: Mapping[str, str | tuple[str, ...]], output: Output) -> Output:
        """Return a script's output with the hashes that the member cannot report, or with the reason why they failed.

        ``values`` are script values that locate the member's directory and its client port.
        """
        ...


class ApiClient(Protocol):
    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        """Send the requests in any order, and return the response to each.

        A request may be sent again after a broken connection. Raises OrchestratorError if the server is unreachable.
        """
        ...


class TaskLostError(Exception):
    """A task produced no result. The message gives the reason."""


class NoWorkerError(TaskLostError):
    """No Dask worker could take the task."""


class Executor(Protocol):
    """Runs the tasks of a `fleet` command, one per cluster, either in local processes or on other machines."""

    @property
    def is_local(self) -> bool:
        """Whether the tasks run on this machine."""
        ...

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        """Run a task and return its result. Both are serialized as text.

        If ``zone`` is given, a remote executor picks a machine in that network zone. Raises TimeoutError after
        ``limit_s``, and TaskLostError if the task produces no result.
        """
        ...


class HostReadError(Exception):
    """A file on a host could not be read."""


class BrokenStreamError(HostReadError):
    """The connection broke in the middle of a query's output. The query can be repeated."""


class WallClock(Protocol):
    def now_utc(self) -> str:
        """Return the current UTC time in ISO 8601, for example `2025-01-31T12:00:00Z`."""
        ...

    def time(self) -> float:
        """Return the current Unix time in seconds."""
        ...


class Clock(WallClock, Protocol):
    """A wall clock that can also measure durations and sleep."""

    def steady_time(self) -> float:
        """Return a Unix time for reported durations. It includes the laptop's sleep, and NTP does not set it back."""

    def monotonic(self) -> float:
        """Return seconds for timeouts, on a clock that never jumps, and that stops while the laptop sleeps."""

    async def sleep(self, seconds: float) -> None:
        """Sleep, letting other tasks run."""


class Journal(Protocol):
    """The laptop's append-only record of a run. Once `write` returns, the event survives a crash of the process."""

    def write(self, kind: str, **fields: Any) -> None:
        """Append an event. Raises OSError if it cannot be written."""

    @property
    def directory(self) -> Path:
        """The directory that contains the journal."""


class Reporter(Protocol):
    """A display for the progress of a run. It makes no decisions, so replacing it changes only the screen."""

    def begin(self, phases: tuple[str, ...]) -> None:
        """Announce all phases of the plan, in order. This is called once, before the first phase."""
        ...

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        """Announce that a phase starts on these hosts."""

    def step(self, host: str, step: str, state: str, detail: str = "") -> None:
        """Show the state of a step on a host: "acting" (running), "waiting", "done", "already" or "failed".

        "already" means that the step had been done before, so it did not run again.
        """

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        """Show how much of a file a host has received."""

    def restart_progress(self, done: int, total: int, left_s: float | None) -> None:
        """Show how many hosts the rolling restart has finished, in place of a line for each."""

    def waiting(self, phase: str, reasons: dict[str, str]) -> None:
        """Show why the phase's barrier has not passed, with one reason per host."""

    def note(self, text: str) -> None:
        """Show a message to the operator."""

    def suspended(self) -> AbstractContextManager[None]:
        """Return a context manager that hides the progress display while the operator answers a prompt."""
        ...


class Recheck(Protocol):
    """Checks that nothing has made a plan dangerous. ``begin`` and ``finish`` raise OrchestratorError if it has."""

    async def begin(self) -> None:
        """Start the check, once the run has its locks."""
        ...

    async def finish(self) -> None:
        """Complete it, just before the run's first change."""
        ...
