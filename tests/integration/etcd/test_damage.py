"""Damaged snapshots: each fault is classified, and no input crashes the reader."""

import random
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.etcd.snapshot import SnapshotError, SnapshotFacts, SnapshotFault, read_snapshot

MUTATIONS = 300
META_BYTES = 2 * 4096


def read_facts(data: bytes, *, allow_unhashed: bool = False) -> SnapshotFacts:
    return read_snapshot(memoryview(data), allow_unhashed=allow_unhashed).facts


def fault_of(data: bytes) -> SnapshotFault:
    with pytest.raises(SnapshotError) as raised:
        read_facts(data)
    assert raised.value.exit_code == 3
    assert raised.value.remedy
    return raised.value.fault


def with_sha256(body: bytes | bytearray) -> bytes:
    """Append a matching sha256 to the body, as etcd does when it saves a snapshot."""
    return bytes(body) + sha256(body).digest()


@pytest.fixture(scope="module")
def intact(snapshot_path: Path) -> bytes:
    return snapshot_path.read_bytes()


@pytest.fixture(scope="module")
def small(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """A snapshot of a new store, whose buckets are all inline pages."""
    directory = tmp_path_factory.mktemp("small")
    (member,) = snapshots.members("m1")
    with snapshots.running(member, directory / "data"):
        snapshots.put(member, "a", b"1")
        return snapshots.save(member, directory / "snapshot.db").read_bytes()


def test_each_fault_is_classified(intact: bytes) -> None:
    flipped = bytearray(intact)
    flipped[len(intact) // 2] ^= 1
    assert fault_of(b"") is SnapshotFault.EMPTY
    assert fault_of(b"\0" * 40960) is SnapshotFault.FOREIGN
    assert fault_of(b"apiVersion: v1\nkind: List\n") is SnapshotFault.FOREIGN
    assert fault_of(intact[: len(intact) // 2]) is SnapshotFault.TRUNCATED
    assert fault_of(intact[: -4096 - 32]) is SnapshotFault.TRUNCATED
    assert fault_of(intact[:-1]) is SnapshotFault.TRUNCATED
    assert fault_of(bytes(flipped)) is SnapshotFault.ALTERED
    assert fault_of(intact[:-32]) is SnapshotFault.UNHASHED


@pytest.mark.parametrize("name", [b"key", b"meta"])
def test_bbolt_file_without_etcd_buckets_is_foreign(small: bytes, name: bytes) -> None:
    assert fault_of(with_sha256(small[:-32].replace(name, b"x" * len(name)))) is SnapshotFault.FOREIGN


def test_unhashed_file_is_read_if_allowed(intact: bytes) -> None:
    facts, unhashed = read_facts(intact), read_facts(intact[:-32], allow_unhashed=True)
    assert not unhashed.hashed
    expected = {"hashed": False, "size_bytes": len(intact) - 32, "sha256": sha256(intact[:-32]).hexdigest()}
    assert unhashed == facts.model_copy(update=expected)


def test_copied_member_db_is_unhashed(tmp_path: Path) -> None:
    (member,) = snapshots.members("m1")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.put(member, "a", b"1")
        snapshots.commit(member)
    data = (tmp_path / "data" / "member" / "snap" / "db").read_bytes()
    assert fault_of(data) is SnapshotFault.UNHASHED
    assert read_facts(data, allow_unhashed=True).live_keys == 1


def test_one_lost_meta_page_is_tolerated(intact: bytes) -> None:
    for page in (0, 4096):
        body = bytearray(intact[:-32])
        body[page + 16 : page + 80] = bytes(64)
        facts = read_facts(with_sha256(body))
        assert (facts.hash_kv, facts.live_keys) == (read_facts(intact).hash_kv, read_facts(intact).live_keys)


def test_every_truncation_is_refused(intact: bytes) -> None:
    rng = random.Random(1)
    for _ in range(MUTATIONS):
        cut = rng.randrange(1, len(intact))
        assert fault_of(intact[:cut]) in (SnapshotFault.TRUNCATED, SnapshotFault.FOREIGN, SnapshotFault.UNHASHED)


def test_every_flipped_bit_is_refused(small: bytes) -> None:
    rng = random.Random(2)
    for _ in range(MUTATIONS):
        data = bytearray(small)
        data[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
        assert fault_of(bytes(data)) is SnapshotFault.ALTERED


def flip_bits(body: bytearray, rng: random.Random) -> None:
    for _ in range(rng.randrange(1, 40)):
        body[rng.randrange(META_BYTES, len(body))] ^= 1 << rng.randrange(8)


def flip_in_headers(body: bytearray, rng: random.Random) -> None:
    """Change page headers and the first elements, which hold the structure."""
    for _ in range(rng.randrange(1, 40)):
        page = rng.randrange(2, len(body) // 4096) * 4096
        body[page + rng.randrange(64)] = rng.randrange(256)


def swap_pages(body: bytearray, rng: random.Random) -> None:
    one, other = (rng.randrange(2, len(body) // 4096) * 4096 for _ in range(2))
    first, second = body[one : one + 4096], body[other : other + 4096]
    body[one : one + 4096], body[other : other + 4096] = second, first


def inflate_numbers(body: bytearray, rng: random.Random) -> None:
    """Make counts, sizes and page ids huge."""
    for _ in range(rng.randrange(1, 10)):
        page = rng.randrange(2, len(body) // 4096) * 4096
        field = page + 4 * rng.randrange(16)
        body[field : field + 4] = rng.choice((b"\xff\xff\xff\xff", b"\xff\xff\0\0", b"\xff\xff\xff\x7f"))


@pytest.mark.parametrize("mutate", [flip_bits, flip_in_headers, swap_pages, inflate_numbers])
@pytest.mark.parametrize("file", ["intact", "small"])
def test_damage_with_matching_sha256_never_crashes(
    mutate: Callable[[bytearray, random.Random], None], file: str, request: pytest.FixtureRequest
) -> None:
    original: bytes = request.getfixturevalue(file)
    original_facts = read_facts(original)
    refused = 0
    for seed in range(MUTATIONS // 6):
        body = bytearray(original[:-32])
        mutate(body, random.Random(seed))
        try:
            facts = read_facts(with_sha256(body))
        except SnapshotError as error:
            assert error.fault in (SnapshotFault.CORRUPT, SnapshotFault.FOREIGN)
            refused += 1
        else:
            assert facts.size_bytes == original_facts.size_bytes
    assert refused or mutate is flip_bits


def test_random_bytes_are_foreign() -> None:
    rng = random.Random(3)
    for size in (1, 15, 16, 80, 4096, 8192, 65536):
        assert fault_of(rng.randbytes(size)) is SnapshotFault.FOREIGN
