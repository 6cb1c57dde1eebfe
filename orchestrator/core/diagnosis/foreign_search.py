"""Decide which snapshots of other tools are worth a download."""

from collections.abc import Sequence

from orchestrator.core.backups.foreign import ListedFile, newest_first
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.lost_data import may_be_new
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import SourceKind
from orchestrator.core.diagnosis.wording import causes_in_files


def needs_foreign_backups(draft: Diagnosis, observations: Observations) -> bool:
    """Search unless a member has intact data. A healthy but new cluster may have started empty by mistake."""
    source = (draft.verdict.if_lost or draft.verdict).source
    has_intact_member = source is not None and source.is_of_member and bool(source.written_s)
    if causes_in_files(draft.state, draft.verdict):
        return False
    if draft.candidates:
        return True
    if draft.verdict.chooses_data:
        return not has_intact_member
    is_new = any(may_be_new(facts, observations.now_s) for facts in observations.masters.values())
    return is_new and not draft.state.named


def files_to_read(files: Sequence[ListedFile], draft: Diagnosis, now_s: float) -> list[ListedFile]:
    """Return the most promising file first. Cron also backs up a cluster that has started empty; those come last."""
    source = (draft.verdict.if_lost or draft.verdict).source
    if source and source.kind is SourceKind.BACKUP and not draft.candidates:
        files = [file for file in files if file.modified_s > source.written_s]
    created_s = now_s - draft.state.young_s
    earlier = newest_first(file for file in files if file.modified_s <= created_s)
    if not (draft.verdict.chooses_data or draft.candidates):  # only an earlier file can show a loss
        return earlier
    if not draft.state.young_s:
        return newest_first(files)
    return earlier + newest_first(file for file in files if file.modified_s > created_s)
