"""Save a plan to a file, read it back, and refuse to run it if the cluster has changed since it was made."""

from __future__ import annotations

from pathlib import Path

from orchestrator.adapters.config.text_file import as_plain_utf8
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.user_file import MAX_GENERATED_BYTES, read_file
from orchestrator.app.restore.settings import ManifestTexts
from orchestrator.app.runs.takeover import find_predecessor
from orchestrator.app.session.checking import restore_method, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.refusals import refuse_blocked, refuse_claimed
from orchestrator.core.checks.bump import stale_bump_reason
from orchestrator.core.checks.move import after_move
from orchestrator.core.model.plan import MasterFacts, Plan, parse_plan, read_back_fault
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.runs.choices import restore_choices
from orchestrator.core.settings.old_manifests import manifests_sha256
from orchestrator.core.text import printable
from orchestrator.errors import NotConfirmedError, UsageError, suggest_command, suggest_external
from orchestrator.formats import FormatError, NewerFormatError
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


async def refuse_stale_plan(cluster: Cluster, plan: Plan, manifests: ManifestTexts | None = None) -> None:
    """Check that a saved plan, which puts back ``manifests``, is still valid for the cluster.

    Raises NotConfirmedError if the plan was already used, or if it depends on a fact that has changed. Raises
    RefusedError if a check blocks.
    """
    if not plan.can_run:
        raise stale_plan_error(plan, "its steps are from the first release of 0.1.0")
    method = restore_method(plan.strategy, plan.tool, plan.undoes)
    if plan.undoes:
        await find_predecessor(cluster, plan.undoes)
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
    refuse_claimed(preflight.observation, plan.undoes)
    refuse_blocked(preflight.findings, restore_choices(plan), plan.overrides)
    changes = _describe_changes(cluster, plan, binding_facts(cluster.inventory, preflight.observation.facts_by_host))
    changes += await _changed_manifests(cluster, plan)
    facts_by_host = preflight.observation.facts_by_host
    if reason := stale_bump_reason(plan.bump, plan.inventory, facts_by_host, method, is_in_copy=plan.is_bump_in_copy):
        changes.append(reason)
    if changes:
        raise stale_plan_error(plan, "; ".join(changes))


async def _changed_manifests(cluster: Cluster, plan: Plan) -> list[str]:
    if plan.settings is None:
        return []
    planned = plan.settings.manifests_sha256
    today = (await cluster.observe(planned, with_members=False)).facts_by_host
    return [f"{host}: a manifest changed" for host, facts in today.items() if manifests_sha256(facts) != planned[host]]


def stale_plan_error(plan: Plan, reason: str) -> NotConfirmedError:
    new_plan = suggest_command("plan", **restore_choices(plan))
    return NotConfirmedError(f"the saved plan is stale, make a new one: {reason}", new_plan)


def _describe_changes(cluster: Cluster, plan: Plan, current_facts: tuple[MasterFacts, ...]) -> list[str]:
    changes = []
    if _comparable_inventory(plan) != _comparable_inventory(plan.model_copy(update={"inventory": cluster.inventory})):
        changes.append("the inventory changed")
    for name, key in plan.host_keys.items():
        if name in cluster.remotes and cluster.fingerprint(name) != key:
            changes.append(f"{name}: another host key")
    planned_by_host = {current.host: current for current in plan.facts}
    for current in current_facts:
        planned = planned_by_host.get(current.host)
        if planned is None:
            changes.append(f"{current.host} is new")
            continue
        names = [name for name in MasterFacts.model_fields if getattr(planned, name) != getattr(current, name)]
        changes += [f"{current.host}: {_FACT_NAMES.get(name, name)} changed" for name in names]
    return changes


def _comparable_inventory(plan: Plan) -> str:
    """Return the plan's inventory as canonical JSON, without the fields that may vary although nothing has changed.

    The paths of SSH files differ between laptops. The Node name and the kubeconfig are discovered on each host, and may
    differ between two queries.
    """
    varying = {"key": None, "known_hosts": (), "config": None, "node": ""}
    hosts = tuple(
        host.model_copy(update={**varying, "paths": host.paths.model_copy(update={"kubeconfig": ""})})
        for host in plan.inventory.hosts
    )
    return canonical_json(plan.inventory.model_copy(update={"hosts": hosts}))


def write_plan(plan: Plan, path: Path) -> None:
    """Save a plan to a file that only its owner can read. Raises UsageError."""
    if fault := read_back_fault(plan, MAX_GENERATED_BYTES):
        raise UsageError(f"the plan is not saved, because `apply` could not read it: it would be {printable(fault)}")
    write_private(path, plan.text.decode() + "\n", "plan")


def write_private(path: Path, text: str, description: str) -> None:
    try:
        path.touch(mode=0o600)
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise UsageError(f"cannot write the {description} to {path}: {error.strerror}") from error


def read_plan(path: Path) -> Plan:
    """Read a saved plan. Raises UsageError."""
    try:
        return parse_plan(as_plain_utf8(read_file(path, MAX_GENERATED_BYTES)))
    except OSError as error:
        raise UsageError(f"cannot read the plan {path}: {error.strerror}", suggest_listing(path)) from error
    except NewerFormatError as error:
        raise UsageError(f"the plan {path} is {error}") from error
    except FormatError as error:
        text = f"{path} is not a plan that can be read: it is {printable(str(error))}; make a new one"
        raise UsageError(text, suggest_external("orchestrator", "plan", "--help")) from error
