"""A young cluster has lost its data only if a copy on a master precedes it."""

import json

import pytest

from orchestrator.core.diagnosis.data_summary import DataSummaryReader
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.runs.past import PastRun
from orchestrator.core.text import format_utc
from orchestrator.etcd import wire
from tests.support.builders import masters, plan, snapshot_facts
from tests.support.observations import NOW_S
from tests.unit.core.diagnosis.outages import decision, diagnosis, with_live

BORN_S = NOW_S - 240
YOUNG = {
    name: with_live(facts, kube_system_uid="new", kube_system_created_s=BORN_S, kube_system_revision=20)
    for name, facts in masters(quorum=True).items()
}
LIVE_COPY = DataCopy("/root/live/member", NOW_S - 100, True, has_live_uid=True)
TORN_COPY = DataCopy("/root/torn/member", NOW_S - 100, True, is_damaged=True)


def on_masters(*copies):
    """Put one copy on each master, as far as they go."""
    found = dict(zip(YOUNG, ((copy,) for copy in copies), strict=False))
    return {name: EarlierData(created_s=NOW_S - 250, copies=found.get(name, ())) for name in YOUNG}


def with_kube_system(value):
    reader = DataSummaryReader("/registry")
    key = b"/registry/namespaces/kube-system"
    reader.add(key, memoryview(wire.encode((1, key), (5, value))), 4)
    return reader.result(snapshot_facts())


def namespace(created_s):
    return json.dumps({"kind": "Namespace", "metadata": {"creationTimestamp": format_utc(created_s)}}).encode()


@pytest.mark.parametrize("is_ours", [False, None])
@pytest.mark.parametrize("ours", [LIVE_COPY, TORN_COPY])
def test_another_clusters_data_does_not_make_a_copy_of_the_live_data_an_earlier_one(ours, is_ours):
    earlier = on_masters(ours, DataCopy("/root/other/member", NOW_S - 300, is_ours))
    assert decision(YOUNG, earlier=earlier, has_past=False).state.loss is None


def test_copy_of_the_emptied_cluster_is_not_taken_for_the_lost_data():
    earlier = on_masters(LIVE_COPY, DataCopy("/root/old/member", NOW_S - 300, True))
    assert "--from master-2:/root/old/member " in diagnosis(YOUNG, earlier=earlier)[1]


@pytest.mark.parametrize(
    ("kube_system", "is_lost"),
    [
        pytest.param(namespace(BORN_S - 60), True, id="earlier cluster"),
        pytest.param(namespace(BORN_S), False, id="live data, on a host that could not compare the UID"),
        pytest.param(namespace(BORN_S + 60), False, id="later empty start"),
        pytest.param(b"k8s:enc:aescbc:v1:key:", True, id="encrypted"),
    ],
)
def test_copy_is_not_the_lost_data_if_its_cluster_is_no_older(kube_system, is_lost):
    earlier = on_masters(DataCopy("/root/member", NOW_S - 100, True, created_s=NOW_S - 100), LIVE_COPY)
    readings = {"master-1:/root/member": with_kube_system(kube_system)}
    assert bool(decision(YOUNG, earlier=earlier, readings=readings, has_past=False).state.loss) == is_lost


EMPTIED = {
    name: with_live(facts, kube_system_uid=None, lacks_kube_system=True, revision=12)
    for name, facts in masters(quorum=True).items()
}


@pytest.mark.parametrize(
    ("restored", "is_lost"),
    [
        pytest.param({"kube_system_uid": "old", "revision": 5}, True, id="the restored data had it"),
        pytest.param({"kube_system_uid": None, "revision": 900}, True, id="the revision has fallen"),
        pytest.param({"kube_system_uid": None, "revision": 5}, False, id="it never had it"),
        pytest.param(None, False, id="installation under way"),
    ],
)
def test_record_of_a_restore_shows_that_kube_system_is_lost(restored, is_lost):
    runs = []
    if restored:
        runs.append(PastRun(plan().model_copy(update={"snapshot": snapshot_facts().model_copy(update=restored)})))
    result = decision(EMPTIED, earlier=on_masters(), has_past=False, runs=runs)
    assert bool(result.state.loss) == is_lost
    assert "namespace kube-system" in result.text


@pytest.mark.parametrize(
    ("facts", "uid", "is_ours", "is_lost"),
    [
        pytest.param(EMPTIED, "old", True, True, id="no namespace"),
        pytest.param(YOUNG, "old", True, True, id="namespace recreated"),
        pytest.param(YOUNG, "new", True, False, id="backup of the live data"),
        pytest.param(YOUNG, "old", False, False, id="another cluster or installation"),
    ],
)
def test_named_backup_of_these_masters_shows_the_loss(facts, uid, is_ours, is_lost):
    snapshot = snapshot_facts().model_copy(update={"kube_system_uid": uid})
    named = {"snapshot": "named.db", "snapshot_facts": snapshot, "is_snapshot_ours": is_ours}
    text, command, _ = diagnosis(facts, earlier=on_masters(), has_past=False, **named)
    assert text.startswith("The data is gone") == is_lost
    assert command.startswith("orchestrator restore") == is_lost
    assert "--override quorum-healthy" in command


@pytest.mark.parametrize("has_new_namespace", [False, True])
@pytest.mark.parametrize(
    ("emptied", "command"),
    [
        (["master-2"], "join -i i.yml master-2 "),
        (["master-1", "master-2"], "restore -i i.yml --salvage --from master-3:"),
    ],
)
def test_emptied_members_in_the_quorum_get_the_data_of_the_others(emptied, command, has_new_namespace):
    facts = dict(YOUNG)
    for name in emptied:
        facts[name] = (
            with_live(YOUNG[name], kube_system_uid="later", revision=12) if has_new_namespace else EMPTIED[name]
        )
    earlier = on_masters(LIVE_COPY, DataCopy("/data/member.old", NOW_S - 300, True))
    text, next_command, _ = diagnosis(facts, earlier=earlier)
    assert next_command.startswith(f"orchestrator {command}")
    assert "needed: 3 members are healthy" not in text


@pytest.mark.parametrize(("undone_by", "is_offered"), [("", False), ("20270101t000000z-0000", True)])
def test_directory_that_an_agent_has_set_aside_in_a_run_is_not_offered(undone_by, is_offered):
    facts = YOUNG | {"master-2": EMPTIED["master-2"]}
    aside = DataCopy("/data/member.old-1", NOW_S - 255, True, created_s=NOW_S - 9000)
    earlier = dict.fromkeys(facts, EarlierData(created_s=NOW_S - 250, restored_s=NOW_S - 250, copies=(aside,)))
    run = PastRun(plan().model_copy(update={"made_at_utc": format_utc(NOW_S - 300)}), undone_by=undone_by)
    assert bool(decision(facts, earlier=earlier, runs=[run], has_past=False).choices) == is_offered


def test_data_on_an_unmounted_disk_is_not_called_gone():
    earlier = dict.fromkeys(YOUNG, EarlierData(created_s=NOW_S - 200, unmounted="/mnt/master-pd"))
    text, _, _ = diagnosis(YOUNG, earlier=earlier)
    assert text.startswith("etcd does not use its data")
    assert "mount the disk" in text
