"""Lost revisions are counted only within one history."""

import pytest

from orchestrator.core.hosts.history import revisions_since_restore
from orchestrator.core.model.cost import Cost
from orchestrator.core.plans.summary import describe_data_loss
from tests.support.builders import altered, masters, snapshot_facts

SNAPSHOT = snapshot_facts().model_copy(update={"newest_renewal_utc": "1970-01-01T00:01:40+00:00"})


@pytest.mark.parametrize(
    ("placed_s", "one_history", "expected"),
    [
        pytest.param((50, 50, 50), True, ": 2,809 revisions", id="never restored"),
        pytest.param((50, 50, 150), True, ": 2,809 revisions", id="one member joined"),
        pytest.param((150, 150, 150), True, "restored since, so the amount is unknown", id="the keys hide a restore"),
        pytest.param((50, 50, 50), False, "different history, so the amount is unknown", id="the keys show a restore"),
    ],
)
def test_revisions_are_not_subtracted_across_a_restore(placed_s, one_history, expected):
    hosts = zip(masters(quorum=True).values(), placed_s, strict=True)
    facts_by_host = {facts.host: altered(facts, data_placed_s=at_s) for facts, at_s in hosts}
    (loss,) = describe_data_loss(SNAPSHOT, facts_by_host, cost=Cost(one_history=one_history))
    assert loss.describe().endswith(expected)


@pytest.mark.parametrize(
    ("began_s", "placed_s", "expected"),
    [
        pytest.param(140, 150, 246, id="the restore has placed the data"),
        pytest.param(140, 900, None, id="somebody has replaced the data since"),
        pytest.param(40, 50, None, id="the snapshot is younger than the restore"),
    ],
)
def test_revisions_are_counted_from_the_restore_that_began_the_live_history(began_s, placed_s, expected):
    hosts = [altered(facts, data_placed_s=placed_s) for facts in masters(quorum=True).values()]
    restored = hosts[0].member.revision - 246
    assert revisions_since_restore(SNAPSHOT, hosts, restored, began_s, began_s + 30) == expected
