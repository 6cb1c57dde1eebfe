"""Detect a split brain, for the commands that must not choose between its sides."""

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.core.hosts.membership import Groups, Membership
from orchestrator.core.timeouts import reading_s
lazy from orchestrator.app.diagnosis.gather import diagnose_control_plane


async def confirm_split_brain(cluster: Cluster, membership: Membership) -> Groups:
    """Return the sides of a split brain as `check` sees them, after reading the logs of stopped members."""
    if not (membership.split_sides() and membership.dropped):
        return membership.split_sides()
    diagnosis = await optional(diagnose_control_plane(cluster), reading_s(membership.database_bytes))
    if isinstance(diagnosis, Unavailable):
        cluster.reporter.note(f"the stopped members were not examined: {diagnosis.reason}")
        return membership.split_sides()
    return diagnosis.state.split_sides
