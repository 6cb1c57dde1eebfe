"""The cause of a component's failure, from its real log and from its host."""

import json
import random
import string
from dataclasses import replace

import pytest

from orchestrator.core.diagnosis.causes import find_cause, find_etcd_cause
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms
from orchestrator.core.diagnosis.state import Outlook
from orchestrator.core.hosts.host_facts import Disk
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.logs import MAX_QUOTE_CHARS, parse_log
from tests.support.builders import PODS, UNITS, altered, inventory, masters
from tests.unit.core.diagnosis.outages import decision
from tests.unit.core.diagnosis.recorded_logs import API_SERVER, ETCD, LOGS

HOST, FACTS = inventory().host("master-1"), masters()["master-1"]
EXPECTED = {
    "admission": ("rejects its settings", "PodSecurityPolicy"),
    "audit-policy": ("rejects its settings", "Everything"),
    "authorization": ("rejects its settings", "RBCA"),
    "bad-value": ("rejects its flags", "8Gi"),
    "bootstrapped": ("has lost data", "already been bootstrapped"),
    "cluster-id": ("not logged a fatal error", "cluster ID mismatch"),
    "damaged-pages": ("files were not read", "panic: "),
    "damaged-wal": ("files were not read", "crc mismatch"),
    "downgrade": ("this version", "cannot be downgraded"),
    "empty-certificate": ("certificate or key is unusable", "PEM"),
    "empty-database": ("files were not read", "snapshot file doesn't exist"),
    "encryption": ("encryption keys", "expected length"),
    "feature-gate": ("rejects its flags", "Nope"),
    "full-disk": ("disk was full", "no space left on device"),
    "lost-address": ("no longer has 192.0.2.11", "cannot assign"),
    "missing-certificate": ("is missing", "peer.crt"),
    "missing-file": ("is missing", "ca.crt"),
    "no-etcd": ("etcd was unreachable", "deadline exceeded"),
    "permission": ("lacks a permission", "/var/lib/etcd"),
    "port-in-use": ("another process", "already in use"),
    "read-only": ("is read-only", "read-only file system"),
    "removed": ("was removed", "permanently removed"),
    "stopped": ("told to stop", ""),
    "truncated-database": ("files were not read", "fault"),
    "unknown-flag": ("rejects its flags", "flag"),
    "zeroed-database": ("files were not read", "invalid database"),
}


def etcd_cause(facts=FACTS, earlier=None, **printed):
    return find_etcd_cause(HOST, facts, read_symptoms(printed), earlier or EarlierData())


def api_cause(facts=FACTS, **printed):
    return find_cause(ControlPlaneComponent.API_SERVER, HOST, facts, read_symptoms(printed))


@pytest.mark.parametrize(("program", "situation"), LOGS)
def test_real_log_names_the_cause(program, situation):
    log = LOGS[program, situation]
    is_api = program == API_SERVER
    cause = api_cause(component_log=log) if is_api else etcd_cause(component_log=log)
    summary, quote = EXPECTED[situation]
    assert (summary in cause.summary, quote in cause.quote) == (True, True), cause
    assert bool(cause.remedy) == (cause.outlook not in (Outlook.REJECTED, Outlook.LOST))


@pytest.mark.parametrize("situation", ["zeroed-database", "damaged-pages", "unknown-flag"])
def test_runtimes_formats_give_the_same_line(situation):
    lines = LOGS[ETCD, situation].splitlines()
    cri = "".join(f"2026-12-27T13:08:01.123456789Z stderr F {line}\n" for line in lines)
    docker = "".join(json.dumps({"log": f"{line}\n"}, separators=",:") + "\n" for line in lines)
    assert parse_log(cri).fatal == parse_log(docker).fatal == parse_log("\n".join(lines)).fatal != ""


@pytest.mark.parametrize(
    "later", ['{"level":"info","msg":"ready to serve client requests"}', "Stopping etcd...", "a\n" * 200]
)
def test_fatal_line_of_an_earlier_run_is_not_blamed(later):
    assert parse_log(f"{LOGS[ETCD, 'zeroed-database']}\n{later}").fatal == ""


@pytest.mark.parametrize(
    "text",
    [
        "https://root:hunter2@10.0.0.1:2379",
        "--password=hunter2",
        '{"secret":"hunter2"}',
        'token: "hunter2"',
        "Bearer hunter2",
        "abcdef.hunter2000000000",
        "key hunter2AAAAAAAAAAAAAAA/AAAAAAAAAAAAAAAAAAAA= is bad",
        "&Container{Env:[{Name:A,Value:hunter2}]}",
    ],
)
def test_secrets_are_not_quoted(text):
    assert "hunter2" not in parse_log(f"Error: cannot use {text}").fatal != ""


@pytest.mark.parametrize("alphabet", [string.hexdigits, string.ascii_lowercase, string.ascii_letters + string.digits])
def test_random_keys_are_masked(alphabet):
    chance = random.Random(1)
    for _ in range(300):
        assert parse_log("".join(chance.choices(alphabet, k=32))).last == "…"


@pytest.mark.parametrize(
    "text",
    [
        "unrecognized feature gate: LegacyServiceAccountTokenNoAutoGeneration",
        'invalid argument "BoundToken=true,InPlacePodVerticalScalingExclusiveCPUs=false"',
        "cannot list validatingadmissionpolicybindings",
    ],
)
def test_names_are_not_masked(text):
    assert parse_log(text).last == text


def test_wrapped_error_is_quoted_without_escapes_or_secrets():
    error = 'cannot pull "etcd:9" with token: "hunter2"'
    for _ in range(3):
        error = f"failed: {json.dumps(error)}"
    assert parse_log(error).last.endswith('failed: "cannot pull "etcd:9" with token: …')


def test_unknown_cause_is_quoted_as_bounded_text():
    cause = etcd_cause(component_log="panic: new \x1b[2J" + " kind" * 5000)
    assert (cause.outlook, cause.quote[:16]) == (Outlook.UNKNOWN, "panic: new ?[2J ")
    assert len(cause.quote) < MAX_QUOTE_CHARS + 10


@pytest.mark.parametrize("name", ["backend-bbolt-freelist", "freepages", "oom-kill", "downgrade-check"])
def test_name_of_a_rejected_flag_means_nothing(name):
    assert etcd_cause(component_log=f"flag provided but not defined: -{name}").summary == "etcd rejects its flags"


def with_kubelet(state):
    return {"units": dict.fromkeys(UNITS, "active") | {"kublr-kubelet.service": state}}


NAMED_PODS = tuple(replace(pod, name=pod.component, images=("etcd:9",)) for pod in PODS)
KUBELET_FATAL = 'E1227 13:08:01.1 7 run.go:72] "command failed" err="running with swap on is not supported"'
POD_REFUSED = 'E1227 13:08:01.1 7 pod_workers.go:1324] "Error syncing pod" err="no runtime" pod="kube-system/etcd-m1"'


@pytest.mark.parametrize(
    ("changes", "printed", "expected"),
    [
        ({"data_disk": Disk("/dev/sdb1 /mnt", 0)}, {}, "the disk is full: /mnt/master-pd/etcd has 0 B free"),
        ({"free_inodes": 0}, {"component_log": LOGS[ETCD, "full-disk"]}, "out of inodes"),
        ({}, {"read_only": "/mnt\n"}, "/mnt is read-only"),
        ({}, {"database_headless": "yes"}, "snap/db is damaged"),
        ({"members_on_disk": ()}, {"wal_span": "1-2.wal"}, "snap/db is missing"),
        ({"missing_certificates": ("/peer.crt",)}, {}, "/peer.crt is missing"),
        ({}, {"oom_kills": "Memory cgroup out of memory: Killed process 7 (etcd)"}, "runs out of memory"),
        (with_kubelet("inactive"), {}, "kublr-kubelet.service is inactive"),
        (with_kubelet("activating"), {"kubelet_log": KUBELET_FATAL}, 'not stay up; the log says "running with swap'),
        ({"runtimes": {"docker.service": "failed"}}, {}, "docker.service is failed"),
        ({"hung_runtimes": ("docker",)}, {}, "docker.service is hung"),
        ({"pods": NAMED_PODS}, {"kubelet_log": POD_REFUSED}, "kubelet cannot start etcd"),
        ({"pods": (), "units": {"etcd.service": "inactive"}}, {}, "etcd.service is inactive"),
        ({}, {}, "no log was found"),
    ],
)
def test_host_names_the_cause(changes, printed, expected):
    assert expected in etcd_cause(altered(FACTS, **changes), **printed).what


def test_unmounted_disk_is_mounted():
    cause = etcd_cause(altered(FACTS, members_on_disk=()), EarlierData(unmounted="/mnt/master-pd"))
    assert (cause.outlook, cause.commands) == (Outlook.REPAIRABLE, ("mount /mnt/master-pd",))


@pytest.mark.parametrize(
    ("situation", "lasting", "past"),
    [
        ("port-in-use", {"listens": range(65536)}, {}),
        ("full-disk", {"free_inodes": 0}, {}),
        ("lost-address", {}, {"own_addresses": {"192.0.2.11"}}),
    ],
)
def test_log_is_tested_against_the_host(situation, lasting, past):
    def outlook(changes):
        sets = {name: value and frozenset(value) for name, value in changes.items()}
        return etcd_cause(altered(FACTS, **sets), component_log=LOGS[ETCD, situation]).outlook

    assert (outlook(lasting), outlook(past)) == (Outlook.REPAIRABLE, Outlook.STOPPED)


@pytest.mark.parametrize(("port", "remedy"), [(2379, "wait, or restart it"), (2397, "correct its --etcd-servers")])
def test_api_server_that_missed_etcd_is_corrected_only_if_it_looks_elsewhere(port, remedy):
    facts = altered(masters(quorum=True)["master-1"], etcd_servers=(f"https://127.0.0.1:{port}",))
    assert api_cause(facts, component_log=LOGS[API_SERVER, "no-etcd"]).remedy.startswith(remedy)


def test_file_that_only_the_host_has_needs_a_volume():
    log = "Error: loading audit policy file: open /etc/audit.yaml: no such file or directory"
    facts = altered(FACTS, renewal=("kubeadm",))
    assert "hostPath volume" in api_cause(facts, component_log=log, existing_files="/etc/audit.yaml").remedy
    assert "certificates" not in api_cause(facts, component_log=log).remedy


def test_only_the_reason_of_an_error_of_several_lines_is_quoted():
    lines = (
        'E1227 13:08:01.1 7 run.go:72] "command failed" err=<',
        "\terror decoding encryption provider configuration: Object 'Kind' is missing in '{secret: hunter2,",
        "\t  secret: hunter2",
        " >",
    )
    log = parse_log("".join(f"2026-12-27T13:08:01Z stderr F {line}\n" for line in lines))
    assert log.fatal == "error decoding encryption provider configuration: Object 'Kind' is missing"
    assert "hunter2" not in str(log)


@pytest.mark.parametrize(
    ("message", "remedy"),
    [
        ("cannot be downgraded (current version: 3.4.23 is lower than determined cluster version: 3.5).", "to 3.5,"),
        ("invalid downgrade; server version is lower than determined cluster version", "upgrade it to"),
        ("cannot downgrade storage, WAL contains newer entries", "upgrade it to"),
        ("illegal v2store content", "revert to the previous version"),
        ("incompatible with current running cluster", "the version that the cluster last ran"),
    ],
)
def test_wrong_version_is_not_always_too_new(message, remedy):
    assert remedy in etcd_cause(component_log=f"panic: {message}").remedy


@pytest.mark.parametrize(("has_quorum", "option"), [(False, " --no-block"), (True, "")])
def test_start_of_a_unit_waits_only_for_a_quorum_that_exists(has_quorum, option):
    stopped = altered(masters()["master-3"], pods=(), units={"etcd.service": "inactive"})
    facts = masters(quorum=has_quorum) | {"master-3": stopped}
    fault = decision(facts).state.member("master-3").fault
    assert fault.commands == (f"systemctl restart{option} etcd.service",)


@pytest.mark.parametrize("message", ["Error starting controllers", "Error building controllers"])
def test_controller_manager_exits_over_a_nodes_pod_range(message):
    error = (
        "failed to mark cidr[10.9.0.0/24] for node: w1: cidr 10.9.0.0/24 is out the range of cluster cidr 10.1.0.0/16"
    )
    log = f'E0109 10:00:00.000000 1 controllermanager.go:259] "{message}" err="{error}"'
    symptoms = read_symptoms({"component_log": log})
    cause = find_cause(
        ControlPlaneComponent.CONTROLLER_MANAGER, inventory().masters[0], masters()["master-1"], symptoms
    )
    assert "node: w1" in cause.quote
    assert "--cluster-cidr" in cause.remedy
