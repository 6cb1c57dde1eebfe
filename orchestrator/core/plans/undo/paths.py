"""The paths of etcd's data for an undo, which must be those that its target run has used."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import shell_line
from orchestrator.errors import RefusedError


def with_planned_paths(
    facts_by_host: Mapping[str, HostFacts], plan: Plan, lacking: Collection[str] = ()
) -> dict[str, HostFacts]:
    """Return the facts with the plan's paths. Raises RefusedError if a master or its data volume has changed."""
    updated = dict(facts_by_host)
    for planned in (planned for planned in plan.facts if planned.host not in lacking):
        facts = facts_by_host.get(planned.host) or HostFacts(planned.host)
        etcd = facts.member.config
        if etcd is None or planned.data not in (etcd.data, etcd.member_path.removesuffix("/member")):
            raise RefusedError(
                f"run {plan.run} had the data volume {planned.data} on {planned.host}; now it is "
                f"{etcd.data if etcd else 'not a master'}; restore the inventory and manifest of that run"
            )
        if etcd.seeks_member:  # the directory cannot be found while the data is set aside
            etcd = replace(etcd, member_path=planned.member_path)
        volume = facts.volume
        if planned.data != etcd.data:  # releases up to 0.3.0 treated `paths.data` as the root, even in a subdirectory
            _refuse_scheduled_restore(facts, etcd.data)
            etcd = replace(etcd, data=planned.data)
            volume = replace(volume, keeps_beside=not _kept_path(plan, planned.host).startswith(f"{planned.data}/"))
        updated[planned.host] = replace(facts, member=replace(facts.member, config=etcd), volume=volume)
    return updated


def _refuse_scheduled_restore(facts: HostFacts, root: str) -> None:
    if "restore.db" in facts.volume.data_entries:
        move = shell_line(("mv", f"{root}/restore.db", f"{root}/restore.db.cancelled"))
        raise RefusedError(f"{facts.host} would restore a snapshot at its next start; first run there: {move}")


def _kept_path(plan: Plan, host: str) -> str:
    for step in plan.steps_in(PhaseName.KEEP):
        if step.host == host and isinstance(step.act, Script):
            return str(step.act.values.get("kept", ""))
    return ""
