"""The operator's choices that a stored plan records, as the options of a suggested command."""

from copy import replace

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.plan import Plan
from orchestrator.errors import Change, Exactly

_UNDO_OVERRIDES = frozenset((Check.OLD_QUORUM, Check.SUPERSEDED, Check.HOOK_RUNNING))
"""These were about an earlier run, and do not apply to the next restore."""


def restore_overrides(plan: Plan) -> set[str]:
    return set(plan.overrides) - _UNDO_OVERRIDES


def restore_choices(plan: Plan) -> dict[str, Change]:
    """Return the options that plan this restore again. For an undo, they plan the restore that it undid."""
    choices: dict[str, Change] = {
        "snapshot": plan.snapshot_address,
        "salvage": None,
        "from_": None,
        "override": sorted(restore_overrides(plan)),
        "without": absent_hosts(plan),
        "gone": plan.inventory.gone,
        "take_over": None,
        "at": None,
        "wal": None,
        "strategy": None,
        "etcdutl": None,
        "with_settings": plan.settings is not None and plan.settings.are_restored,
        "with_secrets": plan.rebuild is not None and not plan.is_edited_rollback,  # the old data has no archive
    }
    if not plan.is_undo:
        choices["take_over"] = plan.undoes
    elif plan.identity_path:  # an undo has no --identity that the next command could inherit
        choices["identity"] = plan.identity_path
    if plan.replay:
        choices["at"] = str(plan.replay.revision)
        choices["wal"] = Exactly(plan.replay.wal_directories)
    # The distribution's agent may wait for the masters that an undo has excluded. The manual strategy does not.
    is_manual = plan.strategy == "manual" or (plan.is_undo and plan.inventory.left_out)
    if is_manual and plan.inventory.distribution == "kublr":  # the others have no other strategy
        choices["strategy"] = "manual"
    if plan.tool:
        choices["etcdutl"] = plan.tool.path
    return choices


def with_choices_of(restore: Plan, undo: Plan) -> Plan:
    """Return the undo with what `restore_choices` needs to know about the restore that it undoes."""
    return replace(
        undo,
        snapshot_path=restore.snapshot_path,
        overrides=restore.overrides,
        replay=restore.replay,
        strategy=restore.strategy,
        tool=restore.tool,
        settings=restore.settings,
        rebuild=restore.rebuild,
    )


def with_overrides_of(restore: Plan, undo: Plan) -> Plan:
    """Return the undo with the overrides and settings that the restore needs again, to take over from the undo."""
    overrides = tuple(name for name in restore.overrides if name != Check.QUORUM_HEALTHY)
    return replace(undo, overrides=overrides, settings=restore.settings, rebuild=restore.rebuild)


def absent_hosts(plan: Plan) -> list[str]:
    """Return the hosts that `--without` has excluded from the plan."""
    return [host.name for host in (*plan.inventory.left_out, *plan.inventory.skipped)]


def lacking_masters(plan: Plan, inventory: Inventory) -> list[str]:
    """Return the run's masters that the inventory lacks, such as one whose successor has another name."""
    known = {host.name for host in inventory.hosts}
    return [host.name for host in (*plan.inventory.masters, *plan.inventory.left_out) if host.name not in known]
