import pytest

from orchestrator.core.applications.live_evidence import LiveEvidence
from tests.unit.core.applications.objects import store

OBJECTS = store([])
FIRST = LiveEvidence()
RESTORED = LiveEvidence(may_be_restored=True)
QUESTIONS = ("has_last_writes", "continues_snapshot", "shows_present", "may_be_outdated")


@pytest.mark.parametrize(
    ("evidence", "expected"),
    [
        (FIRST.current(OBJECTS), ["has_last_writes", "continues_snapshot", "shows_present"]),
        (FIRST.lagging(OBJECTS, "no quorum"), ["continues_snapshot"]),
        (FIRST.lagging(OBJECTS, ""), ["continues_snapshot"]),
        (FIRST.current(OBJECTS).missing("it is gone"), []),
        (RESTORED.current(OBJECTS), ["has_last_writes"]),
        (RESTORED.lagging(OBJECTS, "no quorum"), []),
        (RESTORED.current(OBJECTS).outdated("pods are parked"), ["may_be_outdated"]),
        (RESTORED, ["may_be_outdated"]),
    ],
)
def test_the_table_of_questions(evidence, expected):
    assert [question for question in QUESTIONS if getattr(evidence, question)] == expected
