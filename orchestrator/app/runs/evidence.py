"""Collect evidence for the report after a restore: what each member contains, and how many objects there are.

The evidence supplements the restore's own verification that every member has the snapshot's data.
Collecting it changes nothing on the hosts.
"""

from collections.abc import Mapping
from copy import replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_keys
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.plan import MasterFacts, Plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.verification.evidence import (
    Evidence,
    KeyStatistics,
    MemberEvidence,
    contents_query,
    read_member_evidence,
)
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.members import ResponseError


async def collect_evidence(cluster: Cluster, plan: Plan, verified_hash: VerifiedHash | None) -> Evidence | None:
    """Collect the evidence for a restore that has passed verification. Return None for any other kind of plan.

    This never fails: the evidence's ``missing`` field lists what could not be read.
    """
    evidence = _empty_evidence(plan)
    if evidence is None:
        return None
    cluster.reporter.note("reading the restored cluster")
    try:
        facts_by_host = await _observe_masters(cluster, plan)
    except OrchestratorError as error:
        return replace(evidence, missing=(error.message,))
    # Query one member at a time: the cluster is serving again, and computing a hash blocks a member's writes.
    members = [
        await _query_member(cluster, plan, facts_by_host[planned.host], planned, verified_hash)
        for planned in plan.facts
        if planned.host in facts_by_host
    ]
    evidence = replace(evidence, members=tuple(members))
    return await _with_object_counts(cluster, evidence, facts_by_host, plan)


def _empty_evidence(plan: Plan) -> Evidence | None:
    if not plan.restores_snapshot or plan.snapshot is None or plan.restored is None:
        return None
    return Evidence(revision=plan.restored.revision, snapshot_keys=plan.snapshot.live_keys)


async def count_objects(cluster: Cluster, plan: Plan) -> Evidence | None:
    """Return only the object counts. Right after a restore, it is too early to report leases as stale."""
    evidence = _empty_evidence(plan)
    if evidence is None:
        return None
    try:
        facts_by_host = await _observe_masters(cluster, plan)
    except OrchestratorError as error:
        return replace(evidence, missing=(error.message,))
    counted = await _with_object_counts(cluster, evidence, facts_by_host, plan)
    return replace(counted, stale=())


async def recount_objects(cluster: Cluster, plan: Plan, evidence: Evidence) -> Evidence:
    """Return the evidence with fresh object counts, without hashing the members again."""
    try:
        facts_by_host = await _observe_masters(cluster, plan)
    except OrchestratorError:
        return evidence
    return await _with_object_counts(cluster, evidence, facts_by_host, plan)


async def _observe_masters(cluster: Cluster, plan: Plan) -> dict[str, HostFacts]:
    planned = replace(cluster, inventory=plan.inventory)
    restored = [host.name for host in plan.inventory.masters if host.name not in cluster.late]
    observation = await planned.observe(restored, afresh=True)
    return {name: facts for name, facts in observation.facts_by_host.items() if facts.member.config}


async def _query_member(
    cluster: Cluster, plan: Plan, facts: HostFacts, planned: MasterFacts, verified_hash: VerifiedHash | None
) -> MemberEvidence:
    restored = plan.restored
    assert facts.member.config is not None and restored is not None
    output = await cluster.query(planned.host, contents_query(facts.member.config, restored.revision))
    return read_member_evidence(planned, output.text, restored, plan.predicted_ids, verified_hash)


async def _with_object_counts(
    cluster: Cluster, evidence: Evidence, facts_by_host: Mapping[str, HostFacts], plan: Plan
) -> Evidence:
    """Return the evidence with the object counts, and with the objects that have not been renewed since the restore."""
    member = newest_serving_member(facts_by_host)
    if member is None or member.member.config is None:
        return replace(evidence, missing=("no member responds to clients: objects not counted",))
    cost = plan.cost or Cost()
    key_statistics = KeyStatistics(cost.prefix, evidence.revision)
    try:
        await read_live_keys(cluster, member, "counting", key_statistics.add)
    except ResponseError as error:
        return replace(evidence, missing=(f"cannot read the keys of {member.host}: {error}",))
    reached = {host.node for host in cluster.inventory.hosts if host.name in cluster.remotes}
    stale = key_statistics.stale_objects(member, cluster.kubectl(plan.inventory), reached)
    return replace(evidence, resources=key_statistics.resource_counts(cost.counts), stale=stale)
