"""The snapshots that `--salvage` keeps on the laptop. They have every Secret, so `finish` deletes them."""

from collections.abc import Sequence
from typing import override

from orchestrator.adapters.stores.directory import BackupDirectory, list_local_backups
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.runs.listing import read_history
from orchestrator.app.salvage.request import salvage_directory
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.salvaged import restored_files
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.past import PastRun
from orchestrator.errors import OrchestratorError, UsageError


def describe_salvaged(cluster: str, run: str, runs: Sequence[PastRun]) -> list[str]:
    """Say which of the cluster's salvaged files the `finish` of this run deletes, and which it leaves."""
    files = _list_salvaged(cluster)
    restored = restored_files(files, run, runs)
    lines = []
    for file in files:
        path = salvage_directory() / file.file
        if file in restored:
            lines.append(f"on this laptop, the salvaged snapshot {path}")
        else:
            lines.append(f"not deleted: {path}, which may have data that the cluster lacks; it has every Secret")
    return lines


class FinishRun(RunExtension):
    @override
    async def verify(self, completed: CompletedRun) -> CompletedRun:
        """Delete the salvaged files last, when the members are known to agree."""
        files = _list_salvaged(self.plan.inventory.cluster)
        if completed.error or not files:
            return completed
        try:
            history = await read_history(self.cluster)
            for file in restored_files(files, self.plan.undoes, history.runs):
                await BackupDirectory(salvage_directory()).remove(file.file)
        except (OSError, OrchestratorError) as error:
            self.cluster.reporter.note(f"the salvaged snapshot in {salvage_directory()} was not deleted: {error}")
        return completed


def _list_salvaged(cluster: str) -> list[StoredBackup]:
    try:
        files = list_local_backups(salvage_directory())
    except UsageError:  # this laptop has never salvaged
        return []
    return [file for file in files if file.metadata and file.metadata.cluster == cluster]
