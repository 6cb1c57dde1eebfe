"""Find the clusters whose backups cannot be told apart, because they have one name and one location."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.core.inventory.fleet import FleetCluster, share_a_master
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.errors import OrchestratorError


def with_namesakes(chosen: Sequence[FleetCluster], whole_fleet: Sequence[FleetCluster]) -> list[FleetCluster]:
    """Compare the inventories of the whole file, because a shard may have only one of two."""
    locations = {cluster.policy.backups or "" for cluster in whole_fleet} - {""}
    places = {text: text.rstrip("/") if "://" in text else os.path.realpath(text) for text in locations}
    wanted = {places.get(cluster.policy.backups or "") for cluster in chosen} - {None}
    groups = defaultdict(list)
    for cluster in whole_fleet:
        place = places.get(cluster.policy.backups or "")
        if place in wanted:
            with suppress(OrchestratorError):  # An unreadable inventory gets its own row.
                groups[place, load_inventory(Path(cluster.inventory)).cluster].append(cluster.inventory)
    namesakes = {path: tuple(paths) for paths in groups.values() if len(paths) > 1 for path in paths}
    return [replace(cluster, namesakes=namesakes.get(cluster.inventory, ())) for cluster in chosen]


async def find_conflict(task: ClusterTask, own: Inventory) -> str | None:
    """Return a namesake, unless the masters or the kube-system UIDs show that all are the task's own cluster."""
    own_uid = None
    for path in task.namesakes:
        with suppress(OrchestratorError):  # A Dask worker may lack the file.
            other = load_inventory(Path(path))
            if not share_a_master(own, other):
                own_uid = own_uid or await _read_uid(task, own)
                if own_uid is None or own_uid != await _read_uid(task, other):
                    return path
    return None


async def _read_uid(task: ClusterTask, inventory: Inventory) -> str | None:
    try:
        async with task.session(inventory) as session:
            cluster = await session.cluster(needs=())
            observation = await cluster.observe([host.name for host in inventory.masters])
    except OrchestratorError:
        return None
    members = (facts.member.live for facts in observation.facts_by_host.values())
    return next((member.kube_system_uid for member in members if member and member.kube_system_uid), None)
