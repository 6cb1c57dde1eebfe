"""Judge a restore by what the applications have logged. Times are seconds since this machine booted."""

import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import combinations


def now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


@dataclass(slots=True)
class Container:
    """One start of an application. ``events`` has the time at which it last logged each event."""

    app: str
    version: int
    host: str
    pod_uid: str
    events: dict[str, float] = field(default_factory=dict)

    @property
    def first_s(self) -> float:
        return min(self.events.values())

    @property
    def last_s(self) -> float:
        return max(self.events.values())


@dataclass(frozen=True, slots=True)
class Logs:
    """The containers of all hosts, oldest first."""

    containers: list[Container]

    @classmethod
    def parse(cls, text_by_host: Mapping[str, str]) -> Logs:
        containers: dict[tuple[str, str, str], Container] = {}
        for host, text in text_by_host.items():
            for line in text.splitlines():
                app, version, pod_uid, started, at_s, event = line.split()
                container = containers.setdefault((app, pod_uid, started), Container(app, int(version), host, pod_uid))
                container.events[event] = float(at_s)
        return cls(sorted(containers.values(), key=lambda container: container.first_s))

    def of(self, app: str) -> list[Container]:
        return [container for container in self.containers if container.app == app]

    def logged(self, app: str, event: str, since_s: float = 0) -> list[Container]:
        """Return the application's containers that have logged the event since that time."""
        return [container for container in self.of(app) if container.events.get(event, 0) > since_s]

    def killed(self, app: str) -> list[Container]:
        """Return the containers of a single replica that were replaced without having flushed."""
        return [container for container in self.of(app)[:-1] if "flushed" not in container.events]

    def overlaps(self, app: str) -> list[tuple[Container, Container]]:
        """Return the pairs of containers that ran at the same time."""
        return [(older, newer) for older, newer in combinations(self.of(app), 2) if newer.first_s < older.last_s]

    def since(self, since_s: float) -> Logs:
        """Return the containers that ran at that time or later."""
        return Logs([container for container in self.containers if container.last_s > since_s])

    def twice_s(self, app: str) -> float:
        """Return the longest time for which two of the application's containers ran together."""
        spans = [min(older.last_s, newer.last_s) - newer.first_s for older, newer in self.overlaps(app)]
        return max(spans, default=0)

    def gaps_s(self, app: str) -> list[float]:
        """Return the length of each time without a container, between two that ran."""
        first, *others = self.of(app)
        gaps = []
        ran_until_s = first.last_s
        for container in others:
            if container.first_s > ran_until_s:
                gaps.append(container.first_s - ran_until_s)
            ran_until_s = max(ran_until_s, container.last_s)
        return gaps
