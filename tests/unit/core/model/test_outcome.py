import pytest

from orchestrator.core.model.outcome import Failure, Output


@pytest.mark.parametrize(
    ("output", "reason"),
    [
        (Output(None, failure=Failure.TIMEOUT, detail="no response for 8 s"), "no response for 8 s"),
        (Output(None, failure=Failure.TIMEOUT), "timeout"),
        (Output(1, b"a secret", b"cat: x: No such file\n"), "cat: x: No such file"),
        (Output(1, b"a secret", b" \n"), "exit 1"),
        (Output(1, stderr=b"one\n\x1b[2Jtwo"), "one ?[2Jtwo"),
    ],
)
def test_reason_is_the_best_explanation_and_never_standard_output(output, reason):
    assert output.reason == reason


def test_reason_keeps_the_end_of_a_long_error_message():
    reason = Output(1, stderr=b"warning\n" * 10_000 + b"disk full").reason
    assert len(reason) <= 1000
    assert reason.endswith("disk full")
