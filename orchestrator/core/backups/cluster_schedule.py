"""The schedule of a whole cluster, from what its hosts report: its settings, and the hosts that have lost it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from orchestrator.core.backups.installed import suggest_renewal
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import ScheduleSettings, backup_offsets
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.text import join_names
from orchestrator.errors import NextStep


@dataclass(frozen=True, slots=True)
class MissingSchedule:
    """Hosts that are to run jobs but have none, as after their replacement, and the command that installs them."""

    hosts: tuple[str, ...]
    step: NextStep

    @property
    def description(self) -> str:
        return f"the backup schedule is not installed on {join_names(self.hosts)}"

    @property
    def finding(self) -> Finding:
        remedy = "repeat `backup schedule` with all its options, or with --remove if the cluster needs none"
        return warn(Check.SCHEDULE_MISSING, "", self.description, remedy)


def installed_settings(inventory: Inventory, schedules: Mapping[str, MasterSchedule]) -> ScheduleSettings | None:
    """Return the settings, preferably from a master that takes backups, or None if no host shows them."""
    whole_first = sorted(schedules.values(), key=lambda schedule: (not schedule.directory, not schedule.has_jobs))
    found = [settings for schedule in whole_first if (settings := schedule.settings)]
    if not found:
        return None
    # Before format 5, a master's files may show too few masters.
    counts = [schedule.settings.master_count or 0 for schedule in _takers(schedules) if schedule.settings]
    count = max(found[0].master_count or 0, len(counts), *counts)
    return replace(found[0], master_count=min(count, len(inventory.masters) + len(inventory.left_out)))


def lacking_backups(inventory: Inventory, schedules: Mapping[str, MasterSchedule]) -> list[str]:
    """Return the masters that a renewal would add to those that take backups. An unread master may take them."""
    settings = installed_settings(inventory, schedules)
    unread = [host for host in (*inventory.masters, *inventory.left_out) if host.name not in schedules]
    if settings is None or len(_takers(schedules)) + len(unread) >= (settings.master_count or 0):
        return []
    chosen = backup_offsets(inventory, settings)
    return [host for host in chosen if host in schedules and not schedules[host].takes_backups]


def find_missing_schedule(inventory: Inventory, schedules: Mapping[str, MasterSchedule]) -> MissingSchedule | None:
    settings = installed_settings(inventory, schedules)
    if settings is None:
        return None
    hosts = set(lacking_backups(inventory, schedules))
    if settings.with_secrets:
        hosts.update(host for host, schedule in schedules.items() if not schedule.secrets)
    if not hosts:
        return None
    return MissingSchedule(tuple(sorted(hosts)), suggest_renewal(inventory.cluster, settings))


def _takers(schedules: Mapping[str, MasterSchedule]) -> list[MasterSchedule]:
    return [schedule for schedule in schedules.values() if schedule.takes_backups]
