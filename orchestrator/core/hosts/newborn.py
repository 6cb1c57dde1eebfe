"""Finds members that have begun a cluster of their own. Pure.

On an empty disk, etcd may begin a new cluster: the configuration of a first master often lists only itself. That
cluster is healthy and empty, while the real data is on the other masters. A cluster id tells nothing here, because
every restore draws a new one. What tells is the namespace kube-system that the member serves: do the others have it in
their data?
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script

_UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclass(frozen=True, slots=True)
class Doubt:
    """``host`` answers for a cluster without ``other``, which has data: does that data have this kube-system?"""

    host: str
    other: str
    look: Script


def doubts(views: Mapping[str, HostFacts]) -> Iterator[Doubt]:
    """What to ask, if a member's cluster lists fewer members than there are masters."""
    masters = {name: view for name, view in views.items() if view.member.config}
    for name, view in masters.items():
        live = view.member.live
        if live is None or len(live.members) >= len(masters) or not _UID.fullmatch(live.kube_system_uid or ""):
            continue
        for other, its in masters.items():
            if its.member.cluster_id != live.cluster_id and its.volume.members_on_disk and its.member.config:
                values = {"database": f"{its.member.config.member_path}/snap/db", "uid": str(live.kube_system_uid)}
                look = Script(file="observe/has_namespace.sh", values=values, timeout_s=timeouts.LOOK_S)
                yield Doubt(name, other, look)


def without_newborn(views: Mapping[str, HostFacts], newborn: Collection[str]) -> dict[str, HostFacts]:
    """The views, without what these masters' members answer: it is true of their own clusters only."""

    def silenced(view: HostFacts) -> HostFacts:
        return replace(view, member=replace(view.member, live=None, is_newborn=True))

    return {name: silenced(view) if name in newborn else view for name, view in views.items()}
