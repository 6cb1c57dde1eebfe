"""Run the checks of a suggested command on a modelled cluster, as its use case does."""

from orchestrator.core.backups.catalog import backup_candidates
from orchestrator.core.checks import blockers
from orchestrator.core.checks.join.member import RESTORE_ONLY_CHECKS, check_join, healthy_peers
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.checks.split import guard_backup, guard_join, guard_salvage
from orchestrator.core.diagnosis.members import find_split_sides
from orchestrator.core.hosts.bare import is_empty
from orchestrator.core.hosts.membership import Membership
from tests.unit.core.diagnosis.observed import SNAPSHOT, at_rest

METHOD = RestoreMethod("manual", brings_tool=True)


def refusals(step, observations):
    """Return the names of the checks that would block the step."""
    overrides = step.options.get("override") or ()
    found = blockers(_findings(step, observations))
    return {finding.name for finding in found if not (finding.can_override and finding.name in overrides)}


def _findings(step, observations):
    membership = observations.membership
    split_sides = find_split_sides(observations, membership)
    if step.options.get("salvage") and not step.options.get("from_"):
        yield from guard_salvage(membership, split_sides, "")
    match step.command:
        case "backup":
            assert split_sides or backup_candidates(membership)
            yield from guard_backup(membership, split_sides)
        case "join":
            yield from guard_join(membership, split_sides, *step.arguments)
            yield from _join_findings(membership, *step.arguments)
        case "plan" | "restore":
            inventory = observations.inventory.leave_out(step.options.get("without") or ())
            assert all(host.name in observations.facts for host in inventory.masters), "a master would not answer"
            yield from check_all(inventory, SNAPSHOT, observations.facts, frozenset(), METHOD)


def _join_findings(membership, host):
    peers = healthy_peers(membership, host)
    if is_empty(membership.facts[host]):  # kubeadm sets it up like the others
        facts = {**peers, host: at_rest(len(membership.hosts), host, "detached")}
        return check_join(Membership(membership.inventory, facts), host, aided=False)
    inventory = membership.inventory.leave_out({master.name for master in membership.hosts} - {host, *peers})
    preflight = check_all(inventory, None, membership.facts, frozenset(), METHOD)
    relevant = [finding for finding in preflight if finding.name not in RESTORE_ONLY_CHECKS]
    return (*check_join(membership, host, aided=False), *relevant)
