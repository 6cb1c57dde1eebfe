"""`check` ends with one diagnosis and the least destructive command."""

from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import StoredBackup, backups_to_remove, describe_backup, replaced_backup
from orchestrator.core.checks import check_all
from orchestrator.core.checks.clues import Clues
from orchestrator.core.checks.diagnosis import Selection, diagnose, with_causes_first
from orchestrator.core.checks.health import compare_hashes, skipped_comparison_finding
from orchestrator.core.checks.join import check_join
from orchestrator.core.hosts.host_facts import Disk, HostFacts
from orchestrator.core.hosts.symptoms import EarlierData, read_symptoms
from orchestrator.core.hosts.trust import Certificate, Trust
from orchestrator.core.model.finding import warn
from orchestrator.etcd.members import HashKv, ResponseError
from tests.support.builders import altered, inventory, masters, snapshot_facts
from tests.support.next_steps import render_after
from tests.unit.core.checks.recorded_logs import API_SERVER, ETCD, LOGS

NOW_S = 1_800_000_000
BACKUP = "master-1:/var/backups/etcd-prod-1/prod-1-a.db"


def diagnosis(facts, *extra_findings, snapshot="", cluster=None, **clues):
    cluster = cluster or inventory(3 if len(facts) > 1 else 1)
    findings = (*check_all(cluster, None, facts, frozenset()), *extra_findings)
    result = diagnose(cluster, facts, findings, Selection(snapshot), Clues(**clues, now_s=NOW_S))
    line = render_after("check -i i.yml")(result.command) if result.command else ""
    return result.sentence, line, with_causes_first(findings, result.causes)


def logged(situation, hosts=("master-1", "master-2", "master-3"), **printed):
    return {host: read_symptoms({"etcd_log": LOGS[ETCD, situation], **printed}) for host in hosts}


def backup(uid="old", age_s=7200):
    metadata = describe_backup(
        "prod-1", "", masters()["master-1"], snapshot_facts().model_copy(update={"kube_system_uid": uid})
    )
    return StoredBackup("prod-1-a", NOW_S - age_s, True, metadata=metadata)


def new_cluster(revision=20):
    (facts,) = masters(1, quorum=True).values()
    live = replace(
        facts.member.live, kube_system_uid="new", kube_system_created_s=NOW_S - 240, kube_system_revision=revision
    )
    return {facts.host: altered(facts, live=live)}


def with_alarm(alarm):
    facts = masters(quorum=True)
    return {
        name: altered(host_facts, live=replace(host_facts.member.live, alarms=(alarm,)))
        for name, host_facts in facts.items()
    }


def hash_findings(*hashes):
    responses = [
        HashKv(revision=9, compacted_revision=1, hash_kv=value) if isinstance(value, int) else value for value in hashes
    ]
    return list(compare_hashes(dict(zip(masters(), responses, strict=True)), 9))


def test_healthy_cluster_needs_no_restore():
    assert diagnosis(masters(quorum=True))[0].startswith("No restore is needed: 3 members serve")


def test_lost_quorum_suggests_salvage_or_restore():
    assert diagnosis(masters())[1] == "orchestrator salvage -i i.yml --to salvaged.db"
    assert diagnosis(masters(), snapshot="a.db")[1] == "orchestrator restore -i i.yml --snapshot a.db --at end"


def test_restore_that_a_blocker_would_refuse_is_not_next():
    sentence, command, _ = diagnosis(masters(), snapshot="a.db", cluster=inventory(volumes=None))
    assert (command, "Resolve the blockers" in sentence) == ("", True)


def test_full_disk_needs_no_restore():
    facts = {name: altered(found, data_disk=Disk("/dev/sdb1 /mnt", 4096)) for name, found in masters().items()}
    sentence, command, findings = diagnosis(facts, symptoms=logged("full-disk"), backups={BACKUP: backup()})
    assert "the disk is full" in sentence
    assert "No restore is needed. Free at least" in sentence
    assert "du -xk -d 3 /mnt" in command
    assert findings[0].name == "etcd-down"
    assert not any("restore" in finding.remedy for finding in findings)


def test_api_server_that_rejects_a_flag_is_no_fault_of_etcd():
    symptoms = read_symptoms({"api_unready": "", "api_log": LOGS[API_SERVER, "unknown-flag"]})
    sentence, _, findings = diagnosis(masters(quorum=True), symptoms={"master-2": symptoms})
    for part in ("unknown flag: --audit-log-maxagee", "etcd is fine", "/manifests/kube-apiserver.yaml"):
        assert part in sentence
    assert ("recover" in sentence, findings[0].name, findings[0].host) == (False, "api-down", "master-2")


def test_invalid_manifest_is_the_cause():
    ignored = warn("static-pod-ignored", "master-1", "etcd.yaml is not YAML", "correct it")
    sentence, command, findings = diagnosis({"master-1": HostFacts("master-1")}, ignored)
    assert ("etcd.yaml is not YAML" in sentence, command, findings[0]) == (True, "", ignored)


def test_invalid_manifest_of_the_api_server_is_no_fault_of_etcd():
    ignored = warn("static-pod-ignored", "master-1", "kube-apiserver.yaml is not YAML", "correct it")
    facts = {name: altered(found, pods=(), faults=(ignored,)) for name, found in masters(1, quorum=True).items()}
    assert "kube-apiserver.yaml is not YAML. No restore is needed: etcd is fine" in diagnosis(facts)[0]


def test_new_address_is_not_blamed_on_dns():
    (facts,) = masters(1).values()
    url = "https://10.20.0.99:2380"
    config = replace(facts.member.config, peer_url=url, address="10.20.0.99", initial_cluster={"etcd0": url})
    moved = {facts.host: altered(facts, config=config, resolves={"10.20.0.99": ("10.20.0.99",)})}
    sentence, command, findings = diagnosis(moved, symptoms=logged("lost-address", moved))
    assert sentence.startswith("On master-1, the host no longer has 10.20.0.99")
    assert command.startswith("ssh ")
    assert not any("DNS" in finding.remedy for finding in findings)


def test_damaged_databases_are_restored_to_the_end_of_the_wal():
    symptoms = logged("zeroed-database", first_wal_file="7-9.wal")
    backups = {"older.db": backup(age_s=9000), BACKUP: backup()}
    sentence, command, _ = diagnosis(masters(), symptoms=symptoms, backups=backups)
    assert "On master-1, master-2, master-3, etcd's database /mnt/master-pd/etcd/member/snap/db is damaged" in sentence
    assert command == f"orchestrator restore -i i.yml --snapshot {BACKUP} --at end"
    assert diagnosis(masters(), symptoms=logged("zeroed-database"), backups=backups)[1].endswith(BACKUP)  # no WAL


@pytest.mark.parametrize(("first", "can_succeed"), [(f"{0:016}-{0:016}.wal", True), ("7-9.wal", False)])
def test_salvage_is_suggested_only_if_it_can_succeed(first, can_succeed):
    assert (
        "salvage" in diagnosis(masters(), symptoms=logged("zeroed-database", first_wal_file=first))[1]
    ) == can_succeed


@pytest.mark.parametrize(("situation", "command"), [("removed", "orchestrator join"), ("port-in-use", "ssh")])
def test_one_member_is_replaced_only_if_its_data_is_at_fault(situation, command):
    facts = masters(quorum=True) | {"master-2": masters()["master-2"]}
    assert diagnosis(facts, symptoms=logged(situation, ["master-2"]))[1].startswith(command)


def test_cluster_that_started_empty_gets_its_old_data_back():
    earlier = EarlierData(created_s=NOW_S - 250, directory="/var/lib/etcd/member.bak", written_s=NOW_S - 300)
    sentence, command, findings = diagnosis(new_cluster(), earlier={"master-1": earlier})
    assert "only 4m old" in sentence
    assert "--from master-1:/var/lib/etcd/member.bak --to" in command
    assert findings[0].name == "cluster-replaced"


@pytest.mark.parametrize(
    ("started_s", "at"), [(NOW_S - 250, ""), (NOW_S - 90_000, "--at before:namespace/kube-system ")]
)
def test_backup_from_before_the_loss_is_chosen(started_s, at):
    backups = {BACKUP: backup(), "empty.db": backup("new", 60)}
    command = diagnosis(new_cluster(), earlier={"master-1": EarlierData(created_s=started_s)}, backups=backups)[1]
    assert command.endswith(f"--snapshot {BACKUP} {at}--override other-cluster --override quorum-healthy")


def test_deletion_without_history_or_backup_is_noticed():
    sentence, command, _ = diagnosis(new_cluster(50_000), earlier={"master-1": EarlierData(created_s=NOW_S - 90_000)})
    assert (sentence.startswith("The data is gone"), command) == (True, "orchestrator changes -i i.yml --deleted")


def test_new_installation_is_not_a_loss():
    sentence = diagnosis(new_cluster(), earlier={"master-1": EarlierData(created_s=NOW_S - 250)})[0]
    assert sentence.startswith("No restore is needed")
    assert "only 4m old" in sentence


def test_member_whose_files_are_gone_is_backed_up_at_once():
    facts = {name: altered(found, members_on_disk=()) for name, found in masters(1, quorum=True).items()}
    sentence, command, _ = diagnosis(facts)
    assert ("do not restart etcd" in sentence, command) == (True, "orchestrator backup -i i.yml --to .")


@pytest.mark.parametrize(
    ("uid", "keys", "warns"), [("old", 5, False), ("new", 90_000, True), ("", 3, True), ("", 90_000, False)]
)
def test_backup_of_a_replaced_cluster_warns_and_keeps_the_earlier_ones(uid, keys, warns):
    old, new = backup(), backup(uid, 0)
    snapshot = new.metadata.snapshot.model_copy(update={"live_keys": keys})
    new = replace(new, name="prod-1-b", metadata=new.metadata.model_copy(update={"snapshot": snapshot}))
    assert (replaced_backup((old, new), new.metadata) == old) == warns
    assert (backups_to_remove((old, new), max_count=1, max_age_days=None, now_s=NOW_S) == ()) == warns


def test_unreachable_master_gives_no_diagnosis():
    facts = masters(quorum=True)
    del facts["master-2"]
    assert diagnosis(facts)[0] == "Unknown: etcd on master-2 could not be examined."


def test_full_database_is_compacted_not_restored():
    sentence, command, _ = diagnosis(with_alarm("NOSPACE"))
    assert "out of space" in sentence
    assert command.index("compact --physical 51022") < command.index("defrag --cluster") < command.index("alarm disarm")
    assert not any(
        "healthy" in finding.what for finding in check_all(inventory(), None, with_alarm("NOSPACE"), frozenset())
    )


@pytest.mark.parametrize("facts", [masters(quorum=True), with_alarm("CORRUPT")])
def test_diverged_member_gets_a_join_command(facts):
    assert (
        diagnosis(facts, *hash_findings(1, 2, 1))[1] == "orchestrator join -i i.yml master-2 --override member-healthy"
    )


def test_no_member_is_blamed_without_a_majority():
    assert "no majority" in diagnosis(masters(quorum=True), *hash_findings(1, 2, ResponseError("no response")))[0]
    assert [finding.checked for finding in hash_findings(1, 1, ResponseError("no response"))] == [False]


def test_large_databases_are_compared_only_on_request():
    facts = {name: altered(host_facts, database_bytes=452 << 20) for name, host_facts in masters(quorum=True).items()}
    skipped = skipped_comparison_finding(facts, is_requested=False)
    assert "not compared" in diagnosis(facts, skipped)[0]
    assert skipped_comparison_finding(facts, is_requested=True) is None


def test_expired_certificates_are_one_finding_with_the_command_that_renews_them():
    trust = Trust(certificates=tuple(Certificate(f"/{name}.crt", "expired", "Jan 1", frozenset()) for name in "ab"))
    changes = {"trust": trust, "renewal": ("kubeadm", "certs", "renew", "all"), "refusal": "https://x: expired"}
    facts = {name: altered(host_facts, **changes) for name, host_facts in masters().items()}
    (blocker,) = [
        finding for finding in check_all(inventory(), None, facts, frozenset()) if finding.severity == "block"
    ]
    assert (blocker.hosts, blocker.what) == (tuple(facts), "expired certificates: /a.crt (Jan 1) and 5 more")
    assert "kubeadm certs renew all" in diagnosis(facts)[1]


def test_separate_clusters_are_not_diagnosed_as_healthy():
    facts = masters(quorum=True)
    facts = {
        name: altered(host_facts, live=replace(host_facts.member.live, cluster_id=name))
        for name, host_facts in facts.items()
    }
    assert diagnosis(facts)[0].startswith("The masters are not one cluster")


def test_empty_new_cluster_is_not_copied_to_the_others():
    facts = masters()
    single_member = replace(masters(quorum=True)["master-1"].member.live, members={"etcd0": ("https://etcd0:2380",)})
    facts["master-1"] = altered(facts["master-1"], live=single_member)
    assert diagnosis(facts)[0].startswith("The masters are not one cluster")
    assert "may be a new, empty cluster" in check_join(facts, "master-2", aided=False)[0].what


def test_members_that_reject_clients_are_not_a_lost_quorum():
    live = replace(masters(quorum=True)["master-1"].member.live, answers_clients=False, has_quorum=False)
    assert diagnosis({name: altered(host_facts, live=live) for name, host_facts in masters().items()})[0].startswith(
        "Unknown"
    )
