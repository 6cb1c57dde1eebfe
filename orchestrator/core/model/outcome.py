"""Commands for hosts, the hosts' responses, and the outcomes of actions and probes."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.text import printable
from orchestrator.errors import NextStep

MAX_OUTPUT_BYTES = 8 << 20
"""The maximum size of a command's output. The addresses of 10,000 Services, a large response, take 2 MB.

`parse_limit.py` separately limits the cost of parsing the output.
"""
_MAX_ERROR_MESSAGE_CHARS = 1000
"""How much of a host's standard error goes into a message. The end is kept, because a script stops at its error."""


@dataclass(frozen=True, slots=True)
class Command:
    """A command to run on one host. ``argv`` is unquoted, because the SSH adapter does all quoting.

    Attributes:
        argv: The executable and its arguments, or the name of ``script`` and its arguments.
        script: The text of a script for ``sh``, if the command is a script.
        values: The shell variables that are set before the script runs.
        leaves_daemon: Whether the command starts services. Those must not inherit the lock that an action takes on its
            host, or they would keep the lock for as long as they run.
        file_bytes: For a query that prints a file instead of text, the maximum size of that file.
        is_hook: Whether the command is an operator's hook, whose timeout `--host-timeout` does not scale.
    """

    argv: tuple[str, ...]
    script: str = ""
    values: Mapping[str, str] = field(default_factory=dict)
    timeout_s: float = 60.0
    as_root: bool = True
    leaves_daemon: bool = False
    file_bytes: int = 0
    is_hook: bool = False

    @property
    def words(self) -> tuple[str, ...]:
        """The command for display: its name, its non-empty values and its arguments."""
        values = (f"{name}={value}" for name, value in sorted(self.values.items()) if value)
        return (self.argv[0], *values, *self.argv[1:])


class Failure(StrEnum):
    UNREACHABLE = "unreachable"
    HOST_KEY = "host-key"  # the host's SSH key was not accepted
    LOGIN = "login"  # the SSH login failed
    SUDO = "sudo"  # the login user could not become root
    TIMEOUT = "timeout"
    TOO_LONG = "too-long"  # the response exceeded a size limit


@dataclass(frozen=True, slots=True)
class Output:
    """The response to a query.

    Attributes:
        exit_code: The exit status. It is None exactly when ``failure`` is set.
        failure: Why the host gave no usable response, if it gave none.
        limit_s: After a timeout, its length.
        is_final: Whether this command has stopped retrying the login to the host.
        next_step: What lets the operator trust the host's new key, if that has changed.
    """

    exit_code: int | None
    stdout: bytes = b""
    stderr: bytes = b""
    failure: Failure | None = None
    detail: str = ""
    limit_s: float = 0.0
    is_final: bool = False
    next_step: NextStep | None = None

    @property
    def text(self) -> str:
        """Standard output as text; bytes that are not UTF-8 are replaced."""
        return self.stdout.decode("utf-8", "replace")

    @property
    def reason(self) -> str:
        """Why the query has failed, for a message. It is never empty."""
        if self.detail:
            return self.detail
        if self.failure:
            return str(self.failure)
        error_message = printable(self.stderr.decode("utf-8", "replace"))
        return error_message[-_MAX_ERROR_MESSAGE_CHARS:] or f"exit {self.exit_code}"


class ActionResult(StrEnum):
    """How an action ended, as far as this tool can tell from the laptop."""

    DONE = "done"
    FAILED = "failed"
    DIED = "died"  # a reboot or a kill ended the action before it recorded a result
    FENCED = "fenced"  # a later attempt has locked this attempt out of the host
    LOST = "lost"  # the host stopped responding; the action may still be running there


@dataclass(frozen=True, slots=True)
class ActionOutcome:
    """The outcome of one action. A failure on a host is reported as a value, never as an exception.

    Attributes:
        log: What the action printed.
        detail: This tool's own explanation of the result, such as `it timed out`.
        query_output: The response to a query that was sent in the same SSH call, if there was one.
    """

    result: ActionResult
    exit_code: int | None = None
    log: str = ""
    detail: str = ""
    query_output: Output | None = None

    @property
    def last_line(self) -> str:
        """The last line that the action printed, or ``detail`` if it printed nothing."""
        lines = self.log.strip().splitlines()
        return lines[-1] if lines else self.detail


class ActionState(StrEnum):
    """The state of one execution of a step, according to the step's markers."""

    WAITING = "waiting"  # submitted to the host, but not yet started
    RUNNING = "running"
    ENDED = "ended"  # has recorded an exit status, which may be a failure
    DIED = "died"  # has started and has stopped running, but has recorded no exit status


@dataclass(frozen=True, slots=True)
class ActionRecord:
    """One execution of a step, read from the markers on its host.

    ``step`` is the step's name, and ``attempt`` is the number of the attempt that executed it. ``exit_code`` is None
    until the step has ended.
    """

    step: str
    attempt: int
    state: ActionState
    exit_code: int | None = None


@dataclass(frozen=True, slots=True)
class SettleResult:
    """The result of settling a host: waiting until the actions of older attempts end, and locking those attempts out.

    Attributes:
        fenced_by: The id of a newer attempt that has locked this attempt out, if any.
        busy_with: The step whose action still holds the host's lock, if any.
        failure: Why the host gave no usable response, if it gave none.
    """

    records: tuple[ActionRecord, ...] = ()
    fenced_by: str = ""
    busy_with: str = ""
    failure: Failure | None = None
    detail: str = ""

    @property
    def ok(self) -> bool:
        """Whether the host was settled, so that no action of an older attempt runs there."""
        return not (self.fenced_by or self.busy_with or self.failure)


class ProbeAnswer(StrEnum):
    """Whether the condition that a probe checks is true."""

    YES = "yes"
    NO = "no"  # not yet, but it may become true
    WRONG = "wrong"  # no, and waiting will not help
    UNKNOWN = "unknown"  # a host did not respond


@dataclass(frozen=True, slots=True)
class ProbeVerdict:
    """The evaluation of the responses to a probe.

    Attributes:
        reasons: Why the answer is not yes, by host.
        verified_hash: The verified hashes, if the probe has verified etcd members.
        no_hash_reason: Set if the verdict is about one member that cannot report its hash at the snapshot's revision.
            Such a member can be verified only by comparison with the other members.
        slow: The hosts that are reachable but did not respond in time.
        exits: The log line of each member that has exited for a reason that waiting cannot fix, by host.
        is_final: Whether this command has stopped retrying the login to all of the probe's hosts.
    """

    answer: ProbeAnswer
    reasons: dict[str, str] = field(default_factory=dict)
    verified_hash: VerifiedHash | None = None
    no_hash_reason: str = ""
    slow: tuple[str, ...] = ()
    exits: dict[str, str] = field(default_factory=dict)
    is_final: bool = False

    @property
    def unreachable(self) -> tuple[str, ...]:
        return tuple(self.reasons) if self.answer is ProbeAnswer.UNKNOWN else ()
