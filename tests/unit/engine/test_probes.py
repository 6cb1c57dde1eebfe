"""Which output a probe may rely on, and how members are compared one at a time."""

import json
from unittest.mock import Mock

import pytest

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.outcome import Failure, Output, ProbeAnswer
from orchestrator.core.model.plan import Evaluator, Probe, Query
from orchestrator.engine.probes import Prober
from tests.sim.clock import VirtualClock
from tests.support.facts_text import facts_text
from tests.support.scripted_hosts import MASTERS, NO, YES, probe


def member(hash_kv=None, compacted=1, cluster_id="cdf8", health="true"):
    facts = {
        "members": f"HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: {cluster_id}\r\n\r\n[]",
        "health": f"HTTP/1.0 200 OK\r\n\r\n{json.dumps({'health': health})}",
    }
    if hash_kv:
        body = {"header": {"revision": 9}, "hash": hash_kv, "compact_revision": compacted}
        facts["hashkv_now"] = f"HTTP/1.0 200 OK\r\n\r\n{json.dumps(body)}"
    return Output(0, facts_text(facts).encode())


@pytest.fixture
def prober(cluster):
    return Prober(Mock(), cluster.hosts, VirtualClock(), cluster.stop)


async def test_output_of_another_query_is_not_used(cluster, prober):
    cluster.hosts["master-1"].answers = [NO]
    prober.remember_output(Query(host="master-1", call=Exec(argv=("other",))), YES)
    assert (await prober.run_once(probe())).answer is ProbeAnswer.NO


@pytest.mark.parametrize(("is_final", "expected"), [(True, ProbeAnswer.UNKNOWN), (False, ProbeAnswer.YES)])
async def test_wait_ends_once_the_login_is_abandoned(cluster, prober, is_final, expected):
    for name in MASTERS:
        cluster.hosts[name].answers = [Output(None, failure=Failure.LOGIN, is_final=is_final), YES]
    verdict = await prober.poll(probe().model_copy(update={"wait_s": 60, "poll_s": 0}), Mock())
    assert verdict.answer is expected


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        pytest.param([member(), member(77)], ProbeAnswer.YES, id="equal"),
        pytest.param([member(), member(78)], ProbeAnswer.WRONG, id="different"),
        pytest.param([member(), member(78, compacted=2)], ProbeAnswer.NO, id="not comparable"),
        pytest.param([member(), member()], ProbeAnswer.NO, id="no hash"),
        pytest.param([member(health="false"), member(77)], ProbeAnswer.NO, id="not hashed without a quorum"),
        pytest.param([member(cluster_id=""), member(77)], ProbeAnswer.NO, id="no cluster id"),
    ],
)
async def test_members_are_hashed_once_all_are_ready(cluster, prober, answers, expected):
    for name in MASTERS:
        cluster.hosts[name].answers = [member(), member(77)]
    cluster.hosts["master-3"].answers = list(answers)
    looks = tuple(Query(host=name, call=Script(file="start/is_equal.sh")) for name in MASTERS)
    verdict = await prober.run_once(
        Probe(looks=looks, judge=Evaluator.EQUAL, in_turn=True, expect={"cluster_id": "cdf8"})
    )
    assert verdict.answer is expected
