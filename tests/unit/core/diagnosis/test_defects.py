"""The verdict weighs the findings of the checks."""

import pytest

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.hosts.trust import Certificate, Trust
from orchestrator.core.model.finding import apply_overrides, block
from tests.support.builders import altered, masters
from tests.support.observations import observations
from tests.unit.core.checks.trust_files import with_trust_files
from tests.unit.core.diagnosis.outages import diagnosis, hash_findings, logged, without_quorum


def blocker(name, host="master-2"):
    return block(name, host, f"{name} is wrong", "correct it", can_override=True)


def healthy(**changes):
    return observations(masters(quorum=True), **changes)


@pytest.mark.parametrize(
    "name",
    [
        *("client-ca", "encryption-differs", "etcd-prefix", "force-new-cluster", "static-pod-twice"),
        *("missing-file", "certificate-unread", "certificates", "clock"),
    ],
)
def test_harmful_blocker_is_repaired_although_everything_responds(name):
    result = diagnose(healthy(), [blocker(name)])
    assert result.verdict.step is Remedy.REPAIR
    assert f"On master-2, {name} is wrong." in result.sentences


@pytest.mark.parametrize(
    "findings",
    [
        [blocker("volumes-hook", "")],
        [blocker("etcd-servers")],
        [blocker("clock", "worker-1")],
        [blocker("clock", host) for host in masters()],
        [apply_overrides(blocker("client-ca"), frozenset({"client-ca"}))],
    ],
)
def test_finding_that_a_working_cluster_may_have_leaves_it_fine(findings):
    assert diagnose(healthy(), findings).verdict.step is Remedy.NONE


def test_master_with_its_own_service_account_key_is_reported():
    serving = masters(quorum=True)
    facts = {
        name: altered(found, live=serving[name].member.live) for name, found in with_trust_files(sa_key="zz").items()
    }
    text, command, _ = diagnosis(facts)
    assert "/pki/sa.key from master-1 to master-2" in text
    assert command.endswith("/pki/sa.key'\"")


@pytest.mark.parametrize("log", ["", '{"level":"warn","msg":"prober","error":"x509: certificate is valid for a"}'])
def test_copied_certificates_are_the_cause_of_a_lost_quorum(log):
    facts = without_quorum()
    for name in ("master-2", "master-3"):
        copy = Certificate(facts[name].member.config.peer_tls.cert, "valid", "", frozenset({"master-1"}))
        facts[name] = altered(facts[name], trust=Trust(certificates=(copy,)), refusal="https://x: wrong name")
    text, command, _ = diagnosis(facts, symptoms=logged(log))
    assert "is valid for master-1, not for" in text
    assert "openssl x509" in command


@pytest.mark.parametrize(("host", "is_mentioned"), [("master-2", True), ("master-1", False)])
def test_suspect_is_evidence_only_on_the_broken_host(host, is_mentioned):
    facts = masters(quorum=True) | {"master-2": masters()["master-2"]}
    result = diagnose(observations(facts), [blocker("static-pod-port", host)])
    assert result.verdict.step is Question.WHAT_IS_THE_CAUSE
    suspects = [suspect.finding.name for suspect in result.verdict.suspects]
    assert ("static-pod-port" in suspects) == is_mentioned


def test_defect_that_would_refuse_a_join_is_repaired_first():
    diverged = healthy(comparison=hash_findings(1, 2, 1))
    assert diagnose(diverged, [blocker("force-new-cluster")]).verdict.step is Remedy.REPAIR
