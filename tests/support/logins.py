"""Convert between `Connections` and one mapping of host names, which is shorter to write and to check in a test."""

from orchestrator.core.model.outcome import Output
from orchestrator.ports import Connections


def connections(logins):
    """Build `Connections` from a remote or a failure for each host."""
    return Connections(
        {host: login for host, login in logins.items() if not isinstance(login, Output)},
        {host: login for host, login in logins.items() if isinstance(login, Output)},
    )


async def log_in_all(pool, hosts):
    """Log in, and return the remote or the failure of each host."""
    opened = await pool.open(hosts)
    return opened.remotes | opened.failures
