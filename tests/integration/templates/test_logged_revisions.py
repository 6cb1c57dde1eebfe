"""The bump of a manual restore is found in the WAL of a member that is down."""

import random
import subprocess
from pathlib import Path

import pytest

from orchestrator.core.hosts.parse_host import parse_logged_revision
from orchestrator.etcd.wire import encode
from tests.integration.templates.host import FakeHost

LIBRARY = (Path(__file__).parents[3] / "templates/host/lib/facts/logged_revisions.sh").read_text()


def update(rng, revision):
    key = b"/registry/leases/kube-node-lease/" + b"node-0" * rng.randrange(1, 30)
    condition = encode((2, 2), (3, key), (6, revision))
    put = encode((2, encode((1, key), (2, b"k8s\0hunter2" + rng.randbytes(300)))))
    return rng.randbytes(20) + encode((6, encode((1, condition), (2, put))))


def logged_revision(host: FakeHost, *segments):
    directory = host.root / "a wal"
    directory.mkdir(exist_ok=True)
    for number, content in enumerate(segments):
        (directory / f"{number:016x}-{number:016x}.wal").write_bytes(content.ljust(600_000, b"\0"))
    argv = [*host.shell, "-c", f'export LC_ALL=C\n{LIBRARY}\nlogged_revisions "$0"', directory]
    output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    assert b"hunter2" not in bytes.fromhex(output)
    return parse_logged_revision(output)


@pytest.mark.parametrize("bump", [10**9, 3 * 10**9, 300 * 10**9, 10**14])
def test_bump_is_found_even_if_the_last_segment_is_empty(host, bump):
    rng = random.Random(bump)
    revisions = [*range(5000, 5030), *range(bump, bump + 200)]
    assert logged_revision(host, b"".join(update(rng, each) for each in revisions), b"") == bump + 199


def test_revision_that_ends_in_a_newline_is_not_underestimated(host):
    revision = 10 << 28
    assert revision <= logged_revision(host, update(random.Random(0), revision)) <= 11 << 28


def test_cluster_without_a_bump_shows_none(host):
    rng = random.Random(0)
    assert logged_revision(host) == 0
    assert logged_revision(host, b"".join(update(rng, rng.randrange(10**8)) for _ in range(500))) == 0
