"""Tell a controller that works from one that takes its Lease and exits, at every start.

Both write the Lease. But each process has its own identity, so only a working one renews it between two readings.
Starting all controllers can take several renewals, so after a change of holder the new one must last a whole duration.
"""

from collections.abc import Iterable, Mapping

from orchestrator.frozen import Frozen

_SHORTEST_PERIOD_S = 1
"""A new leader renews at once, before it starts its work, and then every 2 s (client-go, tools/leaderelection)."""
_LONGEST_DURATION_S = 300


class LeaseReading(Frozen):
    """A leader's Lease at one moment.

    Attributes:
        renewed_s: By the holder's clock; null if the Lease does not say.
        acquired_s: Likewise, but 0 if the Lease does not say.
        read_s: By the laptop's monotonic clock.
    """

    holder: str
    revision: int
    duration_s: int
    renewed_s: float | None = None
    acquired_s: float = 0
    read_s: float = 0

    @property
    def has_lasted(self) -> bool:
        return self.renewed_s is None or self.renewed_s - self.acquired_s >= self.duration_s

    def continues(self, earlier: LeaseReading) -> bool:
        """Return whether one holder has gone on renewing. One that has exited soon after ``earlier`` lags behind."""
        if self.holder != earlier.holder or self.revision <= earlier.revision:
            return False
        if self.renewed_s is None or earlier.renewed_s is None:
            return True
        expected_s = self.read_s - earlier.read_s - self.duration_s / 3
        return self.renewed_s - earlier.renewed_s >= max(expected_s, _SHORTEST_PERIOD_S)


class RenewalWatch:
    """Compares each round of readings with the one before. ``unconfirmed`` has the controllers not seen to renew."""

    def __init__(self) -> None:
        self.unconfirmed: set[str] = set()
        self._last: dict[str, LeaseReading] = {}
        self._replaced: set[str] = set()

    def add(self, servers: Iterable[Mapping[str, LeaseReading]]) -> None:
        newest: dict[str, LeaseReading] = {}
        for readings in servers:
            for name, reading in readings.items():
                if name not in newest or reading.revision > newest[name].revision:
                    newest[name] = reading
        for name, reading in newest.items():
            earlier = self._last.get(name)
            if earlier is None:
                self.unconfirmed.add(name)
            elif earlier.holder and earlier.holder != reading.holder:
                self._replaced.add(name)
            elif reading.continues(earlier) and (reading.has_lasted or name not in self._replaced):
                self.unconfirmed.discard(name)
            self._last[name] = reading

    @property
    def patience_s(self) -> float:
        """The time for one change of leader: the Lease expires, its next holder starts, and then lasts."""
        duration_s = max((self._last[name].duration_s for name in self.unconfirmed), default=0)
        return 3 * min(duration_s, _LONGEST_DURATION_S)
