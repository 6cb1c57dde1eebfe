"""A plan's headline says that etcd has no quorum, so its diagnosis adds only what is new."""

from copy import replace

import pytest

from orchestrator.core.diagnosis.findings import verdict_findings
from orchestrator.core.model.finding import Severity
from tests.support.builders import altered, masters
from tests.unit.core.diagnosis.outages import decision, logged, without_quorum

EMPTY = {name: altered(facts, members_on_disk=()) for name, facts in masters().items() if name != "master-1"}


@pytest.mark.parametrize("snapshot", ["", "a.db"])
@pytest.mark.parametrize(
    ("facts", "changes"),
    [
        (masters(), {}),
        (without_quorum(), {}),
        (without_quorum() | EMPTY, {}),
        (masters(), {"symptoms": logged("zeroed-database")}),
    ],
)
def test_the_lost_quorum_is_said_once_and_no_advice_is_dropped(facts, changes, snapshot):
    diagnosis = decision(facts, snapshot=snapshot, **changes)

    (whole,) = verdict_findings(diagnosis)
    (brief,) = verdict_findings(diagnosis, knows_lost_quorum=True)

    assert "no quorum" in whole.what
    if whole.remedy or diagnosis.first_cause:
        assert brief.severity is Severity.WARN
        assert "etcd has no quorum" not in brief.what
        for advice in (whole.remedy, *diagnosis.first_cause):
            assert advice in brief.what + brief.remedy
    else:
        assert brief == replace(whole, severity=Severity.INFO)
