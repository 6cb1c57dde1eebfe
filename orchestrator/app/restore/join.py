"""`join`: lets one master's member join the others, a new one or one that has failed."""

from __future__ import annotations

from pathlib import Path

from orchestrator.app.restore.planning import tool_file
from orchestrator.app.restore.relay_links import find_relay
from orchestrator.app.session import checking, refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_run
from orchestrator.app.session.plan_header import brief, plan_with_header
from orchestrator.core.checks.member import carriers, check_join, room_to_join
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding, overridden
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.join import Join
from orchestrator.core.plans.summary import COPY_BYTES_PER_S
from orchestrator.core.text import printable
from orchestrator.core.timeouts import RESTART_S
from orchestrator.engine.host_file import read_text
from orchestrator.errors import RefusedError
from orchestrator.ports import HostReadError

_OF_RESTORES = frozenset(("quorum-healthy", "volumes-policy", "left-out", "unknown-member"))
"""Checks for a restore alone: a join needs a healthy quorum, and does not touch persistent volumes."""


async def plan_join(cluster: Cluster, host: str, overrides: frozenset[str], etcd: Path | None = None) -> Plan:
    """The plan of a join; changes nothing. Raises OrchestratorError if a check blocks or the host does not answer."""
    brought = tool_file(etcd) if etcd else None
    cluster = await _with_carriers(cluster, host)
    masters = [it.name for it in cluster.inventory.masters]
    checked = await checking.check(cluster, None, overrides | _OF_RESTORES, checking.without_tool(cluster))
    refusals.refuse_claimed(checked.seen)
    views = {name: checked.seen.views[name] for name in masters}
    aided = cluster.distro.aided
    own = tuple(overridden(finding, overrides) for finding in check_join(views, host, aided=aided))
    own += tuple(room_to_join(cluster.inventory.host(host), views, aided=aided))
    findings = own + _of_masters(checked.findings, masters)
    refusals.refuse_blocked(findings)
    run = new_run(cluster.clock)
    phases = Join(cluster.inventory, views, cluster.distro, run, laptop(), host, brought).phases()
    copied = max(view.volume.database_bytes or view.volume.data_bytes for name, view in views.items() if name != host)
    return plan_with_header(
        cluster,
        "join",
        run,
        views,
        phases,
        brief(RESTART_S + copied // COPY_BYTES_PER_S, 0 if aided else views[host].volume.database_bytes),
        tool=brought,
        relay=await find_relay(cluster, views),
        overrides=tuple(sorted(overrides)),
        findings=findings,
        lost=(f"the data of the member on {host}, if it has any: it gets the others' data",),
    )


async def _with_carriers(cluster: Cluster, host: str) -> Cluster:
    """The cluster of this master and of those that take it in. Others may be lost, or join later."""
    masters = [it.name for it in cluster.inventory.masters]
    cluster.inventory.master(host)
    seen = await cluster.observe(masters, all_must_answer=False)
    others = carriers(seen.views, host)
    if others and host in seen.views:
        _refuse_new_machine(cluster, seen.views[host], others)
    return cluster.leave_out([name for name in masters if name not in (host, *others)]) if others else cluster


def _refuse_new_machine(cluster: Cluster, view: HostFacts, others: tuple[str, ...]) -> None:
    """Raises RefusedError if a machine has no configuration of etcd: that comes from what installs it."""
    if view.member.config is None and not view.pods:
        how = cluster.distro.new_master.format(new=view.host, other=others[0])
        raise RefusedError(f"{view.host} has no configuration of etcd: {how}")


async def tell_result(cluster: Cluster, plan: Plan, host: str) -> None:
    """Show the vendor agent's own result, in addition to our proof."""
    if not cluster.distro.aided:
        return
    (data,) = (fact.data for fact in plan.facts if fact.host == host)
    try:
        said = await read_text(cluster.remotes[host], f"{data}/command-result")
    except HostReadError:
        said = ""  # the proof does not depend on it
    cluster.reporter.note(f"{host}: the pod answered: {printable(said) or 'nothing'}")


def _of_masters(findings: tuple[Finding, ...], masters: list[str]) -> tuple[Finding, ...]:
    return tuple(it for it in findings if it.name not in _OF_RESTORES and it.host in ("", *masters))
