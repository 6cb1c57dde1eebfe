"""How a side of a split brain is chosen. `diagnosis/test_rules.py` shows that no command chooses by itself."""

from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import backup_candidates
from orchestrator.core.checks.split import guard_backup
from orchestrator.errors import suggest_command
from tests.support.builders import RUN, altered, membership
from tests.unit.core.diagnosis.model import world_of
from tests.unit.core.diagnosis.observed import observe, raw_facts
from tests.unit.core.diagnosis.refusals import refusals


def at_revision(facts, revision, **changes):
    return altered(facts, live=replace(facts.member.live, revision=revision), **changes)


@pytest.mark.parametrize(
    ("host", "override", "expected"),
    [
        ("master-2", [], {"split-cluster"}),
        ("master-2", ["split-cluster"], set()),
        ("master-3", ["split-cluster"], {"quorum-missing"}),
    ],
)
def test_join_takes_the_override_only_if_one_side_remains(host, override, expected):
    observations = observe(world_of(("forced", "forced", "damaged")))
    assert refusals(suggest_command("join", host, override=override), observations) == expected


def test_backup_is_of_the_cluster_even_if_an_outsider_is_ahead():
    facts = raw_facts(world_of(("forced", "well", "well")))
    facts["master-1"] = at_revision(facts["master-1"], 10**6)
    assert [candidate.host for candidate in backup_candidates(membership(facts))] == ["master-2", "master-3"]
    (warning,) = guard_backup(membership(facts), ())
    assert warning.remedy.endswith("master-2, master-3")


@pytest.mark.parametrize(("revision", "has_split_sides"), [(500, False), (10**9 + 1, True)])
def test_restore_supersedes_only_data_from_before_it(revision, has_split_sides):
    facts = raw_facts(world_of(("forced", "well", "stopped")))
    facts["master-1"] = at_revision(facts["master-1"], 10**9 + 5, bumped_to=10**9)
    facts["master-2"] = at_revision(facts["master-2"], revision)
    assert bool(membership(facts).split_sides()) == has_split_sides


@pytest.mark.parametrize(("cluster_id", "has_split_sides"), [("new", False), ("c1", True)])
def test_restore_without_a_bump_is_known_by_its_run(cluster_id, has_split_sides):
    facts = raw_facts(world_of(("forced", "well", "stopped")))
    live = replace(facts["master-1"].member.live, cluster_id=cluster_id)
    facts["master-1"] = altered(facts["master-1"], live=live, attempts={RUN: "1"})
    assert bool(membership(facts).split_sides()) == has_split_sides
