"""The names of the pieces in which the archiver stores the segment that etcd is still writing.

`templates/units/pieces.sh` writes them, and `core.replay.pieces` lays them over each other. A name has all that a
monitor needs, because a monitor has no key and a store may not keep modification times.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from orchestrator.core.times import parse_timestamp

PIECES_DIRECTORY = "pieces"
"""The pieces' directory in the archive. It gives them a prefix that a lifecycle rule can match."""
SERIES_PATTERN = r"(?P<history>[0-9]{6}-[0-9]{8}t[0-9]{6}z)-[0-9a-f]{16}"
TIME_PATTERN = r"[0-9]{8}t[0-9]{6}z"
_PIECE = re.compile(
    rf"{PIECES_DIRECTORY}/(?P<series>{SERIES_PATTERN})/(?P<sequence>[0-9a-f]{{16}})-(?P<index>[0-9a-f]{{16}})/"
    rf"(?P<counter>[0-9]{{6,9}})-(?P<offset>[0-9]{{1,9}})-(?P<size>[0-9]{{1,9}})-(?P<time>{TIME_PATTERN})"
    r"(?P<no_quorum>-noquorum)?\.gz(\.age)?"
)


@dataclass(frozen=True, slots=True, order=True)
class Piece:
    """A range of bytes of one segment. The pieces of a segment sort in the order in which they were written.

    Attributes:
        sequence: The segment's sequence number; ``first_index`` is the other half of its name.
        counter: Counts the pieces of the segment.
        offset: Where the range begins in the segment. A piece that begins at 0 replaces all earlier ones.
        size_bytes: The size of the stored file, which shows whether an upload was cut short.
        time_s: When the archiver began, in seconds since 1970.
        had_quorum: Whether the member used this WAL and had a quorum after that time. If not, writes may be missing.
        name: The path in the archive.
    """

    series: str
    sequence: int
    first_index: int
    counter: int
    offset: int
    size_bytes: int
    time_s: int
    had_quorum: bool
    name: str

    @property
    def history(self) -> str:
        return self.series.rpartition("-")[0]

    @property
    def file(self) -> str:
        return self.name.rpartition("/")[2]


def parse_piece(name: str) -> Piece | None:
    """Parse a path in the archive. Return None unless it is a piece's."""
    match = _PIECE.fullmatch(name)
    if not match:
        return None
    time_s = parse_timestamp(match["time"])
    if time_s is None:
        return None
    return Piece(
        series=match["series"],
        sequence=int(match["sequence"], 16),
        first_index=int(match["index"], 16),
        counter=int(match["counter"]),
        offset=int(match["offset"]),
        size_bytes=int(match["size"]),
        time_s=int(time_s),
        had_quorum=not match["no_quorum"],
        name=name,
    )


def unbroken_pieces(pieces: Iterable[Piece]) -> list[Piece]:
    """Return the newest pieces of a segment that follow each other from its first byte, without a missing one."""
    unbroken: list[Piece] = []
    for piece in sorted(pieces):
        if piece.offset == 0:
            unbroken = [piece]
        elif unbroken and piece.counter == unbroken[-1].counter + 1:
            unbroken.append(piece)
    return unbroken
