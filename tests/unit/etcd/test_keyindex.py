"""The index of a snapshot's keys behaves like a dict."""

from hypothesis import given
from hypothesis import strategies as st

from orchestrator.etcd.keyindex import ABSENT, KeyIndex

KEYS = st.binary(min_size=1, max_size=6)


@given(st.dictionaries(KEYS, st.integers(1, (1 << 63) - 1)), st.lists(KEYS, unique=True))
def test_index_behaves_like_dict(stored: dict[bytes, int], popped: list[bytes]) -> None:
    index = KeyIndex()
    for key, revision in stored.items():
        index.add(key, memoryview(b""), revision)
    for key in popped:
        assert index.pop(key) == stored.get(key, ABSENT)
    assert list(index.remaining()) == [key for key in stored if key not in popped]


def test_key_can_be_popped_only_once() -> None:
    index = KeyIndex()
    index.add(b"a", memoryview(b""), 7)
    assert (index.pop(b"a"), index.pop(b"a")) == (7, ABSENT)


def test_empty_index() -> None:
    assert KeyIndex().pop(b"a") == ABSENT
    assert list(KeyIndex().remaining()) == []
