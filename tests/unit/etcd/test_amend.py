"""The facts that are derived for an amended snapshot are those that reading it gives."""

from hypothesis import given
from hypothesis import strategies as st

from harness.wal import base_snapshot
from orchestrator.etcd.amend import amend
from orchestrator.etcd.details import predict_bump
from orchestrator.etcd.snapshot import read_body
from orchestrator.etcd.verify import verify

keys = st.integers(0, 9).map(lambda number: b"/key-%d" % number)
values = st.sampled_from((1, 1900, 9000)).map(lambda size: b"v" * size)
transactions = st.tuples(st.dictionaries(keys, values | st.none(), min_size=1), st.sampled_from((0, 1, 10**9)))


@given(st.sampled_from((0, 1, 127, 128, 129)), st.lists(transactions, min_size=1, max_size=3))
def test_derived_facts_are_those_of_the_file(entries, later):
    """128 entries fill a branch, so the next leaf needs a new root."""
    snapshot = base_snapshot([(b"/key-%d" % (number % 5), b"v" * 1900) for number in range(entries)])
    for writes, bump in later:
        amendment = amend(snapshot, writes, bump)
        body = memoryview(b"".join(amendment.file_parts(3)))
        derived = amendment.parse(body)
        revision = snapshot.facts.revision + (bump or 1)
        snapshot = read_body(body)

        assert verify(body).damages == ()
        assert derived.facts == snapshot.facts
        assert derived.facts.revision == revision
        assert predict_bump(derived.keys, 7) == predict_bump(snapshot.keys, 7)
