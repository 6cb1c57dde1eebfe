"""Leases, as the API server stores them. `snapshot verify` reads them, and must not load the `protobuf` package.

Source: kubernetes/kubernetes staging/src/k8s.io/api/coordination/v1/generated.proto (Lease, LeaseSpec).
"""

from dataclasses import dataclass
from datetime import datetime

from orchestrator.kubernetes.fields import (
    METADATA,
    NAME,
    SPEC,
    Field,
    get_message,
    get_number,
    get_text,
    get_time,
    open_kind,
)

_HOLDER, _RENEW_TIME = Field(1, "holderIdentity"), Field(4, "renewTime")


@dataclass(frozen=True, slots=True)
class Lease:
    """A coordination.k8s.io/v1 Lease; a kubelet renews the one named after its node."""

    name: str
    holder: str
    renewed_at_utc: datetime | None  # None: never renewed


def read_lease(value: bytes) -> Lease:
    """Read a Lease. Raises ``ObjectError``."""
    lease = open_kind(value, "coordination.k8s.io/v1", "Lease")
    spec = get_message(lease, SPEC)
    return Lease(get_text(lease, METADATA, NAME), get_text(spec, _HOLDER), get_time(spec, _RENEW_TIME))


def read_lease_expiry(value: bytes) -> float:
    """Return when a Lease expires unless it is renewed, in seconds since 1970. Raises ``ObjectError``."""
    spec = get_message(open_kind(value, "coordination.k8s.io/v1", "Lease"), SPEC)
    renewed = get_time(spec, _RENEW_TIME)
    return renewed.timestamp() + get_number(spec, Field(2, "leaseDurationSeconds")) if renewed else 0
