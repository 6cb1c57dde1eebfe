"""Find the clusters whose backups cannot be told apart, because they have one name and one location."""

import os
import re
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.config.text_file import read_inventory_text
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.core.inventory.fleet import FleetCluster, share_a_master
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.errors import OrchestratorError


def with_namesakes(chosen: Sequence[FleetCluster], whole_fleet: Sequence[FleetCluster]) -> list[FleetCluster]:
    """Compare the inventories of the whole file, because a shard may have only one of two."""
    by_name = defaultdict(list)
    for cluster in whole_fleet:
        if cluster.policy.backups:
            with suppress(OrchestratorError):  # An unreadable inventory gets its own row.
                by_name[_read_name(Path(cluster.inventory))].append(cluster)
    groups = defaultdict(list)
    for name, clusters in by_name.items():
        if len(clusters) == 1:  # Its location is not touched, because that may hang.
            continue
        for cluster in clusters:
            groups[name, _place(cluster.policy.backups or "")].append(cluster)
    namesakes = {
        cluster.inventory: {other.inventory: other.zone for other in clusters}
        for clusters in groups.values()
        for cluster in clusters
        if clusters[1:]
    }
    return [replace(cluster, namesakes=namesakes.get(cluster.inventory, {})) for cluster in chosen]


def _read_name(path: Path) -> str:
    """Take it from the usual line, because every shard reads all inventories, and 1,000 take seconds to load."""
    line = re.search(r"^cluster: +([a-z][a-z0-9.-]*) *$", read_inventory_text(path), re.MULTILINE)
    return line[1] if line else load_inventory(path).cluster


def _place(backups: str) -> str:
    return backups.rstrip("/") if "://" in backups else os.path.realpath(backups)


async def find_conflict(task: ClusterTask, own: Inventory) -> str | None:
    """Return a namesake, unless the masters or the kube-system UIDs show that all are the task's own cluster."""
    own_uid = None
    for path, zone in task.namesakes.items():
        with suppress(OrchestratorError):  # A Dask worker may lack the file.
            other = load_inventory(Path(path))
            if zone != task.zone and zone and task.zone:  # The same address may be another host there.
                return path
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
