"""Run an undo's merges. A schema is several megabytes, so it is fetched only if a merge without it conflicts."""

from dataclasses import replace

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.immutable import rejects_only_immutable_fields
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem
from orchestrator.core.objects.revert import EditedObject, guard_conflict, plan_revert, rebase
from orchestrator.core.objects.shapes import Shape


async def plan_edited(live: LiveApi, edited: EditedObject, *, overwrites: bool) -> RecoveryItem:
    shape: Shape | None = Shape()
    item = plan_revert(edited, Shape())
    if item.reversal and item.reversal.conflicts:
        shape = await live.shape_of(edited.live)
        item = plan_revert(edited, shape) if shape else item
    if not overwrites:
        item = guard_conflict(item, edited.target)
    return item if shape else item.with_remark("not merged by field: the API server did not return a schema")


async def plan_without_mixture(
    live: LiveApi, edited: EditedObject, rejected: RecoveryItem, *, overwrites: bool
) -> RecoveryItem:
    """Turn a rejected merge into a conflict.

    The conflict covers the smallest value whose complete revert the API server accepts.
    """
    assert rejected.reversal is not None
    shape = await live.shape_of(edited.live) or Shape()
    for path in rejected.reversal.mixtures:
        item = plan_revert(edited, shape, atomic_path=path)
        if item.action is not RecoveryAction.REPLACE:
            continue
        response = await live.dry_run(item)
        if response.is_success or rejects_only_immutable_fields(response):
            item = replace(item, snapshot_uid=rejected.snapshot_uid, was_encrypted=rejected.was_encrypted)
            return item if overwrites else guard_conflict(item, edited.target)
    return replace(rejected, action=RecoveryAction.CONFLICT, reason="the API server rejects its earlier value")


async def rebase_revert(live: LiveApi, item: RecoveryItem, fresh: ApiResponse) -> RecoveryItem:
    rebased = rebase(item, fresh, Shape())
    if rebased.action is not RecoveryAction.CONFLICT:
        return rebased
    shape = await live.shape_of(item.value)
    return rebase(item, fresh, shape) if shape else rebased
