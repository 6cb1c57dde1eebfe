"""Locate a member's directory by its peers', where etcd's settings do not name it and its own disk leaves doubt."""

import posixpath
from collections.abc import Mapping

from orchestrator.core.hosts.host_facts import HostFacts


def member_paths_from_peers(facts_by_host: Mapping[str, HostFacts]) -> dict[str, str]:
    """Return the right `member` directory of each master on which the search has found none, or a leftover."""
    usual = _usual_subpath(facts_by_host)
    if usual is None:
        return {}
    paths = {}
    for name, facts in facts_by_host.items():
        etcd = facts.member.config
        if etcd is None or not etcd.seeks_member:
            continue
        path = posixpath.join(etcd.data, usual)
        is_found = bool(facts.volume.data_placed_s or etcd.member_path in facts.volume.members_on_disk)
        may_be_leftover = not facts.member.live and usual.partition("/")[0] in facts.volume.data_entries
        if path != etcd.member_path and (may_be_leftover or not is_found):
            paths[name] = path
    return paths


def _usual_subpath(facts_by_host: Mapping[str, HostFacts]) -> str | None:
    """Return where in the volume the peers have their database, if they agree. Running members count first."""
    running: set[str] = set()
    stopped: set[str] = set()
    for facts in facts_by_host.values():
        etcd = facts.member.config
        if etcd and etcd.member_path in facts.volume.members_on_disk and etcd.member_path.startswith(f"{etcd.data}/"):
            subpaths = running if facts.member.live else stopped
            subpaths.add(posixpath.relpath(etcd.member_path, etcd.data))
    agreed = running or stopped
    return agreed.pop() if len(agreed) == 1 else None
