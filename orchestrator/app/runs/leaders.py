"""Gather the evidence about the applications' leaders, and check it again during a run. This changes nothing."""

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.edit_keys import unlock
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.hosts.postgres import PostgresServer, parse_servers
from orchestrator.core.leaders.evidence import LeaderEvidence, instance_pods
from orchestrator.core.leaders.protection import changed_since_plan, leaders_to_recheck
from orchestrator.core.leaders.table import record_objects
from orchestrator.core.model.call import Script
from orchestrator.core.model.leaders import Leader
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.runs.choices import absent_hosts, restore_choices
from orchestrator.core.text import join_names
from orchestrator.core.timeouts import QUERY_S
from orchestrator.errors import HaltedError, NextStep, NotConfirmedError, suggest_command, suggest_retry
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, without_keys
from orchestrator.kubernetes.outline_store import OutlineStore


class StaleRunError(HaltedError):
    """A database has failed over since the plan, and only the API servers have stopped. The run is to be aborted."""

    def __init__(self, plan: Plan, changed: Sequence[Leader]) -> None:
        super().__init__(_describe(changed), suggest_command("abort", plan.run, without=absent_hosts(plan)))
        self.run = plan.run
        self.new_plan = None if any(leader.obstacle for leader in changed) else _plan_again(plan)


async def gather_evidence(
    cluster: Cluster,
    leaders: Sequence[Leader],
    prefix: str,
    masters: Iterable[HostFacts],
    host_pods: Mapping[str, Sequence[HostPod]],
    stored_pods: Collection[str] = (),
) -> LeaderEvidence:
    pods = instance_pods(leaders, host_pods, stored_pods)
    uids = {pod.uid for group in pods.values() for pod in group}
    servers: dict[str, PostgresServer] = {}

    async def query(host: str) -> None:
        own = uids.intersection(pod.uid for pod in host_pods[host])
        if own:
            script = Script(file="observe/postgres.sh", values={"pods": " ".join(sorted(own))}, timeout_s=QUERY_S)
            output = await cluster.query_briefly(host, script)
            servers.update((uid, server) for uid, server in parse_servers(output.text).items() if uid in own)

    await asyncio.gather(*map(query, host_pods))
    live, has_quorum = await _read_records(cluster, leaders, prefix, masters)
    return LeaderEvidence(live, has_quorum, pods, servers)


def has_encrypted_records(store: OutlineStore, leaders: Sequence[Leader]) -> bool:
    return any(store.value(*place).startswith(ENCRYPTED_PREFIX) for place in record_objects(leaders))


async def load_keys_if_needed(cluster: Cluster, store: OutlineStore, leaders: Sequence[Leader]) -> None:
    if store.decrypt is without_keys and has_encrypted_records(store, leaders):
        await unlock(cluster, store, {})


async def _read_records(
    cluster: Cluster, leaders: Sequence[Leader], prefix: str, masters: Iterable[HostFacts]
) -> tuple[OutlineStore | None, bool]:
    """Return the records from the newest member that responds, and whether that member has a quorum."""
    empty = OutlineStore(prefix.encode())
    keys = [empty.etcd_key(*place) for place in record_objects(leaders)]
    for facts in sorted(masters, key=lambda facts: (facts.member.has_quorum, facts.member.revision), reverse=True):
        member = facts.member
        if not (member.config and member.live and member.live.answers_clients):
            continue
        try:
            live = empty.with_changes(await read_live_values(cluster, facts, keys))
        except ResponseError:
            continue
        await load_keys_if_needed(cluster, live, leaders)
        return live, member.has_quorum
    return None, False


class FailoverError(HaltedError):
    """A rollback must be planned again, because the old data names a stale primary."""


async def refuse_changed_leaders(cluster: Cluster, plan: Plan) -> None:
    """Raise NotConfirmedError after a failover while the plan waited for its confirmation."""
    has_looked = plan.applications is not None and plan.applications.leaders is not None
    if plan.kind is PlanKind.RESTORE and not has_looked:
        cluster.reporter.note(
            "warning: this plan did not check whether a database has failed over; create a new plan to check"
        )
    changed = await _recheck(cluster, plan)
    if changed != []:
        raise NotConfirmedError(f"{_describe(changed)}; nothing was changed", _plan_again(plan), is_lasting=False)


async def halt_on_changed_leaders(cluster: Cluster, plan: Plan) -> None:
    """Raise HaltedError after a later failover. With the API servers stopped, no record can change any more."""
    changed = await _recheck(cluster, plan)
    if plan.is_edited_rollback and changed != []:
        advice = "the API servers stay down until you plan the rollback again"
        raise FailoverError(f"{_describe(changed)}; {advice}", suggest_command("rollback", plan.run))
    if changed:
        raise StaleRunError(plan, changed)
    if changed is None:  # the API servers could not serve without etcd
        next_step = _plan_again(plan).with_options(take_over=plan.run)
        advice = "continue with a new plan, or run `abort` to restart the API servers"
        raise HaltedError(f"{_describe(changed)}; etcd's data is unchanged: {advice}", next_step)


def _plan_again(plan: Plan) -> NextStep:
    if plan.is_edited_rollback:
        return suggest_retry()
    return suggest_command("restore", **restore_choices(plan))


def _describe(changed: Sequence[Leader] | None) -> str:
    if changed is None:
        return "no etcd member responds, so a failover of the applications since the plan cannot be ruled out"
    subjects = join_names([leader.subject for leader in changed])
    return f"the leader of {subjects} has changed since the plan, so this plan could lose committed writes"


async def _recheck(cluster: Cluster, plan: Plan) -> list[Leader] | None:
    """Return the leaders that have changed since the plan, or None if that is unknown."""
    leaders = leaders_to_recheck(plan)
    if not leaders or plan.cost is None:
        return []
    names = [name for name in plan.masters if name not in cluster.late]
    observation = await cluster.observe(names, all_must_answer=False)
    live, has_quorum = await _read_records(cluster, leaders, plan.cost.prefix, observation.facts_by_host.values())
    read_before = [leader for leader in leaders if leader.recorded is not None]
    if live is None:
        was_readable = plan.had_quorum and bool(read_before)
        # A plain rollback could replace an optional copy, and would not read the leaders either.
        return None if was_readable and not plan.is_optional_copy else []
    # The plan has ignored a member that is behind the snapshot.
    return changed_since_plan(leaders if has_quorum else read_before, live)
