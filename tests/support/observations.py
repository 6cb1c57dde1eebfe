"""Clues for a diagnosis, in which everything works unless a test says otherwise."""

from dataclasses import replace

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, Reply
from orchestrator.core.diagnosis.observations.host_health import ApiEndpoint, HostHealth
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent
from orchestrator.core.report.check.result import CheckResult
from tests.support.builders import inventory, masters

NOW_S = 1_800_000_000
ENDPOINT = ApiEndpoint("https://10.20.0.2:6443", "/etc/kubernetes/admin.conf", True)
TRIAL = ApiTrial(
    Reply("nodes", 200),
    (Reply("secrets", 200),),
    (Reply("configmaps", 201),),
    node="Ready",
    pods=(),
    unavailable_apis=(),
)


def host_health(facts, **changes):
    peers = {
        url: False for known in facts.values() if known.member.live for (url,) in known.member.live.members.values()
    }
    peers |= {known.member.config.peer_url: True for known in facts.values() if known.member.live}
    working = HostHealth(peers, endpoints=(ENDPOINT,), leases=dict.fromkeys(CONTROLLERS, True), api=TRIAL)
    return {
        name: replace(replace(working, is_api_ready=known.member.has_quorum), **changes)
        for name, known in facts.items()
    }


def observations(facts, cluster=None, **changes):
    silent_logs = {(name, ControlPlaneComponent.ETCD): Symptoms() for name in facts}
    usual = Observations(
        cluster or inventory(len(facts)), facts, {}, host_health(facts), silent_logs, comparison=(), now_s=NOW_S
    )
    return replace(usual, **changes)


def check_result(findings, hosts=(), **changes):
    """Return the result of `check` on a cluster that is fine."""
    return CheckResult(findings, hosts, diagnose(observations(masters(quorum=True))), **changes)
