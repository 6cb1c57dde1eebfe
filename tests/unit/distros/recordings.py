"""Recorded output of `observe/host.sh` and `observe/volume.sh`, with one file per fact under `recorded/`.

The hosts were Docker containers with systemd and etcd 3.5.1. `master` queries etcd with curl, and
`master-without-curl` with openssl.
"""

from pathlib import Path

from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Host, Role
from tests.support.builders import KUBLR_UNITS

_DIRECTORY = Path(__file__).parent / "recorded"


def recorded(name: str) -> dict[str, str]:
    """Return the recorded facts of one host by name, with their original line endings."""
    return {path.name: path.read_bytes().decode() for path in sorted((_DIRECTORY / name).iterdir())}


def host(role: Role = Role.MASTER, **paths: str) -> Host:
    """Return the inventory entry of a recorded host."""
    return Host(
        name="master-1", role=role, address="172.30.80.11", node="master-1", paths=Paths(**paths), units=KUBLR_UNITS
    )
