"""Check that the masters can still start on their data after a `put-back`, or its undo, has replaced their files."""

from __future__ import annotations

import posixpath
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace

from orchestrator.app.runs.stored_data import read_all_stored_data
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.checks.start import check_changed_settings, check_unread_settings
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding
from orchestrator.distros.encryption_file import read_encryption_rules

ReadFile = Callable[[str, str], Awaitable[str | None]]
"""Takes a host and a path, and returns the text that the file will have, or None if there is none."""


async def check_replaced_files(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], paths: Mapping[str, Collection[str]], read: ReadFile
) -> tuple[Finding, ...]:
    """``facts_by_host`` has today's facts, and ``paths`` the files that change on each host."""
    names = [host.name for host in cluster.inventory.hosts_to_stop]
    manifests = {host: await _read_manifests(cluster, host, paths[host], read) for host in paths}
    with cluster.assuming({host: texts for host, texts in manifests.items() if texts}):
        observation = await cluster.observe(names)
    before = {name: facts_by_host[name] for name in names}
    after = {name: observation.facts_by_host[name] for name in names}
    findings: list[Finding] = []
    for host, changed in paths.items():
        facts = after[host]
        findings += check_unread_settings(cluster.inventory.host(host), facts, changed)
        if facts.api.encryption in changed:
            after[host] = _with_encryption(facts, await read(host, facts.api.encryption))
    data_by_host = await read_all_stored_data(cluster, after, "the current data")
    return (*check_changed_settings(before, after, data_by_host), *findings)


async def _read_manifests(cluster: Cluster, host: str, paths: Collection[str], read: ReadFile) -> dict[str, str]:
    texts = {}
    for path in paths:
        directory, name = posixpath.split(path)
        if directory != cluster.inventory.host(host).paths.manifests.rstrip("/") or name.startswith("."):
            continue
        if text := await read(host, path):
            texts[name] = text
    return texts


def _with_encryption(facts: HostFacts, text: str | None) -> HostFacts:
    trust = replace(facts.member.trust, encryption=read_encryption_rules(text or ""))
    return replace(facts, member=replace(facts.member, trust=trust))
