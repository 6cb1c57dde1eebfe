"""Parsers for the output of the shell functions in ``templates/host.sh``.

These functions run steps and report on markers. Their output is a few lines of words. Unknown lines are skipped,
because a login shell may print a banner.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.model.baseline import DataChange
from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, Output, SettleResult
from orchestrator.core.model.step_name import PhaseName, step_name, step_phase
from orchestrator.core.text import to_int
from orchestrator.reasons import InvalidValueError

QUERY_SEPARATOR = "looked\n"
"""The line that separates the results of actions from the output of a query in the same SSH call."""

RecordsByHost = Mapping[str, Sequence[ActionRecord]]
"""The markers of one run, by host."""

TIMED_OUT = 124
"""The exit status of coreutils ``timeout`` after it has killed the command."""
SIGNALLED = 128
"""The base of the exit status of a killed command. The shell adds the signal's number to it."""

_RUN = re.compile(r"[a-z0-9][a-z0-9-]{0,63}")
_ATTEMPT = re.compile(r"[0-9]{1,9}(-[a-z0-9]{1,32})?")


def parse_run(text: str) -> str:
    """Parse a run id that a host reports. Return an empty string if it is invalid.

    The check is strict, because the id becomes part of commands and paths.
    """
    run = text.strip()
    return run if _RUN.fullmatch(run) else ""


def parse_hold(text: str) -> str:
    """Parse the id of the run that has put a hold on a host, which keeps the host's systemd units from starting.

    Return `unknown` if the id is unreadable, or an empty string if there is no hold.
    """
    return parse_run(text) or ("unknown" if text.strip() else "")


def parse_bumps(text: str) -> int:
    """Parse the revisions to which earlier restores have increased (bumped) etcd's revision, and return the highest.

    Numbers with more than 15 digits are ignored as damaged. No cluster reaches such a revision, and a bump beyond it
    could exhaust etcd's revision counter.
    """
    return max((int(word) for word in text.split() if re.fullmatch(r"[0-9]{1,15}", word)), default=0)


def parse_attempts(text: str) -> dict[str, str]:
    """Parse `RUN ATTEMPT` lines into the newest attempt of each run on a host. Other lines are skipped."""
    attempts = {}
    for words in _split_words(text):
        match words:
            case [run, attempt] if parse_run(run) and _ATTEMPT.fullmatch(attempt):
                attempts[run] = attempt
    return attempts


def parse_changes(text: str) -> frozenset[DataChange]:
    """Parse the `RUN STEP` lines of the shell function ``data_changes``. Other lines are skipped."""
    changes = set()
    for words in _split_words(text):
        match words:
            case [run, step] if parse_run(run) and (name := step_name(step)):
                changes.add(DataChange(run=run, step=name.value))
    return frozenset(changes)


def was_killed(exit_code: int) -> bool:
    """Return whether the exit status means that a timeout or a signal killed the command."""
    return exit_code == TIMED_OUT or exit_code > SIGNALLED


@dataclass(frozen=True, slots=True)
class PartialUpload:
    """The size and sha256 of the part of an uploaded file that a host has received so far."""

    size_bytes: int
    sha256: str


def parse_settle(text: str) -> SettleResult:
    """Parse the output of the shell function ``settle``.

    Raises ValueError if the final status line is missing or a record is invalid.
    """
    records: list[ActionRecord] = []
    for words in _split_words(text):
        match words:
            case ["act", step, attempt, state, code]:
                records.append(_record(step, attempt, state, code))
            case ["act", *_]:
                raise InvalidValueError(f"invalid record of a step: {' '.join(words)}")
            case ["settled"]:
                return SettleResult(tuple(records))
            case ["fenced", newer]:
                return SettleResult(fenced_by=newer)
            case ["busy", step]:
                return SettleResult(busy_with=step)
    raise InvalidValueError("the host's response to settle is incomplete")


def parse_action_records(text: str) -> tuple[ActionRecord, ...]:
    """Parse the `act STEP ATTEMPT STATE EXIT` lines that ``settle`` and ``observe/run.sh`` print.

    A step with an unreadable result counts as having died, which means that it ended without a result. Other lines are
    skipped.
    """
    records = []
    for words in _split_words(text):
        if len(words) < 3 or words[0] != "act" or not _ATTEMPT.fullmatch(words[2]):
            continue
        try:
            records.append(_record(*words[1:]))
        except ValueError, TypeError:
            records.append(ActionRecord(words[1], attempt_number(words[2]), ActionState.DIED, None))
    return tuple(records)


def parse_action_output(output: Output) -> tuple[ActionOutcome, ...]:
    """Parse the output of the shell function ``act``, which runs actions, and of any query that followed the actions.

    The query's output is attached to the last outcome. Raises ValueError.
    """
    action_output, separator, query_stdout = output.stdout.partition(f"\n{QUERY_SEPARATOR}".encode())
    outcomes = parse_outcomes(action_output.decode("utf-8", "replace"))
    if separator and outcomes:
        return (
            *outcomes[:-1],
            replace(outcomes[-1], query_output=Output(output.exit_code, query_stdout, output.stderr)),
        )
    return outcomes


def count_succeeded(output: bytes) -> int:
    """Return how many actions have succeeded, from the beginning of the output of the shell function ``act``."""
    return output.partition(f"\n{QUERY_SEPARATOR}".encode())[0].split(b"\n").count(b"ended 0")


def parse_outcomes(text: str) -> tuple[ActionOutcome, ...]:
    """Parse the output of the shell function ``act`` into the outcome of each action.

    Return nothing if an action is still waiting or running. Raises ValueError.
    """
    outcomes: list[ActionOutcome] = []
    for block in re.split(r"\n(?! )", text):  # the log lines of an action start with a space
        line, *lines = block.split("\n ")
        log = "\n".join(lines)
        match line.split():
            case ["ended", code]:
                outcomes.append(_exit_outcome(int(code), log))
            case ["died", "-"]:
                outcomes.append(
                    ActionOutcome(ActionResult.DIED, None, log, "it was interrupted, and did not record a result")
                )
            case ["fenced", newer]:
                outcomes.append(ActionOutcome(ActionResult.FENCED, detail=fenced_message(newer)))
            case ["waiting" | "running", "-"]:
                return ()
            case ["refused"]:
                outcomes.append(ActionOutcome(ActionResult.FAILED, detail="the host could not start it"))
    if not outcomes:
        raise InvalidValueError("the host's response does not include the step's state")
    return tuple(outcomes)


def parse_upload_state(text: str) -> PartialUpload | ActionOutcome:
    """Parse the output of the shell functions ``part`` and ``finish``, which prepare and complete an upload.

    Return the partial file from which the upload continues, or the outcome of the upload. Raises ValueError.
    """
    for words in _split_words(text):
        match words:
            case ["have", size_bytes, sha256]:
                return PartialUpload(int(size_bytes), sha256)
            case ["whole"]:
                return ActionOutcome(ActionResult.DONE, 0)
            case ["wrong", sha256]:
                return ActionOutcome(ActionResult.FAILED, detail=f"the received file has sha256 {sha256}")
            case ["fenced", newer]:
                return ActionOutcome(ActionResult.FENCED, detail=fenced_message(newer))
            case ["busy"]:
                return ActionOutcome(ActionResult.FAILED, detail="another step held the host's lock for too long")
    raise InvalidValueError("the host's response does not include the upload's state")


def fenced_message(newer: str) -> str:
    return f"attempt {newer} has taken over this host"


def supersedes(attempt: str, current: str) -> bool:
    """Return whether ``attempt`` locks out the attempt ``current``.

    ``attempt`` is the id of the newest attempt that a host knows, or empty if there is none. An id has the form
    NUMBER-NONCE.
    """
    return attempt != current and attempt_number(attempt) >= attempt_number(current)


def attempt_number(attempt: str) -> int:
    """Return the number in an attempt id of the form NUMBER-NONCE, or 0 if there is none."""
    return to_int(attempt.partition("-")[0])


def _split_words(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines()]


def _record(step: str, attempt: str, state: str, code: str) -> ActionRecord:
    if not _ATTEMPT.fullmatch(attempt):
        raise InvalidValueError(f"{attempt!r} is not an attempt")
    return ActionRecord(step, attempt_number(attempt), ActionState(state), None if code == "-" else int(code))


def _exit_outcome(code: int, log: str) -> ActionOutcome:
    if code == 0:
        return ActionOutcome(ActionResult.DONE, 0, log)
    return ActionOutcome(
        ActionResult.FAILED, code, log, detail="it timed out" if code == TIMED_OUT else f"exit status {code}"
    )


def all_records(records: RecordsByHost) -> list[ActionRecord]:
    return [*on_host for on_host in records.values()]


def begun(records: Iterable[ActionRecord]) -> list[ActionRecord]:
    """Omit the steps that still wait for the host's lock. They have changed nothing."""
    return [record for record in records if record.state is not ActionState.WAITING]


def has_phase_started(records: RecordsByHost, phase: PhaseName) -> bool:
    """Return whether any step of the phase has started on any host."""
    return any(step_phase(record.step) is phase for record in begun(all_records(records)))


def had_plan(records: RecordsByHost) -> bool:
    """Return whether the markers show that a step of a plan has started.

    The backup, salvage and rehearsal commands also leave markers, but have no plan.
    """
    phases = {*PhaseName} - {PhaseName.STAGE}  # a salvage also runs a stage step, to get an etcd binary
    return any(record.step.partition(".")[0] in phases for record in all_records(records))
