"""Ask whether the masters are one cluster, for the commands that must not choose between several."""

from __future__ import annotations

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.core.hosts.roster import Groups, Roster
from orchestrator.core.timeouts import reading_s


async def confirm_rivals(cluster: Cluster, roster: Roster) -> Groups:
    """Return the rivals as `check` sees them, which reads the logs of those that are down."""
    if not (roster.rivals() and roster.dropped):
        return roster.rivals()
    from orchestrator.app.diagnosis.clues import diagnose_control_plane

    diagnosis = await optional(diagnose_control_plane(cluster), reading_s(roster.database_bytes))
    if isinstance(diagnosis, Unavailable):
        cluster.reporter.note(f"the stopped members were not examined: {diagnosis.reason}")
        return roster.rivals()
    return diagnosis.state.rivals
