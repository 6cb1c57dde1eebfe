"""Whether a rollback needs an edited copy of the old data, and what it risks without one."""

import math
from collections.abc import Mapping, Sequence
from copy import replace
from typing import NamedTuple

from orchestrator.core.hosts.disks import DiskUse
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.applications import (
    Applications,
    Effect,
    EffectKind,
    EffectReason,
    MovedDisk,
    ReadyWorkload,
    RestoredObjects,
    WriteKind,
)
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.cost import VOLUMES, ChangeKind
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import StepName
from orchestrator.core.timeouts import OPTIONAL_COPY_S, UNHURRIED_COPY_S, unhurried_transfer_s
from orchestrator.core.times import to_unix_time

_PREPARED_BYTES_PER_S = 20 << 20
"""The old data is copied, checked, read, written and restored, each at the speed of a disk."""
_RISKS = (
    EffectKind.DISK_DELETED,
    EffectKind.DISK_MOVED,
    EffectKind.DISK_UNRESERVED,
    EffectKind.RUNS_AGAIN,
    EffectKind.EMPTY_DISK,
    EffectKind.DISK_ORPHANED,
)


def may_have_stateful_data(restore: Plan) -> bool:
    """Return False if the data from before the restore certainly has no PV and no database."""
    cost = restore.cost
    if restore.volumes or restore.leaders:
        return True
    if cost is None or not cost.compared_with:
        return True
    return bool(cost.changes(VOLUMES, ChangeKind.CREATED).total)


def restored_by(restore: Plan) -> RestoredObjects:
    """Return what a restore has restored. A plan before format 17 records only its writes."""
    if restore.applications and restore.applications.restored:
        return restore.applications.restored
    retained = [write.name for write in restore.protective_writes if write.old_policy]
    return RestoredObjects(retained_volumes=tuple(retained))


def revision_helps(plain: Plan, restore: Plan, inventory: Inventory) -> bool:
    """Return whether a raised revision is possible, and spares a restart or a Node that the inventory lacks."""
    if restore.bump is None or inventory.policies.bump_revision == "off":
        return False
    if plain.steps_named(StepName.WORKERS_PODS) or any(finding.name == Check.OTHER_NODES for finding in plain.findings):
        return True
    return inventory.policies.workers.restart not in (Restart.PODS, Restart.REBOOT)


class CopyNeed(NamedTuple):
    """What a copy could do for a rollback, as far as is known before the old data is read.

    Attributes:
        for_data: A disk, a primary or a PV may need an edit. Such a copy may take long.
        for_jobs: A Job or a CronJob may have run since the restore.
        for_revision: The raised revision would spare restarts.
    """

    for_data: bool
    for_jobs: bool
    for_revision: bool


class CopyBudget(NamedTuple):
    """How long a rollback waits for a copy on which no data depends.

    Attributes:
        s_per_byte: The time that a byte of the database takes. It is infinite if the link could not be measured.
    """

    limit_s: float
    s_per_byte: float

    @classmethod
    def of(cls, link_s_per_byte: float, uploads: int, *, is_up: bool, protects: bool) -> CopyBudget:
        """``is_up`` says that an API server is ready, and that no run keeps anything down."""
        transfer_s = link_s_per_byte * max(uploads, 1) / 3  # A database compresses to a third.
        limit_s = UNHURRIED_COPY_S if is_up and protects else OPTIONAL_COPY_S
        return cls(limit_s, transfer_s + 1 / _PREPARED_BYTES_PER_S)

    @property
    def is_measured(self) -> bool:
        return math.isfinite(self.s_per_byte)

    @property
    def is_urgent(self) -> bool:
        return self.limit_s == OPTIONAL_COPY_S

    def estimate_s(self, size_bytes: int) -> float:
        return size_bytes * self.s_per_byte

    def allows(self, size_bytes: int) -> bool:
        return self.is_measured and self.estimate_s(size_bytes) <= self.limit_s

    def reading_limit_s(self, size_bytes: int) -> float:
        """Abandon a small copy that stalls as early as an urgent one."""
        if self.is_urgent:
            return OPTIONAL_COPY_S
        return max(OPTIONAL_COPY_S, unhurried_transfer_s(self.estimate_s(size_bytes)))


def with_risks(applications: Applications, unedited: Applications, obstacle: str | None) -> Applications:
    """Add to a plain rollback what the forecast of the old data has found."""
    risks = [replace(effect, is_preventable=False) for effect in unedited.effects if effect.kind in _RISKS]
    gaps = [f"cannot protect disks, primaries, PVs or Jobs, because {obstacle}"] if obstacle else []
    gaps += [line for line in unedited.unknown if line not in applications.unknown]
    return replace(
        applications,
        effects=(*risks, *applications.effects),
        unknown=(*gaps, *applications.unknown),
        may_lack_workers=applications.may_lack_workers or unedited.may_lack_workers,
        moved_disks=unedited.moved_disks,
        lacking_keys=unedited.lacking_keys,
    )


def with_unknown_jobs(applications: Applications, obstacle: str) -> Applications:
    line = f"unknown: whether a Job or a CronJob will repeat its work since the restore, because {obstacle}"
    return replace(applications, unknown=(line, *applications.unknown))


def with_doubted_databases(applications: Applications, ready: Sequence[ReadyWorkload]) -> Applications:
    """Make the result report each database at risk. ``ready_before`` lacks those whose pods belong to an operator."""
    leaders = applications.leaders or ()
    at_risk = [leader for leader in leaders if leader.is_at_risk]
    doubted = {(leader.namespace, name) for leader in at_risk for name in leader.workloads}
    if not doubted:
        return applications
    workloads = {_place(workload): workload for workload in ready if _place(workload) in doubted}
    workloads |= {_place(workload): workload for workload in applications.ready_before or ()}
    for place in doubted.intersection(workloads):
        workloads[place] = replace(workloads[place], doubt="may have a stale primary")
    return replace(applications, ready_before=tuple(workloads.values()))


def _place(workload: ReadyWorkload) -> tuple[str, str]:
    return workload.namespace, f"{workload.kind}/{workload.name}"


def has_new_primary(shown: Plan, replanned: Plan) -> bool:
    before = {leader.subject: leader.actual for leader in shown.leaders}
    databases = [leader for leader in replanned.leaders if leader.is_database]
    return any(leader.actual not in (None, before.get(leader.subject)) for leader in databases)


def suspect_disks(restore: Plan, disks_by_node: Mapping[str, Sequence[DiskUse]], failed: Plan | None) -> Applications:
    """Without the old data, suspect each disk that the restore has moved, or that was mounted anew since.

    ``failed`` is an unfinished rollback through a copy, whose retained PVs lose that protection too.
    """
    disks = {moved.disk: replace(moved, unrecorded={}) for moved in restore.moved_disks}
    claims = {volume.name: volume.claim for volume in restore.volumes}
    restored_s = to_unix_time(restore.made_at_utc)
    for node, uses in disks_by_node.items():
        for use in uses:
            if use.volume in claims and use.since_s > restored_s:
                found = MovedDisk(**use.disk._asdict(), volume=use.volume, claim=claims[use.volume])
                disks.setdefault(use.disk, found).unrecorded[node] = ""
    moved_disks = tuple(replace(disks[disk], recorded=None, stale=(), is_suspected=True) for disk in sorted(disks))
    what = "may have moved since the restore, so its pod may fail to start, or WRITE TO ANOTHER DISK"
    effects = [Effect.of(EffectReason.DISK_SUSPECTED, moved.subject, what) for moved in moved_disks]
    what = "will not be retained, and may be deleted with its data"
    writes = (*restore.protective_writes, *(failed.protective_writes if failed else ()))
    retained = sorted({write.name for write in writes if write.kind is WriteKind.RETAIN_VOLUME})
    effects += [Effect.of(EffectReason.PV_NOT_PROTECTED, f"volume {name}", what) for name in retained]
    ready = restore.applications.ready if restore.applications else ()
    return Applications(effects=tuple(effects), moved_disks=moved_disks, ready=ready)
