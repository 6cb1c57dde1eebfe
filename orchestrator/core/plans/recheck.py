"""What a plan needs for the check in `core.checks.stale_plan`."""

from collections.abc import Mapping
from copy import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.baseline import Baseline
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Query
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.steps import query_script
from orchestrator.core.scripts import scripts_used_by

_RECHECKED_KINDS = (PlanKind.RESTORE, PlanKind.ROLLBACK, PlanKind.JOIN, PlanKind.PUT_BACK, PlanKind.FINISH)
_AGENT_REQUESTS = frozenset(("restore.db", "command"))
"""With one of these files, Kublr's pod replaces the `member` directory at each start."""


def is_rechecked(plan: Plan) -> bool:
    """Return False for an abort, which is the way out. The rollback of a `put-back` has that kind, but a baseline."""
    return plan.kind in _RECHECKED_KINDS or plan.baseline is not None


def with_recheck(plan: Plan, facts_by_host: Mapping[str, HostFacts], scripts: Mapping[str, str]) -> Plan:
    """Return the plan with its baseline, and with the queries that read the same facts again."""
    observed = [host for host in plan.inventory.hosts_to_stop if host.name in facts_by_host]
    changes = {*facts_by_host[host.name].markers.changes for host in observed}
    data = {}
    for host in observed:
        facts = facts_by_host[host.name]
        if facts.volume.directory and _has_settled_data(plan, facts):
            data[host.name] = facts.volume.directory
    baseline = Baseline(changes=tuple(sorted(changes, key=lambda change: (change.run, change.step))), data=data)
    queries = tuple(_recheck_query(host, facts_by_host[host.name]) for host in observed)
    phases = tuple(_with_queries(phase, queries) for phase in plan.phases)
    return replace(plan, baseline=baseline, phases=phases, files=scripts_used_by(phases, scripts))


def _has_settled_data(plan: Plan, facts: HostFacts) -> bool:
    """Return False where the directory may be replaced again and again, which would refuse every plan."""
    is_joining = plan.kind is PlanKind.JOIN and not facts.member.has_quorum
    return not is_joining and _AGENT_REQUESTS.isdisjoint(facts.volume.data_entries)


def _recheck_query(host: Host, facts: HostFacts) -> Query:
    values = {"state": host.paths.state}
    # Without etcd's settings, `Distro.volume_query` has not read a master's keys, and each would look new.
    if facts.member.config or host.role is Role.API:
        values["encryption"] = facts.api.encryption
    if facts.volume.directory:
        values["member"] = facts.volume.directory.path
    if etcd := facts.member.config:
        values |= peer_values(etcd) | client_values(etcd)
    question = "nothing has made the plan dangerous since it was shown"
    return Query(host=host.name, call=query_script("observe/recheck.sh", values, question))


def _with_queries(phase: Phase, queries: tuple[Query, ...]) -> Phase:
    return replace(phase, queries=queries) if phase.name is PhaseName.CLAIM else phase


def recheck_queries(plan: Plan) -> tuple[Query, ...]:
    """Return nothing for a plan before format 19."""
    claim = plan.phase(PhaseName.CLAIM)
    return claim.queries if claim else ()
