"""Where a plan puts the revision bump. Stand-ins give the preflight's result, and no host responds."""

import hashlib
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from orchestrator.app.restore.commands import make_plan
from orchestrator.app.restore.source import load_source
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.stored_runs import apply
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.checks.bump import AUTO_REVISIONS
from orchestrator.core.model.step_name import StepName
from orchestrator.core.report.plan.overview import snapshot_lines
from orchestrator.errors import UsageError
from tests.unit.app.restore.planned import REQUEST, SNAPSHOT, plan

SHA256 = hashlib.sha256(SNAPSHOT.read_bytes()).hexdigest()


async def test_aided_restore_gets_a_copy_with_the_bump(session):
    planned = await plan(session)

    original = planned.original_snapshot
    assert original.sha256 == SHA256
    assert planned.is_bump_in_copy
    assert planned.bump.revision == planned.restored.revision == original.revision + AUTO_REVISIONS
    assert planned.restored.compacted_revision == planned.bump.revision - 1
    assert {step.act.sha256 for step in planned.steps_named(StepName.STAGE_PUSH)} == {planned.snapshot.sha256}
    assert f"revision {original.revision}," in str(snapshot_lines(planned))


async def test_policy_off_keeps_the_file_as_it_is(session):
    cluster = session.connected
    policies = cluster.inventory.policies.model_copy(update={"bump_revision": "off"})
    cluster.inventory = cluster.inventory.model_copy(update={"policies": policies})

    planned = await plan(session)

    assert planned.bump is None
    assert not planned.has_copy
    assert planned.snapshot.sha256 == SHA256


async def test_plan_says_that_a_snapshot_on_a_master_is_uploaded(session):
    origin = HostLocation("master-2", "/var/backups/etcd.db")
    source = replace(await load_source(REQUEST.snapshot, session), address=str(origin), origin=origin)

    planned = (await make_plan(REQUEST, source, session)).preview.plan

    assert {step.act.source_host for step in planned.steps_named(StepName.STAGE_PUSH)} == {""}
    assert dict(snapshot_lines(planned))["upload"].startswith("master-2 has the snapshot, but this laptop must upload")


async def test_apply_without_the_snapshot_does_not_suggest_to_resume(session, monkeypatch):
    monkeypatch.setattr(apply, "refuse_stale_plan", AsyncMock())
    planned = (await plan(session)).model_copy(update={"snapshot_path": "/gone/backup.db"})

    with pytest.raises(UsageError, match=rf"put the file with sha256 {SHA256} at /gone/backup\.db$"):
        await apply.apply(apply.ApplyRequest(planned, RunOptions()), session)
