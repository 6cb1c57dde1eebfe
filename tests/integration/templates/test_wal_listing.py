"""A plan reads the end of only those WALs that can continue its snapshot."""

import pytest

from orchestrator.app.restore.relay_links import owner_pattern
from orchestrator.core.replay.sources import parse_wal_listing
from tests.support.wal import committed, encode_segments, numbered, put, segment_name

LIVE, KEPT = "8e9e05c52164694d", "1bc3c398fb3c146"


@pytest.mark.every_shell
@pytest.mark.parametrize(
    ("wanted", "read"),
    [([], [LIVE, KEPT]), (["no id"], [LIVE, KEPT]), ([LIVE], [LIVE]), (["fd422379fda50e48", KEPT], [KEPT])],
)
def test_only_the_wanted_members_have_their_end_read(host, wanted, read):
    data = host.member.parent
    for member, directory in ((LIVE, host.member / "wal"), (KEPT, data / f".kr-{host.run}/wal")):
        (segment,) = encode_segments(committed(numbered([put(b"key", b"value")])), member=int(member, 16))
        directory.mkdir(parents=True)
        (directory / segment_name()).write_bytes(segment)
    values = {"data": data, "member": host.member, "state": host.state, "cluster": "test"}
    sources = parse_wal_listing("master-1", host.look("observe/wal.sh", owners=owner_pattern(wanted), **values).stdout)
    assert len(sources) == 2
    assert [source.owner.member_id for source in sources if source.end] == read
