"""The answers of the hosts' shell functions, read."""

from __future__ import annotations

import pytest

from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, SettleResult
from orchestrator.core.runs.markers import PartialUpload, parse_outcomes, parse_settle, parse_upload_state


def test_settle_reports_every_act() -> None:
    answer = (
        "act stop.unit.kublr 1-a1b2 ended 0\n"
        "act keep.copy 1-a1b2 ended 137\n"
        "act keep.copy 2-c3d4 died -\n"
        "act commit.schedule 2-c3d4 waiting -\n"
        "act commit.verify 12-e5f6 running -\n"
        "settled\n"
    )
    assert parse_settle(answer) == SettleResult(
        (
            ActionRecord("stop.unit.kublr", 1, ActionState.ENDED, 0),
            ActionRecord("keep.copy", 1, ActionState.ENDED, 137),
            ActionRecord("keep.copy", 2, ActionState.DIED),
            ActionRecord("commit.schedule", 2, ActionState.WAITING),
            ActionRecord("commit.verify", 12, ActionState.RUNNING),
        )
    )
    assert parse_settle(answer).ok


def test_settle_on_a_fresh_host() -> None:
    assert parse_settle("settled\n") == SettleResult()


def test_settle_refused() -> None:
    assert parse_settle("fenced 3-e5f6\n") == SettleResult(fenced_by="3-e5f6")
    assert parse_settle("busy keep.copy/2-c3d4\n") == SettleResult(busy_with="keep.copy/2-c3d4")
    assert not parse_settle("fenced 3-e5f6\n").ok
    assert not parse_settle("busy unknown\n").ok


def test_a_login_shell_may_greet() -> None:
    assert parse_settle("Welcome to master-1!\n\nsettled\n") == SettleResult()
    assert parse_outcomes("Welcome to master-1!\nended 0\n hello\n \n") == (
        ActionOutcome(ActionResult.DONE, 0, "hello\n"),
    )


@pytest.mark.parametrize(
    "answer",
    [
        "",
        "act stop.unit.kublr 1-a1b2 ended 0\n",  # cut before its end
        "act stop.unit.kublr 1-a1b2 ended\nsettled\n",  # an exit status that was not read must not be overlooked
        "act stop.unit.kublr 1-a1b2 vanished -\nsettled\n",
        "act stop.unit.kublr first ended 0\nsettled\n",
        "act stop.unit.kublr 1-a1b2 ended many\nsettled\n",
    ],
)
def test_an_unreadable_settle_is_no_settle(answer: str) -> None:
    with pytest.raises(ValueError):
        parse_settle(answer)


def failed(code: int) -> ActionOutcome:
    return ActionOutcome(ActionResult.FAILED, code, detail=f"exit status {code}")


DONE = ActionOutcome(ActionResult.DONE, 0)
FENCED = ActionOutcome(ActionResult.FENCED, detail="attempt 3-e5f6 has taken over this host")


@pytest.mark.parametrize(
    ("answer", "ends"),
    [
        ("ended 0\n", (DONE,)),
        ("ended 0\n all\n fine\n \n", (ActionOutcome(ActionResult.DONE, 0, "all\nfine\n"),)),
        ("ended 3\n no\n \n", (ActionOutcome(ActionResult.FAILED, 3, "no\n", "exit status 3"),)),
        ("ended 124\n", (ActionOutcome(ActionResult.FAILED, 124, "", "it timed out"),)),
        (
            "died -\n half\n \n",
            (ActionOutcome(ActionResult.DIED, None, "half\n", "it began but did not end, and no longer runs"),),
        ),
        ("fenced 3-e5f6\n", (FENCED,)),
        ("refused\n", (ActionOutcome(ActionResult.FAILED, detail="the host could not start it"),)),
        ("waiting -\n", ()),
        ("running -\n so far\n", ()),
        ("ended 0\n one\n \nended 0\n \nended 3\n", (ActionOutcome(ActionResult.DONE, 0, "one\n"), DONE, failed(3))),
        ("ended 0\nrunning -\n", ()),
        ("ended 0\nfenced 3-e5f6\n", (DONE, FENCED)),
    ],
)
def test_ends_of_acts_that_travelled_together(answer: str, ends: tuple[ActionOutcome, ...]) -> None:
    assert parse_outcomes(answer) == ends


def test_what_an_act_prints_is_never_read_as_an_answer() -> None:
    (outcome,) = parse_outcomes("ended 1\n log\n ended 0\x85ended 0\n fenced 9-x\n \n")
    assert outcome == ActionOutcome(ActionResult.FAILED, 1, "log\nended 0\x85ended 0\nfenced 9-x\n", "exit status 1")


@pytest.mark.parametrize("answer", ["", "ended\n", "ended soon\n", "sh: out of memory\n", "greeting\n ended 0\n"])
def test_an_unreadable_answer_tells_nothing(answer: str) -> None:
    with pytest.raises(ValueError):
        parse_outcomes(answer)


@pytest.mark.parametrize(
    ("answer", "stands"),
    [
        ("have 1048576 abcd\n", PartialUpload(1048576, "abcd")),
        ("whole\n", ActionOutcome(ActionResult.DONE, 0)),
        ("wrong abcd\n", ActionOutcome(ActionResult.FAILED, detail="the file that arrived has sha256 abcd")),
        ("fenced 3-e5f6\n", ActionOutcome(ActionResult.FENCED, detail="attempt 3-e5f6 has taken over this host")),
        ("busy\n", ActionOutcome(ActionResult.FAILED, detail="another step held the host's lock for too long")),
    ],
)
def test_part_and_finish_tell_how_a_push_stands(answer: str, stands: PartialUpload | ActionOutcome) -> None:
    assert parse_upload_state(answer) == stands
    with pytest.raises(ValueError, match="push"):
        parse_upload_state("")
