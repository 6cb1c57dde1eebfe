"""The files that a host's control plane names, but that the host lacks."""

import posixpath
from collections.abc import Collection

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import parent_directories

NO_HASH = "missing"
"""What ``StartRequirements.hashes`` has for a file that the host lacks."""


def missing_files(facts: HostFacts) -> list[str]:
    return list(dict.fromkeys((*facts.needs.missing_files, *_missing_etcd_files(facts))))


def _missing_etcd_files(facts: HostFacts) -> list[str]:
    """Count only what etcd's own settings name. Any other path is our guess, or the inventory's."""
    etcd = facts.member.config
    if etcd is None:
        return []
    named = {value for _, value in etcd.settings or ()}
    missing = [path for path in facts.member.missing_certificates if path in named]
    for tls in (etcd.peer_tls, etcd.client_tls, *etcd.server_files):
        missing += [path for path in (tls.ca, tls.cert, tls.key) if facts.needs.hashes.get(path) == NO_HASH]
    return missing


def group_by_loss(facts: HostFacts) -> dict[str, list[str]]:
    """Return the missing files by what was lost: a directory if none of its needed files is left, or else the file."""
    missing = missing_files(facts)
    present = facts.needs.hashes.keys() - set(missing)
    groups: dict[str, list[str]] = {}
    for path in missing:
        groups.setdefault(_outermost_without(path, present), []).append(path)
    return {posixpath.commonpath(paths): paths for paths in groups.values()}


def _outermost_without(path: str, present: Collection[str]) -> str:
    lost = path
    for directory in parent_directories(path)[:-2]:  # `/` and `/etc` are always there
        if any(other.startswith(f"{directory}/") for other in present):
            break
        lost = directory
    return lost


def describe_loss(lost: str, paths: Collection[str]) -> str:
    if len(paths) == 1:
        return f"{lost} is missing"
    return f"{lost} lacks all {len(paths)} files that the control plane reads there"
