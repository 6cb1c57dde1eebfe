"""Recreate a plan's snapshot from its original location, for `apply`, or for `resume` on another laptop."""

from pathlib import Path

from orchestrator import __version__
from orchestrator.adapters.push_source import FileSource
from orchestrator.app.runs.snapshot_copy import repeat_copy
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.backups.locations import LocalLocation, parse_location
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.unresumable import explain_fallback, fallback_command
from orchestrator.core.text import printable
from orchestrator.errors import HaltedError, UsageError
from orchestrator.etcd.versions import is_newer
lazy from orchestrator.app.replay.snapshot import repeat_replay


class MissingSnapshotError(UsageError):
    """The plan's snapshot is missing or has changed. ``without_resume`` is the message for a run that has not begun."""

    def __init__(self, problem: str, sha256: str, address: str) -> None:
        resume = f"resume with `--snapshot FILE` and the file whose sha256 is {sha256}"
        super().__init__(f"{problem}: {resume}, or put that file at {address} and try again")
        self.without_resume = (
            f"the plan's snapshot is missing or has changed: put the file with sha256 {sha256} at {address}"
        )


async def remake_snapshot(session: Session, plan: Plan, named: Path | None, identity: Path | None) -> Path:
    """Fetch the snapshot, and repeat `--at` and the copy. ``named`` is a local copy of the original."""
    if has_older_edits(plan):
        raise _lost_copy_error(plan)
    location = LocalLocation(str(named)) if named else parse_location(plan.snapshot_address)
    if isinstance(location, LocalLocation) and not Path(location.path).exists():  # noqa: ASYNC240
        raise missing_snapshot_error(plan, "the run's snapshot is neither on this laptop nor intact on a master")
    original = await load_snapshot(SnapshotRequest(location, identity), session)
    path = original.path
    if plan.replay:
        path = await repeat_replay(original, plan.replay, identity, session)
    file = FileSource(path)
    if await file.sha256(file.size_bytes) != _original_sha256(plan):
        raise missing_snapshot_error(plan, f"{location} is not this run's snapshot")
    if plan.has_copy:
        return await repeat_copy(session, plan, path)
    return path


def has_older_edits(plan: Plan) -> bool:
    """Return whether an older release has edited the plan's copy. This one may encode the same edits differently.

    The format number does not tell, because `resume --without` stores an older plan under the newest number.
    """
    return bool(plan.writes) and is_newer(__version__, plan.tool_version)


def _lost_copy_error(plan: Plan) -> HaltedError:
    """Every master has the copy before anything stops, so such a run has not stopped anything."""
    next_step = fallback_command(plan, PhaseName.STAGE)
    problem = f"no master has the edited copy of the snapshot, and only {printable(plan.made_by)} can create it again"
    return HaltedError(f"{problem}; {explain_fallback(next_step)}", next_step)


def missing_snapshot_error(plan: Plan, problem: str) -> MissingSnapshotError:
    sha256 = plan.replay.base_sha256 if plan.replay else _original_sha256(plan)
    return MissingSnapshotError(problem, sha256, plan.snapshot_address)


def _original_sha256(plan: Plan) -> str:
    assert plan.original_snapshot is not None
    return plan.original_snapshot.sha256
