"""Summarize a probe's log: how long each API server was unavailable, and which processes outlived their etcd."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

CONTROL_PLANE = ("kube-apiserver", "kube-controller", "kube-scheduler", "etcd")
"""The processes that serve or change cluster state, named as in /proc/PID/comm (at most 15 characters)."""
BRIEF_S = 0.3


@dataclass(frozen=True, slots=True)
class ProcessLifetime:
    """The observed lifetime of a process, in seconds since the log's first line.

    ``ended`` is when the process was last seen alive, or None if it is still running.
    """

    host: str
    program: str
    pid: int
    started: float
    ended: float | None

    @property
    def is_brief(self) -> bool:
        """Whether only one or two scans saw the process.

        ``ended`` may precede ``started``, because a start is logged after the scan that finds it.
        """
        return self.ended is not None and self.started > 0 and self.ended - self.started < BRIEF_S


@dataclass(frozen=True, slots=True)
class Summary:
    """The API servers' availability and the processes' lifetimes during a run.

    Attributes:
        away: For each host, the seconds from its first failed request until it recovered for good.
        failed: For each host, how many of those seconds its requests actually failed.
        none: The seconds in which no API server was ready.
        lives: The lifetime of each process.
        away_at: For each host, the start and end of ``away``.
        zero: The wall-clock time at second 0.
        longest: For each host, the longest run of failures. One stray timeout on a busy machine does not affect it.
    """

    away: Mapping[str, float]
    failed: Mapping[str, float]
    none: float
    lives: tuple[ProcessLifetime, ...]
    away_at: Mapping[str, tuple[float, float]] = field(default_factory=dict)
    zero: float = 0.0
    longest: Mapping[str, float] = field(default_factory=dict)

    def lingering(self) -> tuple[ProcessLifetime, ...]:
        """Return the API servers that ran alongside both the old and the new etcd on their host.

        Brief etcd processes are ignored: where etcd is installed on the host, the probe also sees `etcd --version`.
        """
        etcds = [life for life in self.lives if life.program == "etcd" and not life.is_brief]
        return tuple(
            api
            for api in self.lives
            if api.program == "kube-apiserver"
            and any(_lived_through(api, old, new) for old in etcds for new in etcds if old.host == new.host == api.host)
        )

    def outlived(self, start: float) -> tuple[ProcessLifetime, ...]:
        """Return the old control plane processes that were still running at ``start``. kubelet does not count."""
        return tuple(
            life
            for life in self.lives
            if life.program in CONTROL_PLANE and life.started < start and (life.ended is None or life.ended > start)
        )

    def old_control_plane(self) -> tuple[ProcessLifetime, ...]:
        """Return the control plane processes that the first scan found."""
        return tuple(life for life in self.lives if life.program in CONTROL_PLANE and life.started == 0.0)

    @property
    def every_server_s(self) -> float:
        """Seconds from the first failed request to any API server until all of them have recovered for good."""
        spans = [span for span in self.away_at.values() if span[1]]
        return max(end for _, end in spans) - min(begin for begin, _ in spans) if spans else 0.0

    def text(self) -> str:
        lines = [
            f"{host}: away {seconds:.1f} s (from {self.away_at[host][0]:.1f} to {self.away_at[host][1]:.1f}), "
            f"of these {self.failed[host]:.1f} s without an answer"
            if seconds
            else f"{host}: never away"
            for host, seconds in sorted(self.away.items())
        ]
        lines.append(f"no API server ready: {self.none:.1f} s")
        for life in self.lives:
            end = "" if life.ended is None else f"{life.ended:.1f}"
            lines.append(f"{life.host} {life.program} pid {life.pid}: {life.started:.1f} to {end}")
        lines += [f"LINGERS: {api.host} {api.program} pid {api.pid}, beside a younger etcd" for api in self.lingering()]
        return "\n".join(lines) + "\n"


def _lived_through(api: ProcessLifetime, old: ProcessLifetime, new: ProcessLifetime) -> bool:
    met_old = old.ended is not None and api.started < old.ended <= new.started
    return met_old and (api.ended is None or api.ended > new.started)


def read(lines: Iterable[str]) -> Summary:
    """Summarize a probe's log. Each sample is valid until the next sample from the same host."""
    records = [json.loads(line) for line in lines if line.endswith("\n")]
    zero = min(record.get("asked", record["at"]) for record in records)
    samples_by_host: dict[str, list[tuple[float, bool]]] = {}
    for record in records:
        if "readyz" in record:
            samples_by_host.setdefault(record["host"], []).append((record["asked"] - zero, record["readyz"] == "ok"))
    away, failed, longest, at = {}, {}, {}, {}
    for host, samples in samples_by_host.items():
        bad = [when for when, ok in samples if not ok]
        after = [when for when, ok in samples if ok and bad and when > bad[-1]]
        end = after[0] if after else samples[-1][0]
        at[host] = (bad[0], end) if bad else (0.0, 0.0)
        away[host] = end - bad[0] if bad else 0.0
        durations = list(_failure_durations(samples))
        failed[host], longest[host] = sum(durations), max(durations, default=0.0)
    return Summary(away, failed, _total_outage_s(samples_by_host), tuple(_lives(records, zero)), at, zero, longest)


def _failure_durations(samples: Iterable[tuple[float, bool]]) -> Iterable[float]:
    """Yield the duration of each run of consecutive failures."""
    since, when = None, 0.0
    for when, ok in samples:
        if ok and since is not None:
            yield when - since
        since = None if ok else when if since is None else since
    if since is not None:
        yield when - since


def _total_outage_s(samples_by_host: Mapping[str, list[tuple[float, bool]]]) -> float:
    """Return the seconds in which the latest sample from every host was a failure."""
    events = sorted((when, host, ok) for host, samples in samples_by_host.items() for when, ok in samples)
    newest: dict[str, bool] = {}
    total, since = 0.0, None
    for when, host, ok in events:
        newest[host] = ok
        if since is not None:
            total += when - since
        since = None if len(newest) < len(samples_by_host) or any(newest.values()) else when
    return total


def _lives(records: Iterable[Mapping[str, object]], zero: float) -> Iterable[ProcessLifetime]:
    alive: dict[tuple[str, str, int], float] = {}
    for record in records:
        if "process" not in record:
            continue
        at = float(str(record["at"])) - zero
        key = (str(record["host"]), str(record["process"]), int(str(record["pid"])))
        if record["change"] in ("found", "started"):
            alive[key] = 0.0 if record["change"] == "found" else at
        elif key in alive:
            yield ProcessLifetime(*key, alive.pop(key), at)
    for key, started in alive.items():
        yield ProcessLifetime(*key, started, None)
