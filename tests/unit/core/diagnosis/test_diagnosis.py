"""`check` ends with one diagnosis and the least destructive command."""

from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.core.backups.retention import backups_to_remove, replaced_backup
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.checks.health import skipped_comparison_finding
from orchestrator.core.checks.join.member import check_join
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.checks.split import guard_join
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.observations.symptoms import FileReading, Symptoms, WalFiles
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.hosts.host_facts import Disk, HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent
from orchestrator.core.hosts.trust import Certificate, StartRequirements, Trust
from orchestrator.core.model.finding import warn
from orchestrator.etcd.members import ResponseError
from tests.support.builders import altered, inventory, masters, membership
from tests.support.observations import ENDPOINT, NOW_S, host_health
from tests.unit.core.diagnosis.outages import (
    BACKUP,
    backup,
    decision,
    diagnosis,
    hash_findings,
    logged,
    with_live,
    without_quorum,
)
from tests.unit.core.diagnosis.recorded_logs import API_SERVER, LOGS


def alone(facts, **changes):
    return with_live(facts, members={facts.member.config.member: (facts.member.config.peer_url,)}, **changes)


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


def test_healthy_cluster_needs_no_restore():
    result = decision(masters(quorum=True))
    assert result.verdict.step is Remedy.NONE
    assert len(result.state.serving) == 3


@pytest.mark.parametrize("log", ["", "stopped", "panic: something new"])
def test_unknown_cause_never_leads_to_a_restore(log):
    sentence, command, _ = diagnosis(masters(), symptoms=logged(log), backups={BACKUP: backup()}, snapshot="a.db")
    assert command.startswith("ssh ")
    assert ("kubelet and the runtime" in sentence) == (log == "stopped")


def test_restore_that_a_blocker_would_refuse_is_not_next():
    armed = {name: altered(facts, data_entries=("command",)) for name, facts in masters().items()}
    sentence, command, _ = diagnosis(armed, symptoms=logged("zeroed-database"), snapshot="a.db")
    assert (command, "Resolve the blockers" in sentence) == ("", True)


def test_full_disk_needs_no_restore():
    facts = {name: altered(found, data_disk=Disk("/dev/sdb1 /mnt", 4096)) for name, found in masters().items()}
    sentence, command, findings = diagnosis(facts, symptoms=logged("full-disk"), backups={BACKUP: backup()})
    assert "the disk is full" in sentence
    assert "No restore is needed" in sentence
    assert "du -xk -d 3 /mnt" in command
    assert findings[0].name == "etcd-down"
    assert "Free at least" in next(finding.remedy for finding in findings if finding.name == "diagnosis")


def test_api_server_that_rejects_a_flag_is_no_fault_of_etcd():
    facts = masters(1, quorum=True)
    symptoms = logged(LOGS[API_SERVER, "unknown-flag"], facts, ControlPlaneComponent.API_SERVER)
    sentence, _, findings = diagnosis(facts, symptoms=symptoms, host_health=host_health(facts, is_api_ready=False))
    for part in ("unknown flag: --audit-log-maxagee", "No restore is needed", "/manifests/kube-apiserver.yaml"):
        assert part in sentence
    assert ("recover" in sentence, findings[0].name, findings[0].host) == (False, "api-down", "master-1")


def test_invalid_manifest_is_the_cause():
    ignored = warn("static-pod-ignored", "master-1", "etcd.yaml is not YAML", "correct it")
    assert "etcd.yaml is not YAML" in diagnosis({"master-1": HostFacts("master-1", faults=(ignored,))})[0]


def test_invalid_manifest_of_the_api_server_is_no_fault_of_etcd():
    ignored = warn("static-pod-ignored", "master-1", "kube-apiserver.yaml is not YAML", "correct it")
    facts = {name: altered(found, pods=(), faults=(ignored,)) for name, found in masters(1, quorum=True).items()}
    assert "kube-apiserver.yaml is not YAML" in diagnosis(facts, host_health=host_health(facts, is_api_ready=False))[0]


def test_new_address_is_not_blamed_on_dns():
    (facts,) = masters(1).values()
    url = "https://10.20.0.99:2380"
    config = replace(facts.member.config, peer_url=url, address="10.20.0.99", initial_cluster={"etcd0": url})
    moved = {facts.host: altered(facts, config=config, resolves={"10.20.0.99": ("10.20.0.99",)})}
    sentence, command, findings = diagnosis(moved, symptoms=logged("lost-address", moved))
    assert "On master-1, the host no longer has 10.20.0.99" in sentence
    assert command.startswith("ssh ")
    assert not any("DNS" in finding.remedy for finding in findings)


def test_damaged_databases_are_restored_to_the_end_of_the_wal():
    symptoms = logged("zeroed-database", wal_span=f"7-9.wal 0 {NOW_S}")
    backups = {"older.db": backup(age_s=9000), BACKUP: backup()}
    sentence, command, _ = diagnosis(masters(), symptoms=symptoms, backups=backups)
    assert "On master-1, master-2, master-3, etcd's database /mnt/master-pd/etcd/member/snap/db is damaged" in sentence
    assert command == f"orchestrator restore -i i.yml --snapshot {BACKUP} --at end"
    assert diagnosis(masters(), symptoms=logged("zeroed-database"), backups=backups)[1].endswith(BACKUP)  # no WAL


@pytest.mark.parametrize(("first", "can_succeed"), [(f"{0:016}-{0:016}.wal", True), ("7-9.wal", False)])
def test_salvage_is_suggested_only_if_it_can_succeed(first, can_succeed):
    assert ("salvage" in diagnosis(masters(), symptoms=logged("zeroed-database", wal_span=first))[1]) == can_succeed


@pytest.mark.parametrize(("situation", "command"), [("removed", "orchestrator join"), ("port-in-use", "ssh")])
def test_one_member_is_replaced_only_if_its_data_is_at_fault(situation, command):
    facts = masters(quorum=True) | {"master-2": masters()["master-2"]}
    assert diagnosis(facts, symptoms=logged(situation, ["master-2"]))[1].startswith(command)


def test_cluster_that_started_empty_gets_its_old_data_back():
    earlier = EarlierData(created_s=NOW_S - 250, copies=(DataCopy("/var/lib/etcd/member.bak", NOW_S - 300, True),))
    sentence, command, findings = diagnosis(new_cluster(), earlier={"master-1": earlier})
    assert "only 4m old" in sentence
    assert "--salvage --from master-1:/var/lib/etcd/member.bak --override other-cluster" in command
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
    result = decision(new_cluster(), earlier={"master-1": EarlierData(created_s=NOW_S - 250)}, has_past=False)
    assert result.verdict.step is Remedy.NONE
    assert "only 4m old" in result.text


def test_member_whose_wal_is_gone_is_backed_up_at_once():
    facts = masters(1, quorum=True)
    assert decision(facts, host_health=host_health(facts, has_wal=False)).verdict.step is Remedy.BACK_UP


def test_wal_that_was_begun_again_continues_no_backup():
    facts = {"master-1": altered(without_quorum(1)["master-1"], data_written_s=NOW_S - 60)}
    found = Symptoms(
        has_database=True, wal=WalFiles(True, 0, NOW_S), reading=FileReading(applied_index=90, wal_index=4)
    )
    symptoms = {("master-1", ControlPlaneComponent.ETCD): found}
    assert diagnosis(facts, symptoms=symptoms, backups={BACKUP: backup()})[1].endswith("--salvage")


@pytest.mark.parametrize(("host", "origin"), [("master-1", "master-2"), ("master-3", "master-1")])
def test_copied_manifest_is_no_evidence_against_data(host, origin):
    facts = masters(quorum=True)
    facts[host] = altered(facts[host], member=facts[origin].member)
    sentence = diagnosis(facts)[0]
    assert sentence.startswith("No restore is needed: 2 of 3")
    assert f"On {host}, /etc/kubernetes/manifests/etcd.yaml has the initial-advertise-peer-urls of {origin}" in sentence


def test_member_whose_files_are_gone_is_backed_up_at_once():
    facts = {name: altered(found, members_on_disk=()) for name, found in masters(1, quorum=True).items()}
    sentence, command, _ = diagnosis(facts)
    assert ("Do not restart etcd" in sentence, command) == (True, "orchestrator backup -i i.yml --to .")


@pytest.mark.parametrize(
    ("uid", "keys", "warns"), [("old", 5, False), ("new", 90_000, True), ("", 3, True), ("", 90_000, False)]
)
def test_backup_of_a_replaced_cluster_warns_and_keeps_the_earlier_ones(uid, keys, warns):
    old, new = backup(), backup(uid, 0)
    snapshot = new.metadata.snapshot.model_copy(update={"live_keys": keys})
    new = replace(new, name="prod-1-b", metadata=new.metadata.model_copy(update={"snapshot": snapshot}))
    assert (replaced_backup((old, new), new.metadata) == old) == warns
    assert (backups_to_remove((old, new), max_count=1, max_age_days=None, now_s=NOW_S) == ()) == warns


def test_one_master_that_is_off_needs_no_restore():
    facts = masters(quorum=True)
    del facts["master-2"]
    result = decision(facts, cluster=inventory())
    assert (result.verdict.step, result.verdict.hosts) == (Question.IS_MACHINE_LOST, ("master-2",))
    assert result.state.has_quorum
    assert (len(result.state.serving), len(result.state.members)) == (2, 3)
    assert render_after("check -i i.yml")(result.next_step) == "orchestrator check -i i.yml"


@pytest.mark.parametrize("without", [(), ("master-2", "master-3")])
def test_last_master_has_newer_data_than_the_backup(without):
    facts = {"master-1": altered(without_quorum()["master-1"], data_written_s=NOW_S)}
    result = decision(facts, cluster=inventory().leave_out(without), backups={BACKUP: backup()})
    assert result.state.has_quorum is False
    assert result.verdict.step is (Remedy.RESTORE if without else Question.IS_MACHINE_LOST)
    steps = (result.next_step, *dict(result.choices).values())
    *lossless, command = map(render_after("check -i i.yml"), steps)
    assert lossless == ([] if without else ["orchestrator check -i i.yml"])
    assert command == "orchestrator restore -i i.yml --salvage --without master-2 --without master-3"


def test_master_that_its_peers_hear_is_not_taken_for_lost():
    facts = masters(quorum=True)
    heard = host_health(facts)
    del facts["master-2"]
    result = decision(facts, cluster=inventory().leave_out(["master-2"]), host_health=heard)
    assert (result.verdict.step, result.verdict.hosts) == (Question.HOW_TO_LOG_IN, ("master-2",))


def test_firewall_is_reported_with_its_port():
    facts = masters(quorum=True) | {"master-3": without_quorum()["master-3"]}
    peers = host_health(facts)["master-1"].peers | {facts["master-3"].member.config.peer_url: False}
    sentence, command, findings = diagnosis(facts, host_health=host_health(facts, peers=peers))
    assert "On master-3, port 2380 cannot be reached from master-1, master-2" in sentence
    assert (findings[0].name, "iptables" in command) == ("peer-port", True)


@pytest.mark.parametrize("changes", [{}, {"cluster_id": "1"}])
def test_master_that_was_restored_alone_joins_the_others(changes):
    facts = masters(quorum=True)
    facts["master-1"] = alone(facts["master-1"], ids={"etcd0": "1"}, **changes)
    assert diagnosis(facts)[1] == "orchestrator join -i i.yml master-1"
    assert check_join(membership(facts), "master-1", aided=False) == ()


def test_masters_that_return_after_a_restore_do_not_outvote_it():
    facts = masters(quorum=True)
    facts["master-1"] = altered(alone(facts["master-1"], cluster_id="1", revision=10**9 + 5), bumped_to=10**9)
    assert decision(facts).state.split_sides


def test_controllers_with_old_credentials_are_restarted():
    facts = masters(1, quorum=True)
    log = "E1227 13:08:01.1 1 leaderelection.go:448] error retrieving resource lock kube-system/x: Unauthorized"
    stale = host_health(facts, leases=dict.fromkeys(CONTROLLERS, False))
    assert "pkill" in diagnosis(facts, host_health=stale, symptoms=logged(log, facts, CONTROLLERS[0]))[1]


def test_lost_virtual_address_is_not_blamed_on_the_controllers():
    facts = masters(quorum=True)
    gone = host_health(facts, endpoints=(replace(ENDPOINT, answers=False),), leases=dict.fromkeys(CONTROLLERS, False))
    sentence = diagnosis(facts, host_health=gone)[0]
    assert f"the API server works, but {ENDPOINT.url}" in sentence
    assert "scheduler" not in sentence


def test_failed_queries_are_not_fine():
    result = decision(masters(quorum=True), host_health={})
    assert result.verdict.step is Question.DOES_THE_REST_WORK
    assert "connectivity" in result.text


@pytest.mark.parametrize(("age_s", "is_ours", "expected"), [(90 * 86400, True, BACKUP), (9, True, "mv -T")])
def test_copy_is_moved_back_only_if_it_is_the_newest_of_this_cluster(age_s, is_ours, expected):
    facts = {"master-1": altered(masters(1)["master-1"], members_on_disk=(), data_entries=())}
    earlier = {"master-1": EarlierData(copies=(DataCopy("/etcd.bak/member", NOW_S - age_s, is_ours),))}
    assert expected in diagnosis(facts, earlier=earlier, backups={BACKUP: backup()})[1]


def test_copy_is_not_moved_back_under_a_member_with_peers():
    facts = {name: altered(found, members_on_disk=(), data_entries=()) for name, found in masters().items()}
    earlier = dict.fromkeys(facts, EarlierData(copies=(DataCopy("/etcd.bak/member", NOW_S - 9, True),)))
    assert diagnosis(facts, earlier=earlier)[1].endswith("--salvage --from master-1:/etcd.bak/member")


def test_another_clusters_data_is_only_mentioned():
    earlier = EarlierData(created_s=NOW_S - 250, copies=(DataCopy("/tmp/x/member", NOW_S, False),))
    result = decision(new_cluster(), earlier={"master-1": earlier}, has_past=False)
    assert result.verdict.step is Remedy.NONE
    assert "/tmp/x/member" in result.text


def test_expired_kubelet_kubeconfig_has_its_own_remedy():
    needs = StartRequirements((Certificate("/etc/kubernetes/kubelet.conf", "expired", "Jan 1", frozenset()),))
    facts = {"master-1": altered(masters(1, quorum=True)["master-1"], needs=needs, renewal=("kubeadm", "certs"))}
    _, command, findings = diagnosis(facts)
    assert "kubeadm init phase kubeconfig kubelet" in command
    assert "kubeadm certs" not in f"{command}{findings}"


def test_slow_disk_is_not_blamed_on_the_network():
    symptoms = logged('{"level":"warn","msg":"slow fdatasync","took":"9s"}')
    assert "is too slow for etcd" in diagnosis(without_quorum(1), symptoms=symptoms)[0]


def test_second_damaged_member_of_five_is_removed_before_the_first_joins():
    facts = masters(5, quorum=True) | dict(list(masters(5).items())[:2])
    assert "member remove" in diagnosis(facts, symptoms=logged("zeroed-database"))[1]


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


def test_copy_is_not_replayed_to_the_state_that_a_restore_replaces():
    diverged = decision(masters(quorum=True), *hash_findings(1, 2, 3), snapshot="a.db")
    assert diverged.verdict.restore.at is None
    assert not diverged.named_lacks_later_writes
    assert decision(masters(), symptoms=logged("zeroed-database"), snapshot="a.db").named_lacks_later_writes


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
    assert decision(facts).state.split_sides


def test_empty_new_cluster_is_not_copied_to_the_others():
    facts = masters()
    single_member = replace(masters(quorum=True)["master-1"].member.live, members={"etcd0": ("https://etcd0:2380",)})
    facts["master-1"] = altered(facts["master-1"], live=single_member)
    assert decision(facts).state.split_sides
    assert (
        "may be a new, empty cluster"
        in next(guard_join(membership(facts), membership(facts).split_sides(), "master-2")).what
    )


def test_members_that_run_without_a_quorum_keep_their_data():
    assert decision(without_quorum()).verdict.step is Question.WHAT_IS_THE_CAUSE


def test_damaged_members_do_not_join_a_cluster_that_has_just_started():
    facts = masters() | new_cluster()
    assert decision(facts, symptoms=logged("damaged-wal")).state.split_sides


@pytest.mark.parametrize(("revision", "is_gone"), [(1, True), (500, False)])
def test_etcd_without_kube_system_has_lost_its_data_only_if_it_is_empty(revision, is_gone):
    facts = {"master-1": with_live(masters(1, quorum=True)["master-1"], lacks_kube_system=True, revision=revision)}
    earlier = EarlierData(created_s=NOW_S - 250, copies=(DataCopy("/root/member", NOW_S - 300, True),))
    assert bool(decision(facts, earlier={"master-1": earlier}).state.loss) == is_gone


def test_age_of_a_young_cluster_does_not_interrupt_another_verdict():
    young = {name: with_live(facts, kube_system_created_s=NOW_S - 240) for name, facts in masters(quorum=True).items()}
    assert "only 4m old" in diagnosis(young)[0]
    assert "only 4m old" not in diagnosis(young | {"master-3": masters()["master-3"]})[0]


@pytest.mark.parametrize(("last", "command"), [("good", "backup status -i i.yml"), ("", "backup -i i.yml --to .")])
def test_backup_is_suggested_only_without_a_working_schedule(last, command):
    schedules = {"master-1": MasterSchedule("master-1", {"a.timer": ""}, active=True, last=last)}
    assert diagnosis(masters(quorum=True), schedules=schedules)[1] == f"orchestrator {command}"


def test_conclusion_calls_separate_clusters_a_split_brain():
    facts = {name: with_live(found, cluster_id=name) for name, found in masters(quorum=True).items()}
    assert "split brain" in decision(facts).sentences[0]
