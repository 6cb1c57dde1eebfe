"""The findings, the error and the fleet's word agree with the verdict."""

import pytest

from orchestrator.app.fleet.actions import check_outcome
from orchestrator.app.fleet.dispatch import fleet_error
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.findings import cause_findings
from orchestrator.core.model.finding import block, unchecked, warn
from orchestrator.core.report.check.result import CheckResult, blocker_error, health_error
from orchestrator.core.report.fleet import ClusterResult
from tests.support.builders import inventory, masters
from tests.support.observations import observations

SERVING = masters(quorum=True)
SITUATIONS = {
    "fine": observations(SERVING),
    "too large to compare": observations(SERVING, comparison=[unchecked("data-differs", "", "too large", "")]),
    "untested": observations(SERVING, host_health={}),
    "down": observations(masters()),
    "lost": observations({"master-1": masters()["master-1"]}, inventory().leave_out(["master-2", "master-3"])),
    "asked about a restore": observations(SERVING, snapshot="a.db"),
}


def checked(situation, *findings):
    diagnosis = diagnose(SITUATIONS[situation], findings)
    return CheckResult((*cause_findings(diagnosis.state), *findings), tuple(SERVING), diagnosis)


@pytest.mark.parametrize(
    ("situation", "is_shown"), [("fine", False), ("down", False), ("lost", True), ("asked about a restore", True)]
)
def test_warning_about_a_restore_is_printed_only_with_one(situation, is_shown):
    warning = warn("no-bump", "master-1", "the tool cannot bump", "")
    result = checked(situation, warning)
    assert result.further_findings == ([warning] if is_shown else [])
    assert warning in result.document().findings


@pytest.mark.parametrize(
    ("situation", "words"),
    [("fine", "no restore is needed now"), ("down", "follow the diagnosis"), ("lost", "a restore is blocked")],
)
def test_error_agrees_with_the_verdict(situation, words):
    error = blocker_error(checked(situation, block("volumes-hook", "", "not set", "")).diagnosis)
    assert words in error.message
    assert error.exit_code == 3


@pytest.mark.parametrize(
    ("situation", "word"),
    [("fine", "good"), ("too large to compare", "good"), ("untested", "unconfirmed"), ("down", "unhealthy")],
)
def test_poor_health_fails_only_on_request(situation, word):
    result = checked(situation)
    verdict = check_outcome(result).verdict
    assert verdict == word
    assert fleet_error([ClusterResult(cluster="a", inventory="a.yml", what="", verdict=verdict)]) is None
    assert (health_error(result.diagnosis) is None) == (word == "good")


@pytest.mark.parametrize(("situation", "is_warned"), [("fine", False), ("down", True), ("lost", True)])
def test_warns_against_rebooting_the_workers_while_etcd_is_down(situation, is_warned):
    diagnosis = checked(situation).document().diagnosis
    assert ("Do not reboot the workers before the restore" in diagnosis) == is_warned
