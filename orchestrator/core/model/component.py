"""The parts of a control plane that a run stops."""

from enum import StrEnum
from typing import Annotated

from pydantic import Field


class Component(StrEnum):
    """A part of a host's control plane that is out of service because of a run."""

    ETCD = "etcd"
    API_SERVER = "api-server"
    CONTROLLERS = "controllers"
    HOLD = "hold"  # systemd drop-ins block the services: they may still be running, but would not start again
    UNKNOWN = "unknown"  # the host is unreachable, and the run has started to stop other hosts


StillDown = Annotated[
    dict[str, tuple[Component, ...]], Field(description="The components that a run has left stopped, by host.")
]
"""The type of the field ``down``, which several documents share."""
