"""The facts of a Kublr master."""

from __future__ import annotations

from orchestrator.core.hosts.view import MasterView
from orchestrator.distros import KUBLR
from tests.unit.distros.recordings import host, recorded


def read(**changed: str) -> MasterView:
    """The recorded master with some of its facts changed."""
    return KUBLR.read_host(host(), recorded("master") | changed, 0.5)
