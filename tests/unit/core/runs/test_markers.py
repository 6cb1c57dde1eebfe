"""Parsing the output of the shell functions that manage markers on hosts."""

import pytest

from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, SettleResult
from orchestrator.core.runs.markers import PartialUpload, parse_outcomes, parse_settle, parse_upload_state, supersedes


def test_settle_reports_every_action() -> None:
    output = (
        "act stop.unit.kublr 1-a1b2 ended 0\n"
        "act keep.copy 1-a1b2 ended 137\n"
        "act keep.copy 2-c3d4 died -\n"
        "act commit.schedule 2-c3d4 waiting -\n"
        "act commit.verify 12-e5f6 running -\n"
        "settled\n"
    )
    assert parse_settle(output) == SettleResult(
        (
            ActionRecord("stop.unit.kublr", 1, ActionState.ENDED, 0),
            ActionRecord("keep.copy", 1, ActionState.ENDED, 137),
            ActionRecord("keep.copy", 2, ActionState.DIED),
            ActionRecord("commit.schedule", 2, ActionState.WAITING),
            ActionRecord("commit.verify", 12, ActionState.RUNNING),
        )
    )
    assert parse_settle(output).ok


def test_settle_on_fresh_host() -> None:
    assert parse_settle("settled\n") == SettleResult()


def test_settle_refused() -> None:
    assert parse_settle("fenced 3-e5f6\n") == SettleResult(fenced_by="3-e5f6")
    assert parse_settle("busy keep.copy/2-c3d4\n") == SettleResult(busy_with="keep.copy/2-c3d4")
    assert not parse_settle("fenced 3-e5f6\n").ok
    assert not parse_settle("busy unknown\n").ok


def test_login_banner_is_ignored() -> None:
    assert parse_settle("Welcome to master-1!\n\nsettled\n") == SettleResult()
    assert parse_outcomes("Welcome to master-1!\nended 0\n hello\n \n") == (
        ActionOutcome(ActionResult.DONE, 0, "hello\n"),
    )


@pytest.mark.parametrize(
    "output",
    [
        "",
        "act stop.unit.kublr 1-a1b2 ended 0\n",  # truncated
        "act stop.unit.kublr 1-a1b2 ended\nsettled\n",  # an exit status that was not read must not be overlooked
        "act stop.unit.kublr 1-a1b2 vanished -\nsettled\n",
        "act stop.unit.kublr first ended 0\nsettled\n",
        "act stop.unit.kublr 1-a1b2 ended many\nsettled\n",
    ],
)
def test_malformed_settle_output_raises(output: str) -> None:
    with pytest.raises(ValueError):
        parse_settle(output)


def failed(code: int) -> ActionOutcome:
    return ActionOutcome(ActionResult.FAILED, code, detail=f"exit status {code}")


DONE = ActionOutcome(ActionResult.DONE, 0)
FENCED = ActionOutcome(ActionResult.FENCED, detail="attempt 3-e5f6 has taken over this host")


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ("ended 0\n", (DONE,)),
        ("ended 0\n all\n fine\n \n", (ActionOutcome(ActionResult.DONE, 0, "all\nfine\n"),)),
        ("ended 3\n no\n \n", (ActionOutcome(ActionResult.FAILED, 3, "no\n", "exit status 3"),)),
        ("ended 124\n", (ActionOutcome(ActionResult.FAILED, 124, "", "it timed out"),)),
        (
            "died -\n half\n \n",
            (ActionOutcome(ActionResult.DIED, None, "half\n", "it was interrupted, and did not record a result"),),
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
def test_outcomes_of_batched_actions(output: str, expected: tuple[ActionOutcome, ...]) -> None:
    assert parse_outcomes(output) == expected


def test_action_output_is_never_parsed_as_status() -> None:
    (outcome,) = parse_outcomes("ended 1\n log\n ended 0\x85ended 0\n fenced 9-x\n \n")
    assert outcome == ActionOutcome(ActionResult.FAILED, 1, "log\nended 0\x85ended 0\nfenced 9-x\n", "exit status 1")


@pytest.mark.parametrize("output", ["", "ended\n", "ended soon\n", "sh: out of memory\n", "greeting\n ended 0\n"])
def test_malformed_outcome_raises(output: str) -> None:
    with pytest.raises(ValueError):
        parse_outcomes(output)


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ("have 1048576 abcd\n", PartialUpload(1048576, "abcd")),
        ("whole\n", ActionOutcome(ActionResult.DONE, 0)),
        ("wrong abcd\n", ActionOutcome(ActionResult.FAILED, detail="the received file has sha256 abcd")),
        ("fenced 3-e5f6\n", ActionOutcome(ActionResult.FENCED, detail="attempt 3-e5f6 has taken over this host")),
        ("busy\n", ActionOutcome(ActionResult.FAILED, detail="another step held the host's lock for too long")),
    ],
)
def test_upload_state_is_parsed(output: str, expected: PartialUpload | ActionOutcome) -> None:
    assert parse_upload_state(output) == expected
    with pytest.raises(ValueError, match="upload"):
        parse_upload_state("")


@pytest.mark.parametrize(
    ("other", "locks_out"), [("", False), ("1-ffff", False), ("2-c3d4", False), ("2-a1b2", True), ("10-a1b2", True)]
)
def test_only_a_newer_or_competing_attempt_locks_out(other: str, locks_out: bool) -> None:
    assert supersedes(other, "2-c3d4") is locks_out
