"""Evaluating a round of probes: unreachable hosts and clock offsets."""

import pytest

from harness.next_steps import choices_of
from orchestrator.cli.choices import render_remedy
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.engine.observe import _clock_offset_s, raise_if_unreachable
from orchestrator.errors import LoginError, OrchestratorError, UnreachableError, suggest_command, suggest_retry


def failed_output(failure: Failure, detail: str = "") -> Output:
    return Output(None, failure=failure, detail=detail)


@pytest.mark.parametrize(
    ("failures", "error", "code", "remedy"),
    [
        ((Failure.UNREACHABLE,), UnreachableError, 4, "--without HOST"),
        ((Failure.HOST_KEY,), UnreachableError, 4, ""),
        ((Failure.LOGIN,), LoginError, 12, "correct the login"),
        ((Failure.SUDO, Failure.LOGIN), LoginError, 12, "correct the login"),
        ((Failure.LOGIN, Failure.UNREACHABLE), UnreachableError, 4, "--without HOST"),
    ],
)
def test_failed_masters_raise_matching_error_and_remedy(
    failures: tuple[Failure, ...], error: type[OrchestratorError], code: int, remedy: str
) -> None:
    outputs = {f"master-{number}": failed_output(failure, "why") for number, failure in enumerate(failures)}
    with pytest.raises(error) as raised:
        raise_if_unreachable(outputs)
    assert raised.value.exit_code == code
    assert raised.value.message.startswith(f"{', '.join(outputs)}: why")
    assert remedy in raised.value.message
    assert "connection" not in raised.value.message or remedy == "--without HOST"
    assert raised.value.next_step == (suggest_command("check") if Failure.UNREACHABLE in failures else None)
    assert render_remedy(raised.value, choices_of("check"), "i.yml") == ""


def test_slow_master_is_not_reported_as_lost() -> None:
    slow = Output(None, failure=Failure.TIMEOUT, detail="observe/host.sh took longer than 300 s", limit_s=300)
    with pytest.raises(UnreachableError, match="overloaded") as raised:
        raise_if_unreachable({"master-1": slow})
    assert "--without" not in raised.value.message
    assert raised.value.next_step == suggest_retry(host_timeout="1500")


@pytest.mark.parametrize(
    ("first", "last", "offset_s"),
    [
        ("100.2", "100.8", 0.0),  # both are between the laptop's two readings
        ("102.5", "103.0", 2.0),  # ahead: the script finished 2 s after the response arrived
        ("97.0", "97.5", -3.0),  # behind: the script started 3 s before the query was sent
        ("", "100.8", float("nan")),
        ("soon", "100.8", float("nan")),
    ],
)
def test_clock_offset_excludes_network_delay(first: str, last: str, offset_s: float) -> None:
    assert _clock_offset_s({"clock_first": first, "clock_last": last}, before=100.0, after=101.0) == pytest.approx(
        offset_s, nan_ok=True
    )


def test_each_cause_of_failure_has_one_line() -> None:
    causes = {"m1": "no key", "m2": "refused", "m3": "no key"}
    with pytest.raises(LoginError, match=r"^cannot examine 3 hosts:\n  m1, m3: no key\n  m2: refused\n"):
        raise_if_unreachable({name: failed_output(Failure.LOGIN, cause) for name, cause in causes.items()})
