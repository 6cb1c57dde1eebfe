"""Find the revision of a time or of a deletion, from the Kubernetes objects that were written.

The WAL has no clock of its own. But the controller manager and the scheduler renew a Lease every two seconds, and
each renewal contains its time. The workers' Leases are not used, because their clocks may be wrong.
"""

import re
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field
from itertools import chain

from orchestrator.core.objects.resource_names import kubectl_resource, resolve_resource
from orchestrator.core.replay.clocks import MAX_PAUSE_S, Renewals
from orchestrator.core.replay.point import BeforeDeletion
from orchestrator.core.text import format_utc
from orchestrator.errors import RefusedError, UsageError, suggest_command, suggest_point
from orchestrator.kubernetes.deletion import is_being_deleted
from orchestrator.kubernetes.fields import ObjectError, encryption_key_name
from orchestrator.kubernetes.leases import read_lease
from orchestrator.kubernetes.registry import ObjectKey

CLOCK_KEYS = b"/leases/kube-system/"
"""The keys of all Leases that serve as a clock contain these bytes."""
_CONTROL_PLANE_LEASE = re.compile(rb"kube-controller-manager|kube-scheduler|(kube-)?apiserver-.*")


class OutOfReachError(RefusedError):
    """The point is not among the revisions that were searched, but an older backup may lead to it."""


@dataclass(frozen=True, slots=True)
class _Timetable:
    revisions: Sequence[int]
    times_s: Sequence[float]
    set_back: Sequence[tuple[float, float]]


class RevisionClock:
    """Maps revisions to times and back. Call ``add`` with all writes in the order of their revisions, and then query.

    Only the renewals that `core.replay.clocks` trusts count. So the ``times_around`` a revision can be far apart.
    """

    def __init__(self) -> None:
        self._revisions, self._renewals = array("Q"), Renewals()
        self._has_control_plane_lease = False
        self._cached: _Timetable | None = None

    def add(self, key: bytes, value: bytes, revision: int) -> None:
        """Record a write if it renews a Lease in kube-system. Once a control plane Lease is seen, only those count."""
        if CLOCK_KEYS not in key or not value:
            return
        name = key.rpartition(b"/")[2]
        is_control_plane = bool(_CONTROL_PLANE_LEASE.fullmatch(name))
        if self._has_control_plane_lease and not is_control_plane:
            return
        with suppress(ObjectError):
            lease = read_lease(value)
            if lease.renewed_at_utc:
                if is_control_plane and not self._has_control_plane_lease:
                    self._revisions, self._renewals, self._has_control_plane_lease = array("Q"), Renewals(), True
                self._revisions.append(revision)
                self._renewals.add(name, lease.holder, lease.renewed_at_utc.timestamp())
                self._cached = None

    @property
    def _table(self) -> _Timetable:
        if self._cached is None:
            trusted = self._renewals.trusted()
            revisions = array("Q", (self._revisions[ordinal] for ordinal in trusted.ordinals))
            times_s = array("d", (self._renewals.times_s[ordinal] for ordinal in trusted.ordinals))
            self._cached = _Timetable(revisions, times_s, trusted.set_back)
        return self._cached

    def by_revision(self, revisions: Sequence[int]) -> RevisionClock:
        """Return a copy that uses revisions, for a clock filled with step numbers. ``revisions`` is indexed by step."""
        clock = copy(self)
        clock._revisions, clock._cached = array("Q", (max(0, revisions[step]) for step in self._revisions)), None
        return clock

    def followed_by(self, later: RevisionClock) -> RevisionClock:
        """Return a clock for both histories, to which nothing can be added. Each has voted on its own times."""
        first = self._table
        second = later._table
        clock = copy(later if later._revisions else self)
        clock._cached = _Timetable(
            array("Q", chain(first.revisions, second.revisions)),
            array("d", chain(first.times_s, second.times_s)),
            (*first.set_back, *second.set_back),
        )
        return clock

    def times_around(self, revision: int) -> tuple[float | None, float | None]:
        """Return the times of the last renewal up to a revision and of the next, in seconds since 1970, or None."""
        table = self._table
        count, times_s = bisect_right(table.revisions, revision), table.times_s
        return times_s[count - 1] if count else None, times_s[count] if count < len(times_s) else None

    def time_at(self, revision: int) -> float | None:
        return self.times_around(revision)[0]

    def time_after(self, revision: int) -> float | None:
        return self.times_around(revision)[1]

    @property
    def last_claimed_time_s(self) -> float | None:
        """The time in the last renewal, trusted or not. Unlike the other times, it costs nothing after an ``add``."""
        return self._renewals.times_s[-1] if self._revisions else None

    @property
    def was_set_back(self) -> bool:
        return bool(self._table.set_back)

    @property
    def first_time_s(self) -> float | None:
        return next(iter(self._table.times_s), None)

    def revision_at(self, time_s: float, first_revision: int, last_revision: int) -> int:
        """Return the revision of the last renewal up to a time, so that no later write is included.

        Raises RefusedError if the time is outside the given revisions, or if no trusted renewal is close to it.
        """
        self._require_known_time(time_s, first_revision, last_revision)
        revisions, times_s, point = self._table.revisions, self._table.times_s, format_utc(time_s)
        count = bisect_right(times_s, time_s)
        is_close = count > 0 and time_s <= times_s[count - 1] + MAX_PAUSE_S
        if count == len(times_s) and not is_close:
            raise outside_window_error(point, f"ends at {format_utc(times_s[-1])}", last_revision)
        if not count or revisions[count - 1] < first_revision:
            earliest_s = self.time_after(first_revision - 1)
            limit = f"begins at {format_utc(earliest_s)}" if earliest_s else "may begin after it"
            raise outside_window_error(point, limit, first_revision, OutOfReachError)
        revision = revisions[count - 1]
        if not is_close and revisions[count] > revision + 1:
            raise RefusedError(
                f"{point} cannot be mapped to a revision: no reliable timestamp from {format_utc(times_s[count - 1])} "
                f"(revision {revision}) to {format_utc(times_s[count])} (revision {revisions[count]}); use a revision",
                suggest_point(min(revision, last_revision)),
            )
        return revision

    def _require_known_time(self, time_s: float, first_revision: int, last_revision: int) -> None:
        advice = f"use a revision from {first_revision} to {last_revision}"
        if not self._revisions:
            raise RefusedError(
                f"the WAL has no readable Lease of kube-system, so the time of its writes is unknown; {advice}",
                suggest_command("changes"),
            )
        is_set_back = any(start_s <= time_s <= end_s for start_s, end_s in self._table.set_back)
        if is_set_back or not self._table.times_s:
            reason = "were set back" if is_set_back else "disagree"
            raise RefusedError(
                f"{format_utc(time_s)} cannot be mapped to a revision: the masters' clocks {reason}; {advice}",
                suggest_command("changes"),
            )


def outside_window_error(
    point: str, limit: str, nearest_revision: int, kind: type[RefusedError] = RefusedError
) -> RefusedError:
    """Return the error for a point before the snapshot or after the WAL."""
    return kind(
        f"{point} is outside the recoverable window, which {limit}; the nearest point is revision {nearest_revision}",
        suggest_point(nearest_revision),
    )


@dataclass(slots=True)
class DeletionIndex:
    """Collects when each object's latest deletion began. Call ``add`` with the writes in the order of their revisions.

    Attributes:
        began: For each object, the revision that set its deletion timestamp or deleted it, whichever came first.
        encrypted: The objects that are encrypted at rest, so that their deletion timestamp cannot be read.
    """

    began: dict[ObjectKey, int] = field(default_factory=dict)
    encrypted: set[ObjectKey] = field(default_factory=set)
    _marked: set[ObjectKey] = field(default_factory=set)

    def add(self, key: ObjectKey, value: bytes | None, revision: int) -> None:
        """Record a write. A value of None is a deletion."""
        if value is not None and encryption_key_name(value):
            self.encrypted.add(key)
        if (value is None or is_being_deleted(value)) and key not in self._marked:
            self._marked.add(key)
            namespace = ObjectKey("namespaces", "", key.namespace)
            # If an object is deleted with its namespace, its deletion begins when the namespace's deletion does.
            self.began[key] = self.began[namespace] if namespace in self._marked else revision
        if value is None:
            self._marked.discard(key)

    def find(self, point: BeforeDeletion) -> int | None:
        """Return the revision at which the named object's latest deletion began; None if it was not deleted."""
        key = self.find_key(point)
        return self.began[key] if key else None

    def find_key(self, point: BeforeDeletion) -> ObjectKey | None:
        """Return the deleted object that the point refers to.

        Raises UsageError if the name is ambiguous, and RefusedError if encryption hides when the deletion began.
        """
        named = [key for key in self.began if key.name == point.name]
        if not (matches := _matching_keys(point, named)):
            return None
        if len(matches) > 1:
            points = (BeforeDeletion(kubectl_resource(key), key.name, key.namespace) for key in sorted(matches))
            raise UsageError(f"{point} may mean {' or '.join(map(str, points))}: specify one of them")
        (key,) = matches
        if key.resource == "namespaces" and key in self.encrypted:
            raise RefusedError(
                f"the namespace {key.name} is encrypted at rest, so the start of its deletion is not visible; specify "
                "a time, or the revision before the first deletion in it that `changes` lists"
            )
        return key


def _matching_keys(point: BeforeDeletion, keys: Iterable[ObjectKey]) -> list[ObjectKey]:
    candidates = [key for key in keys if not (point.namespace and key.namespace) or key.namespace == point.namespace]
    resource = find_resource(point.resource, {key.resource for key in candidates})
    return [key for key in candidates if key.resource == resource]


def find_resource(word: str, resources: set[str]) -> str:
    """Return the resource that matches what the operator typed, or "" if none does.

    Raises UsageError if the word is ambiguous.
    """
    matches = [resource for resource in sorted(resources) if _is_named(resource, word)]
    return resolve_resource(word, matches) if matches else ""


def _is_named(resource: str, word: str) -> bool:
    try:
        return bool(resolve_resource(word, (resource,)))
    except UsageError:
        return False
