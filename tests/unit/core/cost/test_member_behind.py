"""A salvaged snapshot can be ahead of the member that it came from."""

from dataclasses import replace

import pytest

from orchestrator.core.cost.live_keys import is_only_behind
from tests.support.builders import REVISION, altered, masters, snapshot_facts


@pytest.mark.parametrize("change", [{}, {"has_quorum": True}, {"kube_system_uid": "b"}, {"revision": REVISION + 1}])
def test_member_without_a_quorum_is_not_taken_for_another_cluster(change):
    facts = masters(quorum=True)["master-1"]
    live = replace(facts.member.live, has_quorum=False, revision=REVISION - 2, kube_system_uid="a")
    snapshot = snapshot_facts().model_copy(update={"kube_system_uid": "a"})
    assert is_only_behind(altered(facts, live=replace(live, **change)), snapshot) == (not change)
