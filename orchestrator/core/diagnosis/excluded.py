"""Whether a master that a run has excluded is still outside the cluster. An installer may have joined it again."""

from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.host_facts import LiveMember, has_started
from orchestrator.core.runs.exclusions import Exclusion


def excluding_run(name: str, observations: Observations) -> str | None:
    """Return the run that has excluded the master, unless the master has joined since without a run, as by kubeadm."""
    exclusion = observations.exclusions.get(name)
    if exclusion is None:
        return None
    membership = observations.membership
    is_serving = _serves_restored_data(exclusion, observations)
    if is_serving and name in membership.keys and not exclusion.stays_listed:
        return None
    if facts := observations.facts.get(name):
        has_old_disk = 0 < facts.volume.data_placed_s < exclusion.planned_s
        if not has_old_disk or (is_serving and name in membership.serving):
            return None
        return exclusion.run
    # Without a quorum, the list must name this very host: a new member may also be the successor of another.
    host = observations.inventory.host(name)
    for view in _restored_views(exclusion, observations):
        started = [key for key, urls in view.members.items() if has_started(key, urls)]
        if any(membership.is_known_as(host, key, view) for key in started):
            return None
    return exclusion.run


def may_have_rejoined(name: str, observations: Observations) -> bool:
    """Return whether the master counts as excluded only because nothing can show the opposite."""
    if name in observations.facts or not excluding_run(name, observations):
        return False
    exclusion = observations.exclusions[name]
    if exclusion.stays_listed:
        return True
    views = _restored_views(exclusion, observations)
    if not views:
        return not _serves_restored_data(exclusion, observations)
    return any(name in observations.membership.match(view) for view in views)


def _serves_restored_data(exclusion: Exclusion, observations: Observations) -> bool:
    return any(exclusion.run in facts.markers.attempts for facts in observations.membership.serving.values())


def _restored_views(exclusion: Exclusion, observations: Observations) -> list[LiveMember]:
    """Return what the members with the run's data report. The run's markers are no proof: the old data may be back."""
    views = (facts.member.live for facts in observations.masters.values())
    return [view for view in views if view and view.cluster_id == exclusion.cluster_id]
