"""The faults of what a cluster needs besides etcd."""

from dataclasses import replace

from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.inquiry import service_queries
from orchestrator.core.hosts.symptoms import read_symptoms
from tests.support.builders import altered, masters
from tests.support.clues import clues


def test_kubelet_that_keeps_failing_beside_running_pods_has_its_log_quoted():
    facts = masters(quorum=True)
    facts["master-2"] = altered(facts["master-2"], units={"kublr-kubelet.service": "activating"})
    found = clues(facts)
    log = 'E1229 01:33:03.1 7 run.go:72] "command failed" err="running with swap on is not supported"'
    answers = dict.fromkeys(service_queries(found, assemble_state(found)), read_symptoms({"kubelet_log": log}))
    (fault,) = (part.fault for part in assemble_state(replace(found, symptoms=answers)).services if part.fault)
    assert fault.quote == "running with swap on is not supported"


def test_structured_message_is_not_quoted_twice():
    log = 'E1229 01:40:31.1 1 controllermanager.go:340] "leaderelection lost"'
    assert read_symptoms({"component_log": log}).log.complaints == ("leaderelection lost",)


def test_failed_watch_is_quoted_by_its_error():
    log = 'E1229 01:45:01.1 1 reflector.go:205] "Failed to watch" err="Unauthorized" logger="UnhandledError" type="x"'
    assert read_symptoms({"component_log": log}).log.complaints == ("Unauthorized",)
