"""The result of a replay, as text and as JSON."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, override

from orchestrator.core.model.replay import ReplayFacts, describe_left_out, describe_revision
from orchestrator.core.report.output import Lines, Summary
from orchestrator.core.text import printable
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.frozen import Document


class ReplayDocument(Document):
    """A snapshot that was built by replaying the WAL onto an older snapshot."""

    kind: Literal["snapshot-replay"] = "snapshot-replay"
    path: str
    snapshot: SnapshotFacts
    replay: ReplayFacts


@dataclass(frozen=True)
class SavedReplay(Summary):
    path: str
    snapshot: SnapshotFacts
    replay: ReplayFacts

    @override
    def lines(self) -> Lines:
        return (("saved", self.path), *replay_lines(self.replay))

    @override
    def document(self) -> ReplayDocument:
        return ReplayDocument(path=self.path, snapshot=self.snapshot, replay=self.replay)


def replay_lines(replay: ReplayFacts, *, with_left_out: bool = True) -> Lines:
    """Return labelled lines that say what was replayed, how far, what is left out, and which checks passed."""
    lines = [
        ("base", f"{replay.base}, revision {replay.base_revision}"),
        *_labelled("WAL", replay.sources or ["not needed"]),
        ("point", replay.point),
        ("reached", describe_revision(replay.revision, replay.time_utc)),
        *_labelled("left out", describe_left_out(replay) if with_left_out else ()),
        *_labelled("passed", [check.detail for check in replay.checks if check.has_passed]),
        *unchecked_lines(replay),
    ]
    return tuple((label, printable(text)) for label, text in lines)


def _labelled(label: str, texts: Sequence[str]) -> list[tuple[str, str]]:
    return [("" if number else label, text) for number, text in enumerate(texts)]


def unchecked_lines(replay: ReplayFacts) -> Lines:
    """List the comparisons that could not be made, and say if they are not needed."""
    texts = [check.detail for check in replay.checks if not check.has_passed]
    is_confirmed = any(check.name == "real-etcd" and check.has_passed for check in replay.checks)
    if texts and is_confirmed:
        texts.append("no action is needed: a real etcd confirmed the replay")
    elif texts:
        texts.append("no fault was found; these are extra comparisons, and `restore --at` adds one with a real etcd")
    return tuple(_labelled("not checked", texts))
