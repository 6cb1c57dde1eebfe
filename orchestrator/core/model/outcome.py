"""Commands for hosts, hosts' answers, and how acts end."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.model.proof import Proof

MAX_OUTPUT_BYTES = 8 << 20
"""What a host may say, if it is not too heavy (`parse_limit.py`). A page of keys, or the addresses of 10,000 Services,
has 2 MB."""


@dataclass(frozen=True, slots=True)
class Command:
    """One program on one host. ``argv`` is quoted in one place only, the ssh adapter.

    With a ``script`` (a text for ``sh``), ``argv[0]`` is the script's name, the rest are its arguments, and
    ``values`` are set as variables before it runs. ``leaves_daemon`` marks a command that starts services: it must not
    pass the host's lock on to them, or the lock would stay taken as long as they live. A look with ``file_bytes``
    prints no words but a file, of at most that size.
    """

    argv: tuple[str, ...]
    script: str = ""
    values: Mapping[str, str] = field(default_factory=dict)
    timeout_s: float = 60.0
    as_root: bool = True
    leaves_daemon: bool = False
    file_bytes: int = 0

    @property
    def words(self) -> tuple[str, ...]:
        """The command for a reader: the name, the values that are not empty, and the arguments."""
        values = (f"{name}={value}" for name, value in sorted(self.values.items()) if value)
        return (self.argv[0], *values, *self.argv[1:])


class Failure(StrEnum):
    """Why a host gave no answer."""

    UNREACHABLE = "unreachable"
    HOST_KEY = "host-key"
    LOGIN = "login"
    SUDO = "sudo"
    TIMEOUT = "timeout"
    TOO_LONG = "too-long"


@dataclass(frozen=True, slots=True)
class Output:
    """The answer to a look. ``exit_code`` is None exactly when ``failure`` says why there is none. After a
    timeout, ``limit_s`` is the limit that was missed."""

    exit_code: int | None
    stdout: bytes = b""
    stderr: bytes = b""
    failure: Failure | None = None
    detail: str = ""
    limit_s: float = 0.0

    @property
    def text(self) -> str:
        """Standard output as text; bytes that are not UTF-8 are replaced."""
        return self.stdout.decode("utf-8", "replace")


class ActionResult(StrEnum):
    """How an act ended, as far as the laptop can know."""

    DONE = "done"
    FAILED = "failed"
    DIED = "died"  # started, has no end and no longer runs: a reboot or a kill
    FENCED = "fenced"  # a later attempt has taken the host
    LOST = "lost"  # the host stopped answering; the act may still be running there


@dataclass(frozen=True, slots=True)
class ActionOutcome:
    """How one act ended. A host's failure is a value, never an exception. ``seen`` is the answer to a look that
    travelled with it."""

    result: ActionResult
    exit_code: int | None = None
    log: str = ""
    detail: str = ""
    query_output: Output | None = None

    @property
    def last_line(self) -> str:
        """The last line that the act has printed; without one, what else is known of its end."""
        return (self.log.strip().splitlines()[-1:] or [self.detail])[0]


class ActionState(StrEnum):
    """What a step's markers say about one attempt at it."""

    WAITING = "waiting"  # handed over, not yet begun
    RUNNING = "running"
    ENDED = "ended"
    DIED = "died"


@dataclass(frozen=True, slots=True)
class ActionRecord:
    """One attempt at one step, read from the markers on its host."""

    step: str
    attempt: int
    state: ActionState
    exit_code: int | None = None


@dataclass(frozen=True, slots=True)
class SettleResult:
    """A host's answer to settle: no act of an older attempt runs there, or the reason why it could not settle.

    ``fenced_by`` is the newer attempt that refused us; ``busy_with`` the step whose act still holds the lock.
    """

    records: tuple[ActionRecord, ...] = ()
    fenced_by: str = ""
    busy_with: str = ""
    failure: Failure | None = None
    detail: str = ""

    @property
    def ok(self) -> bool:
        return not (self.fenced_by or self.busy_with or self.failure)


class Answer(StrEnum):
    YES = "yes"
    NO = "no"  # not yet
    WRONG = "wrong"  # and waiting will not help
    UNKNOWN = "unknown"  # a host did not answer


@dataclass(frozen=True, slots=True)
class ProbeVerdict:
    """A judge's verdict on the answers to a probe.

    ``reasons`` is per host. ``slow`` are the hosts that are reachable, but did not answer within the time limit.
    ``proof`` is set if etcd members were proven. ``late_reason`` says why a single member can be proven only by
    comparison with the others.
    """

    answer: Answer
    reasons: dict[str, str] = field(default_factory=dict)
    proof: Proof | None = None
    late_reason: str = ""
    slow: tuple[str, ...] = ()

    @property
    def unreachable(self) -> tuple[str, ...]:
        """The hosts whose answer is missing."""
        return tuple(self.reasons) if self.answer is Answer.UNKNOWN else ()
