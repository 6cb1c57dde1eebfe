"""Build the host facts of a Kublr master."""

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.distros import KUBLR
from tests.unit.distros.recordings import host, recorded


def read(**changed: str) -> HostFacts:
    """The recorded master with some of its facts changed."""
    return KUBLR.read_host(host(), recorded("master") | changed, 0.5)
