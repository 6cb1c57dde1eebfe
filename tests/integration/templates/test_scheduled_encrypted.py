"""Scheduled backups encrypted with age: the plaintext is never readable by others and is always removed.

A stub built on pyrage replaces the `age` binary here. The contract tests use the real binary.
"""

import asyncio
from datetime import datetime
from pathlib import Path

import pytest

from orchestrator.adapters.stores.codec import decrypt
from orchestrator.adapters.stores.directory import BackupDirectory
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import AGE, backups, read_metadata, read_status, run, script, write_backup
from tests.support.age_keys import make_age_key


@pytest.fixture
def key(tmp_path: Path) -> tuple[Path, str]:
    return make_age_key(tmp_path / "key.txt")


def encrypted(host: FakeHost) -> list[Path]:
    return sorted((host.root / "backups").glob("*.db.age"))


def plaintext_copies(host: FakeHost, snapshot: Path) -> list[Path]:
    """Return every file on the host that has the snapshot's content."""
    wanted = snapshot.read_bytes()[:4096]
    return [path for path in host.root.rglob("*") if path.is_file() and path.read_bytes()[:4096] == wanted]


def test_encrypted_backup_decrypts_to_snapshot_and_leaves_no_plaintext(
    host: FakeHost, snapshot: Path, key: tuple[Path, str], tmp_path: Path
) -> None:
    host.program("age", AGE)
    assert run(host, script(host, snapshot, encrypt_to=(key[1],))) == 0
    (path,) = encrypted(host)
    assert path.stat().st_mode & 0o777 == 0o600
    assert plaintext_copies(host, snapshot) == []
    decrypt(path, tmp_path / "decrypted", key[0], path.name)
    assert (tmp_path / "decrypted").read_bytes() == snapshot.read_bytes()
    assert read_status(host, ".good").split()[1::2] == [str(path.stat().st_size), path.name.removesuffix(".db.age")]


def test_metadata_is_readable_without_key(host: FakeHost, snapshot: Path, key: tuple[Path, str]) -> None:
    host.program("age", AGE)
    assert run(host, script(host, snapshot, encrypt_to=(key[1],))) == 0
    (path,) = encrypted(host)
    path.with_suffix("").touch()  # `read_metadata` expects this file
    metadata = read_metadata(host)
    path.with_suffix("").unlink()
    assert metadata.packed is not None
    assert (metadata.snapshot.size_bytes, metadata.packed.size_bytes) == (snapshot.stat().st_size, path.stat().st_size)
    (stored,) = asyncio.run(BackupDirectory(path.parent).list_backups("prod-1"))
    assert (stored.good, stored.file) == (True, path.name)


@pytest.mark.parametrize("age", ["printf 'age: error: no such key\\nage: report it\\n' >&2; exit 1", "kill -9 $PPID"])
def test_failed_encryption_leaves_nothing(host: FakeHost, snapshot: Path, key: tuple[Path, str], age: str) -> None:
    """If the script is killed, systemd removes its leftovers: when the unit stops, or at boot after a power cut."""
    host.program("age", age)
    path = script(host, snapshot, encrypt_to=(key[1],))
    assert run(host, path) != 0
    if "kill" in age:
        assert len(plaintext_copies(host, snapshot)) == 1
        work = host.state / "backup-prod-1.work"
        assert work.stat().st_mode & 0o777 == 0o700
        assert f"rm -rf {work}" in (host.root / "backup.service").read_text()
        assert f"R! {work}\n" in (host.root / "backup.conf").read_text()
    else:
        assert read_status(host, ".last").split(" ", 1)[1] == "failed age: error: no such key\n"
        assert plaintext_copies(host, snapshot) == []
    assert not (backups(host) or encrypted(host))


def test_retention_counts_both_kinds(host: FakeHost, snapshot: Path, key: tuple[Path, str]) -> None:
    directory = host.root / "backups"
    write_backup(directory, datetime.fromisoformat("2020-01-01T00:00Z").timestamp())
    write_backup(directory, datetime.fromisoformat("2021-01-01T00:00Z").timestamp(), ending=".age")
    (directory / "prod-1-20200102t000000z.db.txt").write_text("mine")
    host.program("age", AGE)
    assert run(host, script(host, snapshot, keep=2, encrypt_to=(key[1],))) == 0
    assert encrypted(host)[0].name == "prod-1-20210101t000000z.db.age"
    assert [path.name for path in sorted(directory.glob("*-2020*"))] == ["prod-1-20200102t000000z.db.txt"]


@pytest.mark.parametrize(
    ("age", "words"),
    [("", "the program age is not installed"), ("echo 'age: error: malformed key' >&2; exit 1", "malformed key")],
)
def test_host_that_cannot_encrypt_is_refused_in_advance(host: FakeHost, age: str, words: str) -> None:
    if age:
        host.program("age", age)
    host.environment["PATH"] = f"{host.programs}:/usr/bin:/bin" if age else str(tools_without_age(host))
    ready = host.look("backup/is_ready.sh", folder=host.root / "backups", recipients=("-r", "age1x"))
    assert (ready.returncode, words in ready.stdout) == (1, True), ready
    assert host.look("backup/is_ready.sh", folder=host.root / "backups", recipients=()).returncode == 0


def tools_without_age(host: FakeHost) -> Path:
    """Return a directory with symlinks to all of this machine's binaries except `age`."""
    directory = host.root / "tools"
    directory.mkdir()
    for source in ("/usr/bin", "/bin"):
        for program in Path(source).iterdir():
            if not program.name.startswith("age") and not (directory / program.name).is_symlink():
                (directory / program.name).symlink_to(program)
    return directory


def test_directory_writable_by_others_is_refused(host: FakeHost, snapshot: Path) -> None:
    """A symlink in such a directory could make root overwrite any file."""
    directory, victim = host.root / "backups", host.root / "victim"
    victim.write_text("precious")
    for mode in (0o777, 0o1777):
        directory.mkdir()
        directory.chmod(mode)
        for name in (".last.part", ".good.part", ".facts", ".lock"):
            (directory / name).symlink_to(victim)
        assert host.look("backup/is_ready.sh", folder=directory, recipients=()).returncode == 1
        assert run(host, script(host, snapshot)) == 1
        assert victim.read_text() == "precious"
        directory.rename(host.root / f"backups-{mode}")


@pytest.mark.parametrize(("state", "code"), [("loaded", 0), ("not-found", 1), ("masked", 1)])
def test_on_failure_unit_must_be_loaded(host: FakeHost, state: str, code: int) -> None:
    host.program("systemctl", f"echo LoadState={state}")
    ready = host.look("backup/is_ready.sh", folder=host.root / "backups", on_failure="alert.service", recipients=())
    assert (ready.returncode, f"alert.service, the unit of --on-failure: {state}" in ready.stdout) == (code, bool(code))
