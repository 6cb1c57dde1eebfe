"""Query the hosts for their pods. This changes nothing."""

import asyncio
from collections.abc import Iterable

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.pods import HostWorkloads, host_volume_words, parse_container_ids
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import QUERY_S
from orchestrator.kubernetes.volumes import Volume


async def read_host_pods(
    cluster: Cluster, volumes: Iterable[Volume] = (), without: Iterable[str] = ()
) -> HostWorkloads:
    """Return the pods of each host that responds. A host needs ``volumes`` to recognize those of type hostPath."""
    query = Script(file="observe/host_pods.sh", values={"host_volumes": host_volume_words(volumes)}, timeout_s=QUERY_S)
    workloads = HostWorkloads()

    async def read(host: str) -> None:
        output = await cluster.query_briefly(host, query)
        if not output.failure:
            workloads.add(host, output.text)

    connected = cluster.remotes.keys() - without
    hosts = (*cluster.inventory.hosts_to_stop, *cluster.inventory.workers)
    names = [host.name for host in hosts if host.name in connected]
    await asyncio.gather(*map(read, names))
    workloads.pods = dict(sorted(workloads.pods.items()))  # a plan must not depend on which host was faster
    return workloads


async def read_container_ids(cluster: Cluster, host: str) -> frozenset[str] | None:
    """Return the ids of the containers that run on a connected host, or None if it does not respond."""
    output = await cluster.query_briefly(host, Script(file="observe/containers.sh", timeout_s=QUERY_S))
    return None if output.failure else parse_container_ids(output.text)
