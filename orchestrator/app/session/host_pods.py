"""Query the hosts for their pods. This changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.pods import HostPod, PodParser, host_volume_words, parse_container_ids
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import QUERY_S
from orchestrator.kubernetes.volumes import Volume


async def read_host_pods(
    cluster: Cluster, volumes: Iterable[Volume] = (), without: Iterable[str] = ()
) -> dict[str, tuple[HostPod, ...]]:
    """Return the pods of each host that responds. A host needs ``volumes`` to recognize those of type hostPath."""
    query = Script(file="observe/host_pods.sh", values={"host_volumes": host_volume_words(volumes)}, timeout_s=QUERY_S)
    parser = PodParser()

    async def read(host: str) -> tuple[HostPod, ...] | None:
        output = await cluster.query_briefly(host, query)
        return None if output.failure else parser.parse(output.text)

    connected = cluster.remotes.keys() - without
    hosts = (*cluster.inventory.hosts_to_stop, *cluster.inventory.workers)
    names = [host.name for host in hosts if host.name in connected]
    answers = await asyncio.gather(*map(read, names))
    return {name: pods for name, pods in zip(names, answers, strict=True) if pods is not None}


async def read_container_ids(cluster: Cluster, host: str) -> frozenset[str] | None:
    """Return the ids of the containers that run on a connected host, or None if it does not respond."""
    output = await cluster.query_briefly(host, Script(file="observe/containers.sh", timeout_s=QUERY_S))
    return None if output.failure else parse_container_ids(output.text)
