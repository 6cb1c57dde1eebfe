"""Find and read the snapshots that cron jobs and other tools have left on the masters, or in `./backups`."""

import posixpath
from dataclasses import replace
from pathlib import Path

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.app.sources.foreign import read_foreign, read_in_order
from orchestrator.app.sources.locations import open_directory
from orchestrator.app.sources.survey import recognise, survey_directory
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.foreign import (
    ForeignSnapshot,
    ListedFile,
    Skipped,
    SnapshotLikelihood,
    describe_skipped,
    may_be_cron_snapshot,
    promising,
    skip_by_name,
    without_a_cluster,
)
from orchestrator.core.backups.locations import HostLocation, LocalLocation, Location, parent_of, parse_location
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.sources import describe_foreign, is_our_snapshot
from orchestrator.core.text import pluralize

_LISTING_S = 10


async def list_cron_files(cluster: Cluster, observations: Observations) -> list[ListedFile]:
    """Return the files that may be snapshots. Each name is a value for `--snapshot`."""
    files = []
    for host, earlier in observations.earlier.items():
        of_runs = f"{observations.inventory.host(host).paths.state}/"
        found = [file for file in earlier.files if not file.name.startswith(of_runs)]
        files += [replace(file, name=f"{host}:{file.name}") for file in found if not skip_by_name(file.name)]
    if Path("backups").is_dir():  # noqa: ASYNC240
        listing = await optional(_list_files(cluster, LocalLocation("backups")), _LISTING_S)
        if isinstance(listing, Unavailable):
            Session.on(cluster).warn(f"backups was not searched: {listing.reason}")
        else:
            files += listing
    known = {observations.snapshot, *observations.backups}
    return [file for file in files if file.name not in known]


async def _list_files(cluster: Cluster, place: Location) -> list[ListedFile]:
    async with open_directory(place, cluster) as directory:
        survey = await survey_directory(directory, reads_content=False)
    described = [backup.file for backup in survey.backups if backup.metadata]
    names = {skip.name for skip in promising(survey.unused(described))}
    files = [replace(file, name=str(place.child(file.name))) for file in survey.files if file.name in names]
    return [file for file in files if may_be_cron_snapshot(file.name.partition("/")[2])]


async def read_cron_backups(
    cluster: Cluster, observations: Observations, files: list[ListedFile], limit_s: float
) -> dict[str, StoredBackup]:
    """Return the intact snapshots by their address, and warn about the others."""
    if not files:
        return {}
    cluster.reporter.note(f"looking for snapshots in {pluralize(len(files), 'file')} without metadata")
    by_address = {file.name: file for file in files}
    found, skipped = await read_in_order(
        list(by_address),
        lambda address: _read(cluster, by_address[address]),
        limit_s,
        lambda snapshot: snapshot.has_namespaces and is_our_snapshot(observations, snapshot) is not False,
    )
    for address, skip in without_a_cluster(found).items():
        del found[address]
        skipped.append(skip)
    for line in describe_skipped(promising(skipped)):
        Session.on(cluster).warn(f"skipped {line}")
    return {address: describe_foreign(observations, by_address[address], found[address]) for address in found}


async def _read(cluster: Cluster, file: ListedFile) -> ForeignSnapshot | Skipped:
    """Look at the file's start first, because it may be a large backup of something else."""
    location = parse_location(file.name)
    if isinstance(location, HostLocation):
        await warn_of_sudo_log(cluster, location.host)
    if not file.size_bytes:
        return Skipped(file.name, "empty", SnapshotLikelihood.UNREADABLE)
    async with open_directory(parent_of(location), cluster) as directory:
        start = await recognise(directory, replace(file, name=posixpath.basename(file.name)))
    is_zip = file.name.endswith(".zip")  # its index is at its end
    if isinstance(start, Skipped) and not (start.prospect is SnapshotLikelihood.UNDECIDED and is_zip):
        return replace(start, name=file.name)
    snapshot = await read_foreign(file.name, location, Session.on(cluster))
    if isinstance(snapshot, ForeignSnapshot) and not snapshot.facts.hashed:
        reason = "it lacks etcd's sha256, so it may be incomplete; a restore needs --override unhashed"
        return Skipped(file.name, reason, SnapshotLikelihood.UNDECIDED)
    return snapshot
