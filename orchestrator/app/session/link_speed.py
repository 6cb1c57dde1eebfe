"""Measure the laptop's link to a host."""

import math
import secrets

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.outcome import Command

_SAMPLE_BYTES = 256 << 10
_LIMIT_S = 5


async def seconds_per_byte(cluster: Cluster, host: str) -> float:
    """Return the time to send a byte and to get one back, apart from the latency. It is infinite if that is unknown."""
    times_s = []
    for size_bytes in (1, 1, _SAMPLE_BYTES):  # The first call may have to open a session.
        script = f"head -c {size_bytes} /dev/urandom # {secrets.token_urlsafe(size_bytes)}\n"
        command = Command(("link",), script, timeout_s=_LIMIT_S, as_root=False, file_bytes=2 * _SAMPLE_BYTES)
        began_s = cluster.clock.steady_time()
        if (await cluster.connections.query(host, command)).exit_code != 0:
            return math.inf
        times_s.append(cluster.clock.steady_time() - began_s)
    return (times_s[-1] - min(times_s)) / _SAMPLE_BYTES
