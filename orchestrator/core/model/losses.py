"""What a run loses. A plan's summary shortens and places each loss by its reason, never by its sentence."""

from collections.abc import Iterable
from enum import StrEnum

from orchestrator.frozen import Frozen


class LossReason(StrEnum):
    COUNTED_WRITES = "counted-writes"
    UNCOUNTED_WRITES = "uncounted-writes"
    NOT_REPLAYED = "not-replayed"
    NOT_SALVAGED = "not-salvaged"
    OTHER_CLIENTS = "other-clients"
    EXCLUDED_MASTERS = "excluded-masters"
    EARLIER_RUN = "earlier-run"
    UNDO = "undo"
    JOIN = "join"


class PlannedLoss(Frozen):
    """One thing that a run loses, such as data or redundancy.

    Attributes:
        reason: Null before format 20.
        what: The sentence or, with ``after_revision``, only what it says about the amount.
        after_revision: Set if everything is lost that was written after this revision.
    """

    reason: LossReason | None
    what: str
    after_revision: int | None = None

    def describe(self, since: str | None = None) -> str:
        """Return the sentence. The time ``since`` replaces the revision."""
        if self.after_revision is None:
            return self.what
        writes = f"everything since {since}" if since else f"everything written after revision {self.after_revision}"
        separator = ": " if self.reason is LossReason.COUNTED_WRITES else "; "
        return writes + separator + self.what


def losses_of(reason: LossReason, sentences: Iterable[str]) -> tuple[PlannedLoss, ...]:
    return tuple(PlannedLoss(reason=reason, what=sentence) for sentence in sentences)
