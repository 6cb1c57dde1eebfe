"""Save a plan as a page of commands to run manually, with the files that those commands send."""

from pathlib import Path

from orchestrator.adapters.stores.atomic_file import move_into_place
from orchestrator.adapters.stores.spool import Spool, cannot_write_error
from orchestrator.adapters.templates import read_templates
from orchestrator.app.restore.saved_plan import save_output
from orchestrator.app.runs.push_sources import PushSources
from orchestrator.app.session.session import Session
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.runbook.page import runbook_markdown
from orchestrator.core.report.runbook.uploads import copies_directory, pushes_to_save
from orchestrator.ports import PushSource


async def write_runbook(plan: Plan, snapshot: Path, path: Path, identity: Path | None, session: Session) -> None:
    """``snapshot`` is the local file that the masters get. Raises OrchestratorError."""
    is_in_place = str(snapshot.absolute()) == plan.snapshot_address  # noqa: ASYNC240
    pushes = pushes_to_save(plan, is_snapshot_in_place=is_in_place)
    save_output(path, runbook_markdown(plan, read_templates(), path.name, pushes), "runbook")
    if not pushes:
        return
    directory = path.with_name(copies_directory(path.name))
    session.warn(f"the runbook needs {directory}, which has secrets and is not encrypted: delete it afterwards")
    sources = PushSources(await session.cluster(), plan, snapshot, is_first_attempt=True, identity=identity)
    session.cleanup.push_async_callback(sources.close)
    for name, push in pushes.items():
        await _save(await sources.open(push), directory / name)


async def _save(source: PushSource, path: Path) -> None:
    spool = Spool(path.parent)
    try:
        await spool.receive(path.name, source.chunks(0), lambda _: None)
        move_into_place(spool.part_path(path.name), path)
    except OSError as error:
        raise cannot_write_error(path, error) from error
    finally:
        spool.discard(path.name)
