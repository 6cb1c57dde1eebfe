"""The scripts that call the vendor's agent to schedule a restore or take a safety snapshot, and check its work."""

import hashlib

import pytest

from tests.integration.templates.host import OTHER_RUN, RUN, FakeHost, ScriptResult
from tests.integration.templates.open_database import locked_database

pytestmark = pytest.mark.every_shell

SNAPSHOT = b"all of the cluster" * 1000
SHA256 = hashlib.sha256(SNAPSHOT).hexdigest()


def schedule(host: FakeHost, *, agent: str = 'cp "$4" "$DATA/restore.db"') -> ScriptResult:
    """Schedule the restore; ``agent`` is the shell code that the vendor's `etcd restore --file FILE` runs."""
    data = host.root / "data"
    data.mkdir(exist_ok=True)
    (host.folder / "snapshot.db").write_bytes(SNAPSHOT)
    host.program("kublr", f"DATA={data}\n{agent}")
    return host.act(
        "commit/schedule.sh",
        agent=host.programs / "kublr",
        snapshot=host.folder / "snapshot.db",
        member=host.member,
        data=data,
        sha256=SHA256,
    )


def is_scheduled(host: FakeHost) -> ScriptResult:
    return host.look("stage/is_received.sh", path=host.root / "data/restore.db", sha256=SHA256)


def test_agent_is_called_with_snapshot_path(host: FakeHost) -> None:
    host.hold()
    assert schedule(host).returncode == 0
    assert host.calls == [f"kublr etcd restore --file {host.folder}/snapshot.db"]
    assert is_scheduled(host).returncode == 0


def test_scheduling_again_changes_nothing(host: FakeHost) -> None:
    host.hold()
    schedule(host)
    assert schedule(host, agent="exit 1").returncode == 0
    assert len(host.calls) == 1


def test_foreign_restore_db_is_renamed(host: FakeHost) -> None:
    host.hold()
    (host.root / "data").mkdir()
    (host.root / "data/restore.db").write_bytes(b"half")
    assert schedule(host).returncode == 0
    assert (host.root / f"data/restore.db.kr-{RUN}-1-a1b2").read_bytes() == b"half"
    assert is_scheduled(host).returncode == 0


def test_nothing_is_scheduled_without_hold(host: FakeHost) -> None:
    for run in (None, OTHER_RUN):
        if run:
            host.hold(run)
        result = schedule(host)
        assert (result.returncode, result.stdout) == (3, "refused: this host is not held\n")
    assert host.calls == []


def test_nothing_is_scheduled_while_etcd_runs(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    with locked_database(host.member):
        result = schedule(host)
    assert (result.returncode, result.stdout) == (3, f"refused: etcd is running on {host.member}\n")
    assert host.calls == []


def test_agent_failure_and_truncated_copy_are_detected(host: FakeHost) -> None:
    host.hold()
    assert schedule(host, agent="exit 7").returncode == 1
    assert is_scheduled(host).stdout == f"{host.root}/data/restore.db does not exist\n"
    assert schedule(host, agent='head -c 100 "$4" >"$DATA/restore.db"').returncode == 0
    result = is_scheduled(host)
    cut = hashlib.sha256(SNAPSHOT[:100]).hexdigest()
    assert (result.returncode, result.stdout) == (1, f"{host.root}/data/restore.db has sha256 {cut}, not {SHA256}\n")


# --- The safety snapshot --------------------------------------------------------------------------------

INTACT = SNAPSHOT + hashlib.sha256(SNAPSHOT).digest()


def take_safety_snapshot(host: FakeHost, content: bytes) -> ScriptResult:
    (host.root / "live").write_bytes(content)
    host.program("kublr", f'cp "{host.root}/live" "$4"')
    return host.act("safeguard/take.sh", agent=host.programs / "kublr")


def test_intact_safety_snapshot_is_kept(host: FakeHost) -> None:
    assert take_safety_snapshot(host, INTACT).returncode == 0
    safety = host.folder / "safety.db"
    assert safety.read_bytes() == INTACT
    assert safety.stat().st_mode & 0o077 == 0
    assert host.calls == [f"kublr etcd backup --file {safety}.part"]
    assert take_safety_snapshot(host, b"").returncode == 0  # taken already
    assert safety.read_bytes() == INTACT


def test_damaged_safety_snapshot_is_discarded(host: FakeHost) -> None:
    flipped = bytes([INTACT[0] ^ 1]) + INTACT[1:]
    for damaged in (flipped, INTACT[:-1], SNAPSHOT, INTACT[:20], b""):
        result = take_safety_snapshot(host, damaged)
        assert (result.returncode, result.stdout) == (
            1,
            "the safety snapshot is damaged: its sha256 trailer does not match\n",
        )
        assert not (host.folder / "safety.db").exists()
    assert take_safety_snapshot(host, INTACT).returncode == 0  # a later attempt can succeed


def test_no_safety_snapshot_if_agent_fails(host: FakeHost) -> None:
    host.program("kublr", "exit 2")
    assert host.act("safeguard/take.sh", agent=host.programs / "kublr").returncode == 1
    assert not (host.folder / "safety.db").exists()
