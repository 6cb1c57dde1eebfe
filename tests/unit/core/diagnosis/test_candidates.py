"""`check` offers only data that can be used, and asks only if it differs."""

from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.data_summary import DataSummary, DataSummaryReader
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.observations.symptoms import FileReading, Symptoms, WalFiles
from orchestrator.core.diagnosis.state import Data, Flaw
from orchestrator.core.diagnosis.verdict import decide
from orchestrator.core.report.check.cluster_state import candidate_rows
from orchestrator.core.text import format_utc
from orchestrator.etcd import wire
from tests.support.builders import altered, masters, snapshot_facts
from tests.support.observations import NOW_S, observations
from tests.unit.core.diagnosis.observed import SNAPSHOT
from tests.unit.core.diagnosis.refusals import METHOD

MEMBER = "/mnt/master-pd/etcd/member"
SUBFOLDER = "/mnt/master-pd/etcd/restored/member"
METADATA = describe_backup("prod-1", "", masters()["master-1"], SNAPSHOT)
BACKUPS = {"a.db": StoredBackup("a", NOW_S - 7200, True, metadata=METADATA)}


def holding(digest, age_s=0, nodes=("master-1",), objects=900):
    facts = snapshot_facts().model_copy(update={"nodes": nodes, "newest_renewal_utc": format_utc(NOW_S - age_s)})
    return DataSummary(facts, objects, digest)


def alone(facts, **changes):
    etcd = facts.member.config
    return altered(facts, live=replace(facts.member.live, members={etcd.member: (etcd.peer_url,)}, **changes))


def offered(diagnosis):
    steps = [step for _, step in diagnosis.choices] or [diagnosis.next_step]
    return [step.options.get("from_") or step.options["snapshot"] for step in steps]


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ((holding(1), holding(1), holding(1)), ["master-1"]),
        ((holding(1, 9000), holding(1, 9000), holding(1, 9000)), ["master-1", "a.db"]),
        ((holding(1), holding(2), holding(1)), ["master-1", "master-2", "a.db"]),
        ((holding(1), holding(1), None), ["master-1", "master-3", "a.db"]),
        ((holding(1, nodes=(), objects=200), Flaw.DAMAGED, holding(2)), ["master-3", "a.db"]),
        ((Flaw.DAMAGED, Flaw.DAMAGED, Flaw.DAMAGED), ["a.db"]),
    ],
)
def test_each_usable_and_different_side_is_offered_once(members, expected):
    facts = {name: alone(found) for name, found in masters(quorum=True).items()}
    readings = {f"{name}:{MEMBER}": reading for name, reading in zip(facts, members, strict=True) if reading}
    diagnosis = diagnose(observations(facts, readings=readings, backups=BACKUPS))
    assert [address.partition(":")[0] for address in offered(diagnosis)] == expected
    assert bool(diagnosis.next_step) == (len(expected) == 1)


@pytest.mark.parametrize(("digest", "count"), [(1, 1), (2, 2)])
def test_older_backup_is_offered_if_it_differs_from_the_split_brain_sides(digest, count):
    facts = {name: alone(found) for name, found in masters(quorum=True).items()}
    readings = {f"{name}:{MEMBER}": holding(1) for name in facts} | {"a.db": holding(digest, 7200)}
    assert len(offered(diagnose(observations(facts, readings=readings, backups=BACKUPS)))) == count


@pytest.mark.parametrize(("wal_index", "count"), [(500, 1), (501, 2)])
def test_stopped_side_of_a_split_brain_with_more_in_its_wal_is_offered(wal_index, count):
    facts = {name: alone(found) for name, found in masters(quorum=True).items()}
    facts["master-3"] = altered(facts["master-3"], live=None)
    readings = {f"{name}:{MEMBER}": holding(1) for name in facts}
    symptoms = Symptoms(
        has_database=True, wal=WalFiles(False, 0, NOW_S), reading=FileReading(applied_index=500, wal_index=wal_index)
    )
    assert (
        len(offered(diagnose(observations(facts, readings=readings, symptoms={("master-3", "etcd"): symptoms}))))
        == count
    )


def test_members_of_one_cluster_are_salvaged_together():
    facts = masters()
    earlier = {"master-1": EarlierData(copies=(DataCopy(SUBFOLDER, NOW_S, True),))}
    readings = {f"{name}:{MEMBER}": holding(number) for number, name in enumerate(facts)}
    readings[f"master-1:{SUBFOLDER}"] = holding(9, 86400)
    state = diagnose(observations(facts, earlier=earlier, readings=readings)).state
    damaged = tuple(replace(member, data=Data.DAMAGED) for member in state.members)
    assert [offer.names_data for offer in decide(replace(state, members=damaged)).offers] == [True, False]


@pytest.mark.parametrize("count", [1, 3])
def test_restore_into_a_subfolder_is_offered_beside_a_newer_backup(count):
    facts = {name: altered(found, members_on_disk=(SUBFOLDER,)) for name, found in masters(count).items()}
    founder = masters(count, quorum=True)["master-1"]
    facts["master-1"] = alone(founder, kube_system_uid="new", kube_system_created_s=NOW_S - 240)
    earlier = EarlierData(created_s=NOW_S - 250, copies=(DataCopy(SUBFOLDER, NOW_S - 300, True),))
    readings = {f"{name}:{SUBFOLDER}": holding(1, 86400) for name in facts}
    found = observations(facts, earlier=dict.fromkeys(facts, earlier), readings=readings, backups=BACKUPS)
    diagnosis = diagnose(found, check_all(found.inventory, None, facts, frozenset(), METHOD))
    assert offered(diagnosis) == [f"master-1:{SUBFOLDER}", "a.db"]
    assert not diagnosis.verdict.blockers
    assert ("copy 1", format_utc(NOW_S - 86400), "1", "900", f"master-1:{SUBFOLDER}") in candidate_rows(diagnosis.state)
    if count > 1:
        del readings[f"master-3:{SUBFOLDER}"]
        unread = diagnose(found, diagnosis.state.blockers)
        assert {finding.name for finding in unread.verdict.blockers} == {"data-volume"}


def digest_of(key, label=b"a", spec=b"a", status=b"a"):
    body = wire.encode((1, wire.encode((11, label), (17, status))), (2, spec), (3, status))
    reader = DataSummaryReader("/registry")
    reader.add(key, memoryview(wire.encode((1, key), (5, b"k8s\0" + wire.encode((2, body))))), 1)
    return reader.result(snapshot_facts()).digest


@pytest.mark.parametrize(
    ("key", "part", "differs"),
    [
        (b"/registry/pods/a/b", "status", False),
        (b"/registry/pods/a/b", "spec", True),
        (b"/registry/pods/a/b", "label", True),
        (b"/registry/configmaps/a/b", "status", True),  # its third field is binaryData
        (b"/registry/leases/a/b", "spec", False),
        (b"/calico/leases/b", "spec", True),
    ],
)
def test_only_what_a_control_plane_renews_is_no_difference(key, part, differs):
    assert (digest_of(key) != digest_of(key, **{part: b"b"})) == differs
