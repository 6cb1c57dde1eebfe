"""Decide which Lease renewals have a reliable timestamp.

A renewal is dated by the machine that wrote it, or by whoever edited the Lease. Only the order of the renewals is
certain. So Leases that are renewed side by side vote on the time, and what remains must not run backwards.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, pairwise

MAX_PAUSE_S = 15
"""The longest time between two renewals of a working control plane. An API server renews every 10 s."""
_MAX_SKEW_S = 5
"""Clocks that differ by no more than this agree. A renewal is dated before it is written, so it can seem late."""


@dataclass(slots=True, eq=False)
class _Clock:
    """The renewals of one Lease by one holder, as long as its time neither jumps nor pauses."""

    lease: bytes
    holder: str
    ordinals: array[int] = field(default_factory=lambda: array("Q"))
    times_s: array[float] = field(default_factory=lambda: array("d"))

    @property
    def machine(self) -> str:
        """The host in a leader's identity, which is `HOSTNAME_UUID`."""
        return self.holder.partition("_")[0]

    def reading(self, ordinal: int) -> tuple[float, float]:
        """Return the earliest and the latest time that this clock allows for a renewal between its first and last."""
        before, after = bisect_right(self.ordinals, ordinal) - 1, bisect_left(self.ordinals, ordinal)
        return self.times_s[before], self.times_s[after]

    def agrees_with(self, other: _Clock, ordinal: int) -> bool:
        (earliest_s, latest_s), (other_earliest_s, other_latest_s) = self.reading(ordinal), other.reading(ordinal)
        return max(earliest_s, other_earliest_s) <= min(latest_s, other_latest_s) + _MAX_SKEW_S


@dataclass(frozen=True, slots=True)
class TrustedRenewals:
    """The renewals whose times can be trusted.

    Attributes:
        ordinals: Their numbers, in order. Their times ascend, except within the periods of ``set_back``.
        set_back: The periods that are ambiguous, because all clocks were set back and either time may be right.
    """

    ordinals: Sequence[int]
    set_back: Sequence[tuple[float, float]]


class Renewals:
    """Collects renewals in the order in which they were written, and numbers them from 0."""

    def __init__(self) -> None:
        self.times_s = array("d")
        self._clocks: list[_Clock] = []
        self._current: dict[bytes, _Clock] = {}

    def add(self, lease: bytes, holder: str, time_s: float) -> None:
        clock = self._current.get(lease)
        if not clock or clock.holder != holder or not -_MAX_SKEW_S <= time_s - clock.times_s[-1] <= MAX_PAUSE_S:
            clock = self._current[lease] = _Clock(lease, holder)
            self._clocks.append(clock)
        clock.ordinals.append(len(self.times_s))
        clock.times_s.append(time_s)
        self.times_s.append(time_s)

    def trusted(self) -> TrustedRenewals:
        times_s, outvoted = self.times_s, set(_outvoted(self._clocks))
        elected = sorted(chain.from_iterable(clock.ordinals for clock in self._clocks if clock not in outvoted))
        stretches = _without_excursions(_split_at_jumps(elected, times_s), times_s)
        if len(self._current) > 1 and len(stretches) > 1 and len(stretches[-1]) == 1:
            stretches.pop()  # no other Lease has confirmed this jump yet
        ordinals = array("Q")
        for ordinal in chain.from_iterable(stretches):
            if not ordinals or not 0 <= times_s[ordinals[-1]] - times_s[ordinal] <= MAX_PAUSE_S:
                ordinals.append(ordinal)
        set_back = [
            (min(times_s[earlier[0]], times_s[later[0]]), times_s[earlier[-1]] + MAX_PAUSE_S)
            for earlier, later in pairwise(stretches)
            if not _is_in_order(earlier, later, times_s)
        ]
        return TrustedRenewals(ordinals, set_back)


def _outvoted(clocks: Sequence[_Clock]) -> Iterator[_Clock]:
    """Yield each clock that disagrees with another and does not win the vote. A single renewal has no vote."""
    voters = [clock for clock in clocks if len(clock.ordinals) > 1]
    running: list[_Clock] = []
    for clock in clocks:
        running = [other for other in running if other.ordinals[-1] > clock.ordinals[0]]
        for other in running:
            middle = (clock.ordinals[0] + min(clock.ordinals[-1], other.ordinals[-1])) // 2
            if clock.agrees_with(other, middle):
                continue
            present = [voter for voter in voters if voter.ordinals[0] <= middle <= voter.ordinals[-1]]
            ours = [voter for voter in present if voter.agrees_with(clock, middle)]
            theirs = [voter for voter in present if voter.agrees_with(other, middle)]
            if not _wins(ours, theirs):
                yield clock
            if not _wins(theirs, ours):
                yield other
        running.append(clock)


def _wins(ours: Sequence[_Clock], theirs: Sequence[_Clock]) -> bool:
    """Return whether more machines show our time or, in a tie, whether ours was established before theirs appeared.

    Machines are counted because one master can hold three Leases. If a machine is on both sides, its clock is not the
    cause, and Leases are counted.
    """
    shares_machine = {clock.machine for clock in ours} & {clock.machine for clock in theirs}
    votes, other_votes = (len(side) if shares_machine else _count_machines(side) for side in (ours, theirs))
    if votes != other_votes:
        return votes > other_votes
    eldest, appeared = ours[0], theirs[0].ordinals[0]
    return eldest.ordinals[0] < appeared and eldest.reading(appeared)[0] - eldest.times_s[0] > MAX_PAUSE_S


def _count_machines(clocks: Sequence[_Clock]) -> int:
    """Return how many machines these clocks are on, at least. An API server's identity hides its host's name."""
    api_servers = [clock for clock in clocks if b"apiserver-" in clock.lease]
    return max(len(api_servers), len({clock.machine for clock in clocks if clock not in api_servers}))


def _split_at_jumps(ordinals: Sequence[int], times_s: Sequence[float]) -> list[list[int]]:
    stretches: list[list[int]] = []
    for ordinal in ordinals:
        if not stretches or abs(times_s[ordinal] - times_s[stretches[-1][-1]]) > MAX_PAUSE_S:
            stretches.append([])
        stretches[-1].append(ordinal)
    return stretches


def _without_excursions(stretches: Sequence[list[int]], times_s: Sequence[float]) -> list[list[int]]:
    """Where time runs backwards, drop the shorter side if it is one renewal, or if the time recovered after it."""
    kept, later = list(stretches), 1

    def is_excursion(number: int) -> bool:
        return 0 < number < len(kept) - 1 and _is_in_order(kept[number - 1], kept[number + 1], times_s)

    while later < len(kept):
        shorter = min(later - 1, later, key=lambda number: (len(kept[number]), not is_excursion(number)))
        is_suspect = len(kept[shorter]) == 1 or is_excursion(shorter)
        if is_suspect and not _is_in_order(kept[later - 1], kept[later], times_s):
            del kept[shorter]
            later = max(1, shorter)
        else:
            later += 1
    return kept


def _is_in_order(earlier: Sequence[int], later: Sequence[int], times_s: Sequence[float]) -> bool:
    return times_s[earlier[-1]] <= times_s[later[0]] + MAX_PAUSE_S
