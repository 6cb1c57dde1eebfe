"""Identify the cluster of a member's database by the UID of kube-system."""

from pathlib import Path

import pytest

from harness import snapshots
from tests.integration.templates.host import FakeHost

UID = "0b8f4c0e-5f0e-4f4e-9a39-4a3c1f3f1c55"


def has_namespace(host: FakeHost, database: Path, uid: str = UID) -> str:
    return host.look("observe/has_namespace.sh", database=database, uid=uid).stdout


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (f"\0/registry/namespaces/kube-system\0..k8s\0..{UID}\n", "yes\n"),
        ("\0/registry/namespaces/kube-system\0..k8s\0..another uid\n", "no\n"),
        ("", ""),  # a member that never joined
    ],
)
def test_uid_is_searched_in_database(host: FakeHost, content: str, expected: str) -> None:
    (database := host.root / "db").write_bytes(content.encode() + bytes(1 << 20))
    assert has_namespace(host, database) == expected


def test_real_database_is_searched(host: FakeHost, tmp_path: Path) -> None:
    prefix = "/registry/namespaces/kube-system"
    database = snapshots.make_snapshot(tmp_path, keys=10, value_bytes=100, prefix=prefix)
    assert has_namespace(host, database, next(snapshots.known_keys(10, 100, prefix))[0]) == "yes\n"
    assert has_namespace(host, database) == "no\n"


def test_missing_database_prints_nothing(host: FakeHost) -> None:
    assert has_namespace(host, host.root / "none") == ""
