"""Build the observations of an outage, and diagnose them."""

from dataclasses import replace

from harness.next_steps import render_after
from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.checks.health import compare_hashes
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.findings import cause_findings, verdict_findings
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.etcd.members import HashKv
from tests.support.builders import altered, masters, snapshot_facts
from tests.support.observations import NOW_S, observations
from tests.unit.core.diagnosis.recorded_logs import ETCD, LOGS

BACKUP = "master-1:/var/backups/etcd-prod-1/prod-1-a.db"


def _diagnose_with_findings(facts, *comparison, cluster=None, **changes):
    found = observations(facts, cluster, comparison=comparison, **changes)
    findings = (*check_all(found.inventory, None, facts, frozenset()), *comparison)
    return diagnose(found, findings), findings


def decision(facts, *comparison, **changes):
    result, _ = _diagnose_with_findings(facts, *comparison, **changes)
    return result


def diagnosis(facts, *comparison, **changes):
    result, findings = _diagnose_with_findings(facts, *comparison, **changes)
    line = render_after("check -i i.yml")(result.next_step) if result.next_step else ""
    return result.text, line, (*cause_findings(result.state), *findings, *verdict_findings(result))


def logged(forecast_input, hosts=("master-1", "master-2", "master-3"), component=ControlPlaneComponent.ETCD, **printed):
    log = LOGS.get((ETCD, forecast_input), forecast_input)
    if forecast_input == "zeroed-database":
        printed["database_headless"] = "yes"
    return {(host, component): read_symptoms({"component_log": log, **printed}) for host in hosts}


def with_live(facts, **changes):
    return altered(facts, live=replace(facts.member.live, **changes))


def without_quorum(count=3):
    return {name: with_live(facts, has_quorum=False) for name, facts in masters(count, quorum=True).items()}


def backup(uid="old", age_s=7200):
    metadata = describe_backup(
        "prod-1", "", masters()["master-1"], snapshot_facts().model_copy(update={"kube_system_uid": uid})
    )
    return StoredBackup("prod-1-a", NOW_S - age_s, True, metadata=metadata)


def hash_findings(*hashes):
    responses = [
        HashKv(revision=9, compacted_revision=1, hash_kv=value) if isinstance(value, int) else value for value in hashes
    ]
    return list(compare_hashes(dict(zip(masters(), responses, strict=True)), 9))
