"""Respect a sudo that logs its output, which is the administrator's audit.

Data that the operator asks for passes after a warning. Encryption keys pass only with `--override sudo-log`.
"""

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.checks.sudo_log import check_sudo_log, describe_withheld_keys
from orchestrator.core.hosts.sudo_log import parse_sudo_logs
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import Plan
from orchestrator.errors import UsageError, suggest_retry

_FIRST_FORMAT_THAT_ASKS = 19


class WithheldKeysError(UsageError):
    """Encryption keys were not read, because sudo would log them."""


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


async def require_unlogged(cluster: Cluster, host: str, *, even_in_doubt: bool = False) -> None:
    """Call this before downloading encryption keys. Raises WithheldKeysError, or UsageError ``even_in_doubt``."""
    if not cluster.allows_logged_keys:
        output = await cluster.query(host, Script(file="observe/sudo.sh"))
        streams = None if output.failure else parse_sudo_logs(parse_facts(output.text))
        if streams is None and even_in_doubt:
            raise UsageError(f"sudo on {host} may log them")
        if streams is not None and "output" in streams:
            retry = suggest_retry(override=[Check.SUDO_LOG])
            can_override = bool(cluster.render(retry))  # `apply` and `fleet` lack the option
            raise WithheldKeysError(describe_withheld_keys(streams, can_override=can_override), retry)
        if streams is not None:
            return
    await warn_of_sudo_log(cluster, host)


def inherit_consent(cluster: Cluster, plan: Plan) -> None:
    """Let a stored plan read the keys from which it was made. `apply` has no `--override`, and `resume` needs none."""
    if Check.SUDO_LOG in plan.overrides or plan.format < _FIRST_FORMAT_THAT_ASKS:
        cluster.allows_logged_keys = True
