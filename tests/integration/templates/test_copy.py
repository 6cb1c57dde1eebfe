"""Staging a snapshot that is already on the master: the copy is atomic and the source is unchanged."""

import hashlib

from tests.integration.templates.host import FakeHost, ScriptResult, tree

SNAPSHOT = b"all of the cluster" * 1000
SHA256 = hashlib.sha256(SNAPSHOT).hexdigest()


def copy(host: FakeHost, sha256: str = SHA256) -> ScriptResult:
    directory = host.root / "back ups"
    directory.mkdir(exist_ok=True)
    (directory / "etcd.db").write_bytes(SNAPSHOT)
    return host.act("stage/copy.sh", source=directory / "etcd.db", path=host.folder / "snapshot.db", sha256=sha256)


def test_copy_is_readable_only_by_owner(host: FakeHost) -> None:
    assert copy(host).returncode == 0
    assert (host.folder / "snapshot.db").read_bytes() == SNAPSHOT
    assert (host.folder / "snapshot.db").stat().st_mode & 0o777 == 0o600
    assert host.look("stage/is_received.sh", path=host.folder / "snapshot.db", sha256=SHA256).returncode == 0
    assert [path.name for path in host.folder.glob("snapshot*")] == ["snapshot.db"]


def test_damaged_copy_and_partial_file_are_replaced(host: FakeHost) -> None:
    (host.folder / "snapshot.db").write_bytes(b"half")
    (host.folder / "snapshot.db.part.copy").write_bytes(b"half")
    assert copy(host).returncode == 0
    assert (host.folder / "snapshot.db").read_bytes() == SNAPSHOT


def test_file_changed_since_plan_is_refused(host: FakeHost) -> None:
    result = copy(host, "0" * 64)
    assert result.returncode == 1
    assert "has changed since the plan was made" in result.stdout
    assert not list(host.folder.glob("snapshot*"))
    assert "back ups/etcd.db" in tree(host.root)


def test_missing_source_is_reported(host: FakeHost) -> None:
    result = host.act("stage/copy.sh", source=host.root / "none.db", path=host.folder / "snapshot.db", sha256=SHA256)
    assert result.returncode == 1
    assert "none.db" in result.stderr + result.stdout
    assert not list(host.folder.glob("snapshot*"))
