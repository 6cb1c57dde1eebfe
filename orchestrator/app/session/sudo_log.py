"""Warn before secrets pass through a sudo that logs them."""

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.checks.sudo_log import check_sudo_log
from orchestrator.core.hosts.sudo_log import parse_sudo_logs
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts


async def warn_of_sudo_log(cluster: Cluster, host: str) -> None:
    """Call this before downloading etcd's data or keys. A command queries each host, and warns of it, only once."""
    if host in cluster.sudo_checked:
        return
    cluster.sudo_checked.add(host)
    output = await cluster.query(host, Script(file="observe/sudo.sh"))
    if output.failure:  # the download reports an unreachable host
        cluster.sudo_checked.remove(host)
        return
    streams = parse_sudo_logs(parse_facts(output.text))
    if streams is None or "output" in streams:
        for finding in check_sudo_log(host, streams):
            cluster.reporter.note(f"warning: {host}: {finding.what}; {finding.remedy} [{finding.name}]")


async def may_log_output(cluster: Cluster, host: str) -> bool:
    """Return False only if sudo is known not to record what the host sends."""
    output = await cluster.query(host, Script(file="observe/sudo.sh"))
    if output.failure:
        return True
    streams = parse_sudo_logs(parse_facts(output.text))
    return streams is None or "output" in streams
