"""Run the checks of a suggested command on a modelled cluster, as its use case does."""

from orchestrator.core.backups.catalog import backup_candidates
from orchestrator.core.checks import blockers
from orchestrator.core.checks.join.member import RESTORE_ONLY_CHECKS, check_join, healthy_peers
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.checks.split import guard_backup, guard_join, guard_salvage
from orchestrator.core.diagnosis.members import find_rivals
from orchestrator.core.hosts.bare import is_empty
from orchestrator.core.hosts.roster import Roster
from tests.unit.core.diagnosis.observed import SNAPSHOT, at_rest

METHOD = RestoreMethod("manual", brings_tool=True)


def refusals(step, clues):
    """Return the names of the checks that would block the step."""
    overrides = step.options.get("override") or ()
    found = blockers(_findings(step, clues))
    return {finding.name for finding in found if not (finding.can_override and finding.name in overrides)}


def _findings(step, clues):
    roster = clues.roster
    rivals = find_rivals(clues, roster)
    if step.options.get("salvage") and not step.options.get("from_"):
        yield from guard_salvage(roster, rivals, "")
    match step.command:
        case "backup":
            assert rivals or backup_candidates(roster)
            yield from guard_backup(roster, rivals)
        case "join":
            yield from guard_join(roster, rivals, *step.arguments)
            yield from _join_findings(roster, *step.arguments)
        case "plan" | "restore":
            inventory = clues.inventory.leave_out(step.options.get("without") or ())
            assert all(host.name in clues.facts for host in inventory.masters), "a master would not answer"
            yield from check_all(inventory, SNAPSHOT, clues.facts, frozenset(), METHOD)


def _join_findings(roster, host):
    peers = healthy_peers(roster, host)
    if is_empty(roster.facts[host]):  # kubeadm sets it up like the others
        facts = {**peers, host: at_rest(len(roster.hosts), host, "detached")}
        return check_join(Roster(roster.inventory, facts), host, aided=False)
    inventory = roster.inventory.leave_out({master.name for master in roster.hosts} - {host, *peers})
    preflight = check_all(inventory, None, roster.facts, frozenset(), METHOD)
    relevant = [finding for finding in preflight if finding.name not in RESTORE_ONLY_CHECKS]
    return (*check_join(roster, host, aided=False), *relevant)
