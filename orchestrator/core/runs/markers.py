"""Parsers for the answers of the shell functions in ``templates/host.sh``.

Each answer is a few lines of words. Other lines are skipped: a login shell may print a greeting.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, Output, SettleResult
from orchestrator.core.text import to_int

LOOKED = "looked\n"
"""What a host prints between the ends of acts and the answer to the look that travelled with them."""

Records = Mapping[str, Sequence[ActionRecord]]
"""The markers of one run, by host."""

TIMED_OUT = 124
"""The exit status of coreutils ``timeout`` after it has ended the command."""
_SIGNALLED = 128
"""The shell's exit status for a command that a signal ended is this plus the signal's number."""

_RUN = re.compile(r"[a-z0-9][a-z0-9-]{0,63}")
_ATTEMPT = re.compile(r"[0-9]{1,9}(-[a-z0-9]{1,32})?")


def parse_run(text: str) -> str:
    """Return the id of a run as a host tells it, empty if it is not one: it becomes part of commands and of paths."""
    found = text.strip()
    return found if _RUN.fullmatch(found) else ""


def parse_hold(text: str) -> str:
    """Return the run that holds a host's units down; `unknown` if its id cannot be read, empty if there is none."""
    return parse_run(text) or ("unknown" if text.strip() else "")


def parse_bumps(text: str) -> int:
    """Parse revisions to which plans bump -> the newest one. No cluster has written a number of more than 15 digits: it
    is damaged, and a bump past it would leave etcd's counter no room."""
    return max((int(word) for word in text.split() if re.fullmatch(r"[0-9]{1,15}", word)), default=0)


def parse_attempts(text: str) -> dict[str, str]:
    """Parse lines of `RUN ATTEMPT` -> the newest attempt of each run on a host. Other lines are skipped."""
    pairs = [line.split() for line in text.splitlines()]
    return {pair[0]: pair[1] for pair in pairs if len(pair) == 2 and parse_run(pair[0]) and _ATTEMPT.fullmatch(pair[1])}


def was_cut_off(exit_code: int) -> bool:
    """Whether a timeout or a signal ended the program."""
    return exit_code == TIMED_OUT or exit_code > _SIGNALLED


@dataclass(frozen=True, slots=True)
class Part:
    """The part of a pushed file that a host has: its length in bytes and its sha256."""

    size_bytes: int
    sha256: str


def parse_settle(text: str) -> SettleResult:
    """Parse the answer of ``settle``. Raises ValueError if its last line is missing, or a record cannot be read."""
    records: list[ActionRecord] = []
    for words in _lines(text):
        match words:
            case ["act", step, attempt, state, code]:
                records.append(_record(step, attempt, state, code))
            case ["act", *_]:
                raise ValueError(f"invalid record of a step: {' '.join(words)}")
            case ["settled"]:
                return SettleResult(tuple(records))
            case ["fenced", newer]:
                return SettleResult(fenced_by=newer)
            case ["busy", step]:
                return SettleResult(busy_with=step)
    raise ValueError("the host's answer to settle is incomplete")


def parse_acts(text: str) -> tuple[ActionRecord, ...]:
    """Parse lines of `act STEP ATTEMPT STATE EXIT`, which ``settle`` and ``observe/run.sh`` print.

    A step whose end cannot be read has begun and counts as died. Other lines are skipped.
    """
    found = []
    for words in _lines(text):
        if len(words) < 3 or words[0] != "act" or not _ATTEMPT.fullmatch(words[2]):
            continue
        try:
            found.append(_record(*words[1:]))
        except (ValueError, TypeError):
            found.append(ActionRecord(words[1], number(words[2]), ActionState.DIED, None))
    return tuple(found)


def parse_acted(output: Output) -> tuple[ActionOutcome, ...]:
    """Parse the answer of ``act`` and of the look that followed it, if one did. Raises ValueError."""
    said, looked, answer = output.stdout.partition(f"\n{LOOKED}".encode())
    ends = parse_ends(said.decode("utf-8", "replace"))
    if looked and ends:
        return (*ends[:-1], replace(ends[-1], query_output=Output(output.exit_code, answer, output.stderr)))
    return ends


def parse_ends(text: str) -> tuple[ActionOutcome, ...]:
    """Parse the answer of ``act``: how each act ended; empty if one still waits or runs. Raises ValueError."""
    ends: list[ActionOutcome] = []
    for part in re.split(r"\n(?! )", text):  # a log's lines begin with a blank
        line, *lines = part.split("\n ")
        log = "\n".join(lines)
        match line.split():
            case ["ended", code]:
                ends.append(_ended(int(code), log))
            case ["died", "-"]:
                ends.append(ActionOutcome(ActionResult.DIED, None, log, "it began but did not end, and no longer runs"))
            case ["fenced", newer]:
                ends.append(ActionOutcome(ActionResult.FENCED, detail=fenced(newer)))
            case ["waiting" | "running", "-"]:
                return ()
            case ["refused"]:
                ends.append(ActionOutcome(ActionResult.FAILED, detail="the host could not start it"))
    if not ends:
        raise ValueError("the host's answer has no state of the step")
    return tuple(ends)


def parse_part(text: str) -> Part | ActionOutcome:
    """Parse the answer of ``part`` or ``finish``: the part to continue from, or how the push ended. Raises
    ValueError."""
    for words in _lines(text):
        match words:
            case ["have", size_bytes, sha256]:
                return Part(int(size_bytes), sha256)
            case ["whole"]:
                return ActionOutcome(ActionResult.DONE, 0)
            case ["wrong", sha256]:
                return ActionOutcome(ActionResult.FAILED, detail=f"the file that arrived has sha256 {sha256}")
            case ["fenced", newer]:
                return ActionOutcome(ActionResult.FENCED, detail=fenced(newer))
            case ["busy"]:
                return ActionOutcome(ActionResult.FAILED, detail="another step held the host's lock for too long")
    raise ValueError("the host's answer has no state of the push")


def fenced(newer: str) -> str:
    """The reason to show if a newer attempt has fenced this one."""
    return f"attempt {newer} has taken over this host"


def is_later(attempt: str, mine: str) -> bool:
    """Whether ``attempt``, a host's newest (NUMBER-NONCE, or empty for none), fences ``mine``."""
    return attempt != mine and number(attempt) >= number(mine)


def number(attempt: str) -> int:
    return to_int(attempt.partition("-")[0])


def _lines(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines()]


def _record(step: str, attempt: str, state: str, code: str) -> ActionRecord:
    if not _ATTEMPT.fullmatch(attempt):
        raise ValueError(f"{attempt!r} is not an attempt")
    return ActionRecord(step, number(attempt), ActionState(state), None if code == "-" else int(code))


def _ended(code: int, log: str) -> ActionOutcome:
    if code == 0:
        return ActionOutcome(ActionResult.DONE, 0, log)
    return ActionOutcome(
        ActionResult.FAILED, code, log, detail="it timed out" if code == TIMED_OUT else f"exit status {code}"
    )
