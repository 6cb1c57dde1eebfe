"""The `apply` command, which runs a saved plan unless the cluster has changed since it was made."""

from collections.abc import Collection, Mapping
from copy import replace
from dataclasses import dataclass

from orchestrator.app.old_settings.preparation import ManifestTexts, planned_manifests
from orchestrator.app.rebuild.preparation import planned_files
from orchestrator.app.restore.commands import confirm_restore
from orchestrator.app.restore.saved_plan import stale_plan_error
from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.later_writes import empty_store
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.runs.remake import MissingSnapshotError, has_older_edits, remake_snapshot
from orchestrator.app.runs.snapshot_copy import StaleCopyError
from orchestrator.app.runs.takeover import find_predecessor
from orchestrator.app.session.checking import restore_method, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.app.session.old_workers import note_strangers, skip_departed
from orchestrator.app.session.refusals import refuse_blocked, refuse_locked
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import inherit_consent
from orchestrator.app.stored_runs.extensions import extension_for
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.checks.bump import stale_bump_reason
from orchestrator.core.checks.encryption import describe_changed_keys
from orchestrator.core.checks.stale_plan import describe_other_runs
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.current_data import CurrentData
from orchestrator.core.hosts.history import was_placed_later
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import MasterFacts, Plan
from orchestrator.core.model.rebuild import after_move
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.plans.worker_policy import with_defaults_of
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.choices import restore_choices
from orchestrator.core.settings.old_manifests import manifests_sha256
from orchestrator.core.text import join_names, printable
from orchestrator.errors import (
    NotConfirmedError,
    UsageError,
    suggest_command,
)
from orchestrator.etcd.members import ResponseError
from orchestrator.frozen import canonical_json

_FACT_NAMES = {
    "member": "the member's name",
    "peer_url": "the member's peer URL",
    "initial_cluster": "etcd's --initial-cluster",
    "token": "etcd's cluster token",
    "data": "the path of etcd's data",
    "member_path": "the path of etcd's member directory",
    "manifest_sha256": "etcd's manifest or configuration",
    "units_sha256": "a systemd unit",
    "etcd_version": "etcd's version",
    "cluster_id": "etcd's cluster id",
    "members": "the list of members",
}


@dataclass(frozen=True, slots=True)
class ApplyRequest:
    plan: Plan
    options: RunOptions


async def apply(request: ApplyRequest, session: Session) -> CompletedRun:
    cluster = await session.cluster()
    cluster.adopt(request.plan)
    inherit_consent(cluster, request.plan)
    manifests = await planned_manifests(request.plan, session, request.options.identity)
    files = await planned_files(cluster, request.plan, request.options.identity)
    with cluster.assuming_files(files):
        await refuse_stale_plan(cluster, request.plan, manifests)
    file = None
    if request.plan.has_copy:
        try:
            file = await remake_snapshot(session, request.plan, None, request.options.identity)
        except MissingSnapshotError as error:
            raise UsageError(error.without_resume) from error
        except StaleCopyError as error:
            raise stale_plan_error(request.plan, error.message) from error
    await confirm_restore(session, request.plan)
    return await run_plan(cluster, request.plan, Attempt(request.options, file, extension=extension_for(request.plan)))


async def refuse_stale_plan(cluster: Cluster, plan: Plan, manifests: ManifestTexts | None = None) -> None:
    """Check that a saved plan, which restores ``manifests``, is still valid for the cluster.

    Raises NotConfirmedError if the plan was already used, or if it depends on a fact that has changed. Raises
    RefusedError if a check blocks.
    """
    if not plan.can_run:
        raise stale_plan_error(plan, "its steps are from the first release of 0.1.0")
    if has_older_edits(plan):
        raise stale_plan_error(plan, f"its edits of the snapshot are those of {printable(plan.made_by)}")
    method = restore_method(plan.strategy, plan.tool, plan.undoes)
    if plan.undoes:
        await find_predecessor(cluster, plan.undoes, frozenset(plan.overrides))
    snapshot = plan.snapshot
    if snapshot and plan.rebuild:
        snapshot = after_move(snapshot, plan.rebuild.move)
    with cluster.assuming(manifests or {}):
        preflight = await run_preflight(cluster, snapshot, frozenset(plan.overrides), method)
    for name, facts in preflight.observation.facts_by_host.items():
        if plan.run in facts.markers.attempts:
            raise NotConfirmedError(
                f"plan already used: run {plan.run} exists on {name}", suggest_command("status", plan.run)
            )
    refuse_locked(preflight.observation, plan.undoes)
    refuse_blocked(preflight.findings, restore_choices(plan), plan.overrides)
    changes = _describe_changes(cluster, plan, binding_facts(cluster.inventory, preflight.observation.facts_by_host))
    changes += await _changed_manifests(cluster, plan)
    facts_by_host = preflight.observation.facts_by_host
    masters = [host.name for host in cluster.inventory.masters]
    changes += describe_other_runs(plan, {name: CurrentData.of(facts_by_host[name]) for name in masters})
    changes += describe_changed_keys(plan.key_fingerprints, facts_by_host)
    if reason := stale_bump_reason(plan.bump, plan.inventory, facts_by_host, method, is_in_copy=plan.is_bump_in_copy):
        changes.append(reason)
    changes += await _newly_bound_volumes(cluster, plan, facts_by_host)
    if changes:
        raise stale_plan_error(plan, "; ".join(changes))
    note_strangers(cluster, preflight.findings)
    if snapshot and not all(was_placed_later(facts_by_host[name], snapshot) for name in masters):
        await skip_departed(cluster, plan, is_restored=False)


async def _newly_bound_volumes(cluster: Cluster, plan: Plan, facts_by_host: Mapping[str, HostFacts]) -> list[str]:
    """Only the copy can reserve a PV that the snapshot has: after the start, a controller could bind it first."""
    restored = plan.applications.restored if plan.applications else None
    member = newest_serving_member({host.name: facts_by_host[host.name] for host in cluster.inventory.masters})
    if restored is None or not restored.free_volumes or member is None or plan.cost is None:
        return []
    empty = await empty_store(cluster, plan)
    keys = [empty.etcd_key(VOLUME, name) for name in restored.free_volumes]
    try:
        live = empty.with_changes(await read_live_values(cluster, member, keys))
    except ResponseError as error:
        cluster.reporter.note(f"warning: cannot check whether a PV was bound since the plan: {error}")
        return []
    bound = [name for name, volume in live.items(VOLUME) if volume.status.phase == "Bound"]
    return [f"PV {join_names(bound)} was bound"] if bound else []


async def _changed_manifests(cluster: Cluster, plan: Plan) -> list[str]:
    if plan.settings is None:
        return []
    planned = plan.settings.manifests_sha256
    current = (await cluster.observe(planned, with_members=False)).facts_by_host
    return [
        f"{host}: a manifest changed" for host, facts in current.items() if manifests_sha256(facts) != planned[host]
    ]


def _describe_changes(cluster: Cluster, plan: Plan, current_facts: tuple[MasterFacts, ...]) -> list[str]:
    changes = []
    ignored = {host.name for host in cluster.inventory.passed_over}
    inventory = with_defaults_of(plan, cluster.inventory, cluster.distro)
    if _comparable_inventory(plan.inventory, ignored) != _comparable_inventory(inventory, ignored):
        changes.append("the inventory changed")
    for name, key in plan.host_keys.items():
        if name in cluster.remotes and cluster.fingerprint(name) != key:
            changes.append(f"{name}: the host key changed")
    planned_by_host = {current.host: current for current in plan.facts}
    for current in current_facts:
        planned = planned_by_host.get(current.host)
        if planned is None:
            changes.append(f"{current.host} is new")
            continue
        names = [name for name in MasterFacts.model_fields if getattr(planned, name) != getattr(current, name)]
        changes += [f"{current.host}: {_FACT_NAMES.get(name, name)} changed" for name in names]
    return changes


def _comparable_inventory(inventory: Inventory, ignored: Collection[str]) -> str:
    """Return the inventory as canonical JSON, without the fields that may vary although nothing has changed.

    The paths of SSH files differ between laptops. The Node name, the kubeconfigs and kubectl are discovered on each
    host, and may differ between two queries.
    """
    hosts = []
    for host in inventory.hosts:
        if host.name not in ignored:
            portable = replace(host, key=None, known_hosts=(), config=None)
            paths = replace(host.paths, kubeconfig="")
            hosts.append(replace(portable, node="", paths=paths, kubectl="", admin_kubeconfig="", api_url=""))
    return canonical_json(replace(inventory, hosts=tuple(hosts)))
