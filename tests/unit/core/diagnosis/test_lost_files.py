"""Lost files lead to `put-back`, and then to a restart of the pods that mount a deleted directory."""

import re
from dataclasses import replace

import pytest

from harness.next_steps import choices_of, render_after
from orchestrator.cli.choices import render
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.file_faults import hosts_to_examine
from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, Reply
from orchestrator.core.diagnosis.observations.file_states import Condition, FileOnHost, FileStates
from orchestrator.core.diagnosis.observations.host_health import DeletedMount, ReplacedFile
from orchestrator.core.diagnosis.verdict import Remedy
from orchestrator.core.hosts.distro import pod_of
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.trust import StartRequirements, Trust
from orchestrator.core.model.check_name import Check
from orchestrator.distros import KUBEADM
from orchestrator.distros.encryption_file import read_encryption_rules
from tests.support.builders import PODS, altered, masters
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, rule
from tests.support.observations import DAY_S, NOW_S, host_health, observations
from tests.unit.core.diagnosis.outages import decision, diagnosis, logged

PKI = "/etc/kubernetes/pki"
FLAGS = {
    "client-ca-file": f"{PKI}/ca.crt",
    "service-account-key-file": f"{PKI}/sa.pub",
    "tls-cert-file": f"{PKI}/apiserver.crt",
    "tls-private-key-file": f"{PKI}/apiserver.key",
}
ADMIN_KUBECONFIG = "/etc/kubernetes/admin.conf"
KEYS = f"{PKI}/encryption.yaml"
ARCHIVES = dict.fromkeys(masters(), "latest")


def cluster(*without_pki):
    facts = {}
    for name, master in masters(quorum=True).items():
        missing = tuple(FLAGS.values()) if name in without_pki else ()
        hashes = dict.fromkeys(FLAGS.values(), "missing" if missing else "same")
        facts[name] = altered(
            master,
            api=ApiServerFacts(client_ca=FLAGS["client-ca-file"]),
            pods=tuple(replace(pod, flags=tuple(FLAGS.items())) for pod in PODS),
            needs=StartRequirements(missing_files=missing, hashes=hashes),
            renewal=KUBEADM.renewal,
        )
    return facts


def test_deleted_directory_is_one_cause_that_leads_to_put_back():
    text, command, findings = diagnosis(cluster("master-2"), archives=ARCHIVES)
    assert f"On master-2, {PKI} lacks all 4 files" in text
    assert command == "orchestrator put-back -i i.yml --from latest --identity FILE"
    names = [finding.name for finding in findings]
    assert names.count(Check.MISSING_FILE) == 1
    assert {Check.CLIENT_CA, Check.SERVICE_ACCOUNT_KEYS}.isdisjoint(names)


def test_without_an_archive_the_shared_files_come_from_a_peer_and_the_rest_from_kubeadm():
    text, _, _ = diagnosis(cluster("master-1", "master-2"))
    assert f"Copy ca.crt, ca.key, sa.key, sa.pub (in {PKI}) from master-3; " in text
    assert f"then issue apiserver.crt, apiserver.key (in {PKI}) with `kubeadm init phase certs" in text


@pytest.mark.parametrize(("age_s", "step"), [(60, Remedy.PUT_BACK), (90 * DAY_S, Remedy.NONE)])
def test_empty_file_is_the_fault_unless_it_has_long_been_empty(age_s, step):
    files = FileStates({FLAGS["service-account-key-file"]: FileOnHost(Condition.EMPTY, NOW_S - age_s)}, now_s=NOW_S)
    assert decision(cluster(), files={"master-1": files}, archives=ARCHIVES).verdict.step is step


def test_pods_restart_on_one_master_at_a_time_and_only_once_all_files_are_back():
    stale = host_health(cluster(), deleted_mounts=(DeletedMount("etcd", PKI),))
    assert decision(cluster("master-3"), host_health=stale, archives=ARCHIVES).verdict.step is Remedy.PUT_BACK
    result = decision(cluster(), host_health=stale)
    assert (result.verdict.step, result.verdict.hosts, result.next_step.then) == (Remedy.REPAIR, ("master-1",), ())
    assert f"{PKI}//deleted" in " ".join(result.next_step.commands)


def test_member_that_serves_deleted_data_is_not_restarted():
    facts = cluster()
    facts["master-1"] = altered(facts["master-1"], members_on_disk=())
    stale = host_health(facts, deleted_mounts=(DeletedMount("etcd", PKI),))
    assert "master-1" not in [mount.host for mount in decision(facts, host_health=stale).state.stale_mounts]


def with_keys(*rules):
    """Return a cluster whose masters have these encryption rules, in files that have changed a minute ago."""
    facts = cluster()
    for name, own in zip(facts, rules, strict=True):
        text = configuration(own)
        trust = Trust(files={KEYS: text}, encryption=read_encryption_rules(text))
        facts[name] = altered(facts[name], api=replace(facts[name].api, encryption=KEYS), trust=trust)
    return facts, dict.fromkeys(facts, FileStates({KEYS: FileOnHost(Condition.PRESENT, NOW_S - 60)}, now_s=NOW_S))


@pytest.mark.parametrize(("own", "faulty"), [(rule(NEW_KEY), ["master-2"]), (rule(NEW_KEY, name="key2"), [])])
def test_key_that_one_master_has_replaced_is_the_fault_but_a_rotation_is_not(own, faulty):
    facts, files = with_keys(rule(OLD_KEY), own, rule(OLD_KEY))
    faults = decision(facts, files=files, archives=ARCHIVES).state.file_faults
    assert [(fault.host, fault.paths) for fault in faults] == [(host, (KEYS,)) for host in faulty]


def test_key_that_all_masters_have_replaced_is_put_back_and_then_the_api_servers_restart():
    facts, files = with_keys(*[rule(NEW_KEY)] * 3)
    trial = ApiTrial(reads=(Reply("secrets", 500, "Internal error occurred: invalid padding on input"),))
    unready = host_health(facts, is_api_ready=False, api=trial)
    result = decision(facts, files=files, archives=ARCHIVES, host_health=unready)
    assert (result.verdict.step, result.verdict.hosts) == (Remedy.PUT_BACK, tuple(facts))
    assert f"The fault is in {KEYS}." in result.text

    replaced = (ReplacedFile("kube-apiserver", 42, KEYS),)
    unready = {name: replace(health, replaced_files=replaced) for name, health in unready.items()}
    result = decision(facts, files=files, archives=ARCHIVES, host_health=unready)
    assert (result.verdict.step, result.verdict.hosts) == (Remedy.REPAIR, ("master-1",))
    assert "[ $p = 42 ]" in result.verdict.cause.commands[-1]


def test_file_that_a_log_rejects_is_the_fault_and_not_only_the_manifest():
    policy = "/etc/kubernetes/audit.yaml"
    facts = cluster()
    pods = tuple(replace(pod, flags=(*pod.flags, ("audit-policy-file", policy))) for pod in facts["master-1"].pods)
    facts["master-1"] = altered(facts["master-1"], pods=pods)
    log = f'E0105 08:00:00.000000 1 run.go:72] "command failed" err="loading audit policy file: {policy}: yaml: line 1"'
    symptoms = logged(log, ["master-1"], ControlPlaneComponent.API_SERVER)
    health = host_health(facts) | host_health({"master-1": facts["master-1"]}, is_api_ready=False)
    files = {"master-1": FileStates({policy: FileOnHost(Condition.PRESENT, NOW_S - 60)}, now_s=NOW_S)}
    (fault,) = decision(facts, files=files, symptoms=symptoms, host_health=health).state.file_faults
    assert policy in fault.paths


def test_rejected_flag_names_its_manifest_and_offers_the_edit_beside_put_back():
    facts = cluster()
    manifest = pod_of(facts["master-1"], ControlPlaneComponent.API_SERVER).path
    symptoms = logged("Error: unknown flag: --nope", ["master-1"], ControlPlaneComponent.API_SERVER)
    health = host_health(facts) | host_health({"master-1": facts["master-1"]}, is_api_ready=False)
    files = {"master-1": FileStates({manifest: FileOnHost(Condition.PRESENT, NOW_S - 60)}, now_s=NOW_S)}

    result = decision(facts, files=files, symptoms=symptoms, host_health=health, archives=ARCHIVES)

    ((_, edit),) = result.choices
    assert result.next_step.command == "put-back"
    assert f"The fault is in {manifest}." in result.text
    assert f"${{EDITOR:-vi}} {manifest}" in render_after()(edit)


@pytest.mark.parametrize(
    ("typed", "surroundings", "option"),
    [
        ("check", {}, " --identity FILE"),
        ("check --json", {"is_at_terminal": True}, " --identity FILE"),
        ("check", {"is_at_terminal": True}, ""),
        ("check", {"has_key_variable": True}, ""),
        ("check --identity key.txt", {}, " --identity key.txt"),
    ],
)
def test_put_back_has_a_placeholder_only_if_it_cannot_get_the_key_otherwise(typed, surroundings, option):
    step = decision(cluster("master-2"), archives=ARCHIVES).next_step
    line = render(step, replace(choices_of(typed), **surroundings), "i.yml")
    assert "".join(re.findall(r" --identity \S+", line)) == option


@pytest.mark.parametrize(
    ("schedules", "peers_problem", "is_examined"),
    [
        ({"master-1": {ADMIN_KUBECONFIG}, "master-2": set()}, "is missing", True),
        ({"master-2": set()}, "is missing", True),
        ({"master-1": set(), "master-2": set()}, "", True),
        ({"master-1": set(), "master-2": set()}, "is missing", False),
    ],
    ids=["saved", "schedule unread", "a peer has it", "nowhere"],
)
def test_missing_admin_kubeconfig_is_examined_unless_nothing_suggests_a_loss(schedules, peers_problem, is_examined):
    facts = masters(quorum=True)
    for host, problem in (("master-1", "is missing"), ("master-2", peers_problem)):
        facts[host] = altered(facts[host], needs=StartRequirements(logins=((ADMIN_KUBECONFIG, problem),)))
    facts["master-3"] = altered(facts["master-3"], needs=StartRequirements())
    read = {host: MasterSchedule(host, {}, saved_paths=frozenset(paths)) for host, paths in schedules.items()}
    observed = observations(facts, schedules=read)
    assert bool(hosts_to_examine(observed, assemble_state(observed))) is is_examined
