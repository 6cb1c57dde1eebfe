"""Scheduled backups for the keys of age: the clear text is in no folder that others may read, and does not stay.

The program `age` is a stand-in here: the library pyrage, with the same options. The contract has the real one.
"""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from orchestrator.adapters.stores.codec import decrypt
from orchestrator.adapters.stores.directory import BackupDirectory
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import backups, beside, run, script, told
from tests.support.age_keys import make_age_key

AGE = """exec {python} -c '
import sys, pyrage
keys = [pyrage.x25519.Recipient.from_str(word) for word in sys.argv[1:] if word != "-r"]
pyrage.encrypt_io(sys.stdin.buffer, sys.stdout.buffer, keys)
' "$@"
"""


@pytest.fixture
def key(tmp_path: Path) -> tuple[Path, str]:
    return make_age_key(tmp_path / "key.txt")


def encrypted(host: FakeHost) -> list[Path]:
    return sorted((host.root / "backups").glob("*.db.age"))


def clear_texts(host: FakeHost, snapshot: Path) -> list[Path]:
    """Every file of the host that has the snapshot's content."""
    wanted = snapshot.read_bytes()[:4096]
    return [path for path in host.root.rglob("*") if path.is_file() and path.read_bytes()[:4096] == wanted]


def test_an_encrypted_backup_is_the_snapshot_and_nothing_else_is(
    host: FakeHost, snapshot: Path, key: tuple[Path, str], tmp_path: Path
) -> None:
    host.program("age", AGE.format(python=sys.executable))
    assert run(host, script(host, snapshot, encrypt_to=(key[1],))) == 0
    (path,) = encrypted(host)
    assert path.stat().st_mode & 0o777 == 0o600
    assert clear_texts(host, snapshot) == []
    decrypt(path, tmp_path / "decrypted", key[0], path.name)
    assert (tmp_path / "decrypted").read_bytes() == snapshot.read_bytes()
    assert told(host, ".good").split()[1::2] == [str(path.stat().st_size), path.name.removesuffix(".db.age")]


def test_its_facts_can_be_read_without_a_key(host: FakeHost, snapshot: Path, key: tuple[Path, str]) -> None:
    host.program("age", AGE.format(python=sys.executable))
    assert run(host, script(host, snapshot, encrypt_to=(key[1],))) == 0
    (path,) = encrypted(host)
    path.with_suffix("").touch()  # what `beside` looks for
    facts = beside(host)
    path.with_suffix("").unlink()
    assert facts.packed is not None
    assert (facts.snapshot.size_bytes, facts.packed.size_bytes) == (snapshot.stat().st_size, path.stat().st_size)
    (listed,) = asyncio.run(BackupDirectory(path.parent).list_backups("prod-1"))
    assert (listed.good, listed.file) == (True, path.name)


@pytest.mark.parametrize("age", ["printf 'age: error: no such key\\nage: report it\\n' >&2; exit 1", "kill -9 $PPID"])
def test_nothing_stays_of_one_that_cannot_be_encrypted(
    host: FakeHost, snapshot: Path, key: tuple[Path, str], age: str
) -> None:
    """If the script itself is killed, systemd removes what it has left: by the unit, and after a power cut at boot."""
    host.program("age", age)
    path = script(host, snapshot, encrypt_to=(key[1],))
    assert run(host, path) != 0
    if "kill" in age:
        assert len(clear_texts(host, snapshot)) == 1
        work = host.state / "backup-prod-1.work"
        assert work.stat().st_mode & 0o777 == 0o700
        assert f"rm -rf {work}" in (host.root / "backup.service").read_text()
        assert f"R! {work}\n" in (host.root / "backup.conf").read_text()
    else:
        assert told(host, ".last").split(" ", 1)[1] == "failed age: error: no such key\n"
        assert clear_texts(host, snapshot) == []
    assert not (backups(host) or encrypted(host))


def test_retention_counts_both_kinds(host: FakeHost, snapshot: Path, key: tuple[Path, str]) -> None:
    folder = host.root / "backups"
    folder.mkdir()
    old = ("20200101t000000z.db", "20200101t000000z.json", "20210101t000000z.db.age", "20210101t000000z.json")
    for name in old:
        (folder / f"prod-1-{name}").write_text("x")
    (folder / "prod-1-20200102t000000z.db.txt").write_text("mine")
    host.program("age", AGE.format(python=sys.executable))
    assert run(host, script(host, snapshot, keep=2, encrypt_to=(key[1],))) == 0
    assert encrypted(host)[0].name == "prod-1-20210101t000000z.db.age"
    assert [path.name for path in sorted(folder.glob("*2020*"))] == ["prod-1-20200102t000000z.db.txt"]


@pytest.mark.parametrize(
    ("age", "words"),
    [("", "the program age is not installed"), ("echo 'age: error: malformed key' >&2; exit 1", "malformed key")],
)
def test_a_host_that_cannot_encrypt_is_told_before_anything_is_written(host: FakeHost, age: str, words: str) -> None:
    if age:
        host.program("age", age)
    host.environment["PATH"] = f"{host.programs}:/usr/bin:/bin" if age else str(tools_without_age(host))
    ready = host.look("backup/is_ready.sh", folder=host.root / "backups", recipients=("-r", "age1x"))
    assert (ready.returncode, words in ready.stdout) == (1, True), ready
    assert host.look("backup/is_ready.sh", folder=host.root / "backups", recipients=()).returncode == 0


def tools_without_age(host: FakeHost) -> Path:
    """A folder with links to this machine's programs, without `age`."""
    folder = host.root / "tools"
    folder.mkdir()
    for place in ("/usr/bin", "/bin"):
        for program in Path(place).iterdir():
            if not program.name.startswith("age") and not (folder / program.name).is_symlink():
                (folder / program.name).symlink_to(program)
    return folder


def test_a_folder_that_others_can_change_takes_no_backups(host: FakeHost, snapshot: Path) -> None:
    """There a link could make root write into any file."""
    folder, victim = host.root / "backups", host.root / "victim"
    victim.write_text("precious")
    for mode in (0o777, 0o1777):
        folder.mkdir()
        folder.chmod(mode)
        for name in (".last.part", ".good.part", ".facts", ".lock"):
            (folder / name).symlink_to(victim)
        assert host.look("backup/is_ready.sh", folder=folder, recipients=()).returncode == 1
        assert run(host, script(host, snapshot)) == 1
        assert victim.read_text() == "precious"
        folder.rename(host.root / f"backups-{mode}")


@pytest.mark.parametrize(("state", "code"), [("loaded", 0), ("not-found", 1), ("masked", 1)])
def test_the_unit_for_failures_must_load(host: FakeHost, state: str, code: int) -> None:
    host.program("systemctl", f"echo LoadState={state}")
    ready = host.look("backup/is_ready.sh", folder=host.root / "backups", on_failure="alert.service", recipients=())
    assert (ready.returncode, f"alert.service, the unit of --on-failure: {state}" in ready.stdout) == (code, bool(code))
