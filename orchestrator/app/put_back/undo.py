"""Plan the rollback of a `put-back`, and its `finish`. A rollback changes only the masters that were written."""

import asyncio
from collections.abc import Mapping

from orchestrator.app.put_back.choice import is_manifest
from orchestrator.app.put_back.fit import WithheldFile, check_replaced_files
from orchestrator.app.put_back.units import refuse_running
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop_name
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.sudo_log import WithheldKeysError, require_unlogged, warn_of_sudo_log
from orchestrator.core.backups.host_changes import parse_host_paths
from orchestrator.core.backups.host_files import FileKind
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_member import parse_trust
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.losses import LossReason, losses_of
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.put_back import PutBackUndoPlanner, saved_path, stopped_units, written_paths
from orchestrator.core.plans.recheck import with_recheck
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.put_back import describe_undone_files
from orchestrator.errors import RefusedError, UnreachableError, suggest_command


async def plan_undo_put_back(
    cluster: Cluster, kind: PlanKind, undone: Plan, facts_by_host: Mapping[str, HostFacts], run: str
) -> Plan:
    """Plan the command ``kind`` for the put-back whose plan is ``undone``. ``run`` is the id of the new run.

    `abort` and `rollback` restore the files that the put-back replaced, and `finish` deletes the saved copies of those
    files. Raises RefusedError.
    """
    units = {host: stopped_units(undone, host) for host in _written_paths(cluster, undone)}
    undo = PutBackUndoPlanner(cluster.inventory, units, undone.run, run, laptop_name())
    estimate = no_outage_estimate(5)
    if kind is PlanKind.FINISH:
        return assemble_plan(cluster, kind, run, facts_by_host, undo.finish_phases(), estimate, undoes=undone.run)
    if kind is PlanKind.UNLOCK:
        raise RefusedError(f"run {undone.run} writes files: abort it instead", suggest_command("abort", undone.run))
    await asyncio.gather(*(_require_unfinished(cluster, host, undone.run) for host in units))
    if refusal := refuse_running(units, facts_by_host, cluster.inventory):
        raise refusal
    changes = [line for host in units for line in await _describe_changes(cluster, undone, host)]
    lost = losses_of(LossReason.UNDO, changes)
    phases = undo.undo_phases()
    plan = assemble_plan(cluster, PlanKind.ABORT, run, facts_by_host, phases, estimate, undoes=undone.run, losses=lost)
    return with_recheck(plan, facts_by_host, cluster.scripts) if kind is PlanKind.ROLLBACK else plan


async def check_undo_put_back(
    cluster: Cluster, undone: Plan, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    """Check the files that the put-back has set aside against the data, which may have been replaced since."""

    async def read_saved(host: str, path: str) -> str | WithheldFile | None:
        saved = saved_path(path, undone.run)
        if is_manifest(path, cluster.inventory.host(host).paths.manifests):
            await warn_of_sudo_log(cluster, host)
        else:
            try:
                await require_unlogged(cluster, host)
            except WithheldKeysError as error:
                values = {"prefix": facts_by_host[host].api.etcd_prefix, "encryption": saved}
                summary = await _read_output(cluster, host, query_script("observe/member.sh", values))
                return WithheldFile(error, parse_trust(parse_facts(summary or "")).encryption)
        return await _read_output(cluster, host, query_script("recover/keys.sh", {"file": saved}))

    fit = await check_replaced_files(cluster, facts_by_host, _written_paths(cluster, undone), read_saved)
    return fit.findings


async def _read_output(cluster: Cluster, host: str, script: Script) -> str | None:
    output = await cluster.query(host, script)
    if output.failure:
        raise UnreachableError(f"{host}: cannot compare its files: {output.reason}", suggest_command("check"))
    return output.text if output.exit_code == 0 else None


def _written_paths(cluster: Cluster, plan: Plan) -> dict[str, tuple[str, ...]]:
    paths = {host.name: written_paths(plan, host.name) for host in cluster.inventory.hosts_to_stop}
    return {host: written for host, written in paths.items() if written}


async def _require_unfinished(cluster: Cluster, host: str, run: str) -> None:
    """Raise RefusedError if `finish` has already deleted the old files that the run saved on this host."""
    script = query_script("observe/is_finished.sh", {"state": cluster.inventory.host(host).paths.state, "run": run})
    if (await cluster.query(host, script)).exit_code == 0:
        raise RefusedError(
            f"run {run} is finished: the files that it replaced on {host} are deleted", suggest_command("status", run)
        )


async def _describe_changes(cluster: Cluster, undone: Plan, host: str) -> list[str]:
    saved = {path: saved_path(path, undone.run) for path in written_paths(undone, host)}
    script = query_script("observe/files.sh", {"users": "", "groups": "", "paths": (*saved, *saved.values())})
    output = await cluster.query(host, script)
    if output.exit_code != 0:
        raise UnreachableError(f"{host}: cannot list its files: {output.reason}", suggest_command("check"))
    existing = parse_host_paths(output.text).existing
    replaced = [path for path in saved if saved[path] in existing]
    added = [path for path in saved if path in existing and path not in replaced]
    deleted = [path for path in added if existing[path].kind is not FileKind.DIRECTORY]
    return list(describe_undone_files(host, replaced, deleted))
