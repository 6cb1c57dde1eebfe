"""A second etcd, for Events, keeps the API servers from working."""

import pytest

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.evidence.queries import needs_evidence
from orchestrator.core.diagnosis.evidence.traces import Traces
from tests.unit.core.diagnosis.second_etcd import EXITS, LOCAL, NOT_READY, POD, REFUSED, REMOTE, observe


@pytest.mark.parametrize(
    ("situation", "place"),
    [
        ({}, POD.path),
        ({"listens": (2379, 2389)}, POD.path),
        ({"response": "[-]informer-sync failed: reason withheld"}, POD.path),
        ({"response": "", "log": EXITS}, POD.path),
        ({"pods": (), "units": "/etc/etcd.service\n/etc/etcd-events.service"}, "the unit etcd-events.service"),
        ({"pods": ()}, "whose pod or unit was not found"),
        ({"pods": (), "override": REMOTE, "response": "", "log": REFUSED + EXITS}, "on 10.9.0.1, 10.9.0.2"),
    ],
)
def test_flag_endpoint_and_place_are_named_without_unrelated_changes(situation, place):
    observed = observe(**situation)
    diagnosis = diagnose(observed)

    for text in ("--etcd-servers-overrides", situation.get("override", LOCAL), place, "needs no restore"):
        assert text in diagnosis.text
    assert diagnosis.next_step
    assert not needs_evidence(Traces(observed, diagnosis.state), diagnosis.verdict)


@pytest.mark.parametrize(
    "situation",
    [
        {"response": "[-]informer-sync failed: reason withheld", "listens": (2379, 2389)},
        {"response": f"[-]etcd failed: reason withheld {NOT_READY}"},
        {"response": "", "log": "Error: unknown flag: --bad"},
        {"response": "", "log": REFUSED.splitlines()[0], "override": REMOTE},
    ],
)
def test_second_etcd_is_not_blamed_for_another_fault(situation):
    assert "second etcd" not in diagnose(observe(**situation)).text
