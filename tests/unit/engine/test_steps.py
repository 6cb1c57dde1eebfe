"""What a resumed run does with a step: skip it, run it, or refuse."""

import pytest

from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Evaluator
from orchestrator.errors import HaltedError
from tests.support.facts_text import facts_text
from tests.support.scripted_hosts import LOST, MASTERS, NO, phase, probe, steps

SWAP = "commit.swap"
HOST = "master-1"


@pytest.fixture(autouse=True)
def _resumed(cluster):
    cluster.mark_masters("claim.take")


def test_step_whose_effect_is_there_does_not_run(cluster):
    cluster.run(phase(steps(SWAP, done_if=probe())))
    assert not cluster.starts(SWAP)


@pytest.mark.parametrize("repairs", [False, True])
def test_step_whose_effect_is_gone_runs_again_despite_its_marker(cluster, repairs):
    cluster.mark_masters(SWAP)
    cluster.hosts[HOST].answers = [NO]
    cluster.run(phase(steps(SWAP, done_if=probe(), repairs=repairs)))
    assert tuple(cluster.starts(SWAP)) == MASTERS


def test_step_does_not_run_on_a_member_of_another_cluster(cluster):
    facts = facts_text({"members": "HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: beef\r\n\r\n[]"})
    cluster.hosts[HOST].answers = [Output(0, facts.encode())]
    is_equal = probe([HOST], judge=Evaluator.EQUAL, expect={"cluster_id": "cdf8"})
    with pytest.raises(HaltedError, match="its cluster id is beef"):
        cluster.run(phase(steps(SWAP, [HOST], done_if=is_equal)))
    assert not cluster.starts(SWAP)


def test_failed_step_is_not_repeated_unless_that_is_safe(cluster):
    cluster.hosts[HOST].add_marker(SWAP, exit_code=1)
    with pytest.raises(HaltedError, match="not safe") as halt:
        cluster.run(phase(steps(SWAP, [HOST])))
    assert halt.value.next_step.command == "abort"
    assert not cluster.starts(SWAP)

    cluster.run(phase(steps(SWAP, [HOST], rerunnable=True)))
    assert list(cluster.starts(SWAP)) == [HOST]


def test_lost_connection_is_no_reason_to_abandon_the_run(cluster):
    cluster.hosts[HOST].add_marker(SWAP, exit_code=1)
    cluster.hosts[HOST].outcomes[SWAP] = LOST
    with pytest.raises(HaltedError) as halt:
        cluster.run(phase(steps(SWAP, rerunnable=True)))
    assert halt.value.next_step.command == "resume"
