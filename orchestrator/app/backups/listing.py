"""The `backup list` command."""

from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import foresee_refusal, list_backups_at, survey_at, wal_archive_at
from orchestrator.core.backups.archive_choice import newest_archives
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.backups.wal_archive import wal_coverages
from orchestrator.core.report.backups.results import BackupList
from orchestrator.errors import OrchestratorError


async def list_backups(place: str, session: Session) -> BackupList:
    location = parse_location(place)
    cluster = await session.cluster(needs=[location.host]) if isinstance(location, HostLocation) else None
    backups = await list_backups_at(location, cluster)
    survey = await survey_at(location, cluster, backups)
    try:
        coverages = wal_coverages(backups, await wal_archive_at(location, cluster, backups))
    except OrchestratorError as error:
        session.warn(f"the WAL is not shown: {error.message}")
        coverages = {}
    if not backups:
        return BackupList(place, survey.backups, coverages, skipped=survey.skipped)
    newest = max(backups, key=lambda backup: (backup.good, backup.taken_at_s))
    if warning := await foresee_refusal(location.child(newest.file), cluster):
        session.warn(warning)
    listed = {backup.file for backup in backups}
    others = [backup for backup in survey.backups if backup.file not in listed]
    clusters = {backup.metadata.cluster for backup in backups if backup.metadata}
    secrets = newest_archives([file.name for file in survey.files], clusters)
    return BackupList(place, backups, coverages, others, survey.skipped, secrets)
