"""Edits of the hosts file change the run's own lines and nothing else."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.integration.templates.host import OTHER_RUN, RUN, WITHOUT_APPLETS, FakeHost

pytestmark = pytest.mark.every_shell

BLOCK = "10.20.0.11\tetcd0.kublr.local\n10.20.0.12\tetcd1.kublr.local"
OURS = f"# orchestrator {RUN} begin\n{BLOCK}\n# orchestrator {RUN} end\n"
THEIRS = f"# orchestrator {OTHER_RUN} begin\n10.9.9.9\tother\n# orchestrator {OTHER_RUN} end\n"


@pytest.fixture
def hosts(host: FakeHost) -> Path:
    return host.root / "hosts"


def add_block(host: FakeHost) -> None:
    result = host.act("resolve/hosts.sh", hosts=host.root / "hosts", lines=BLOCK)
    assert result.returncode == 0, result.stderr


def remove_block(host: FakeHost) -> None:
    result = host.act("release/hosts.sh", hosts=host.root / "hosts")
    assert result.returncode == 0, result.stderr


CONTENTS = {
    "ordinary": b"127.0.0.1\tlocalhost\n::1 localhost\n",
    "no final newline": b"127.0.0.1\tlocalhost\n10.0.0.1 a",
    "empty": b"",
    "blank lines": b"\n\n  127.0.0.1 localhost  \n\n\n",
    "carriage returns": b"127.0.0.1 localhost\r\n10.0.0.1 a\r\n",
    "shell metacharacters": b"127.0.0.1 localhost # $HOME `id` \\n \\\\ %s -n 'x'\n-e a\n",
    "invalid UTF-8": b"127.0.0.1 localhost # caf\xe9\n",
    "a block of another run": b"127.0.0.1 localhost\n" + THEIRS.encode(),
}


@pytest.mark.parametrize("before", CONTENTS.values(), ids=CONTENTS.keys())
def test_add_and_remove_preserve_other_bytes(host: FakeHost, hosts: Path, before: bytes) -> None:
    hosts.write_bytes(before)
    hosts.chmod(0o640)
    add_block(host)
    newline = b"" if before.endswith(b"\n") or not before else b"\n"
    assert hosts.read_bytes() == before + newline + OURS.encode()
    add_block(host)  # again, as a later attempt does
    assert hosts.read_bytes() == before + newline + OURS.encode()
    remove_block(host)
    assert hosts.read_bytes() == before
    remove_block(host)
    assert hosts.read_bytes() == before
    assert hosts.stat().st_mode & 0o777 == 0o640
    assert list(host.root.glob("hosts.kr-*")) == []


def test_symlink_is_preserved(host: FakeHost, hosts: Path) -> None:
    hosts.symlink_to("hosts.of-this-image")
    target = host.root / "hosts.of-this-image"
    target.write_text("127.0.0.1 localhost\n")
    add_block(host)
    assert (hosts.is_symlink(), target.read_text()) == (True, "127.0.0.1 localhost\n" + OURS)
    remove_block(host)
    assert (hosts.is_symlink(), target.read_text()) == (True, "127.0.0.1 localhost\n")


def test_concurrent_edits_are_preserved(host: FakeHost, hosts: Path) -> None:
    hosts.write_text("127.0.0.1 localhost\n")
    add_block(host)
    hosts.write_text("10.0.0.9 first\n" + hosts.read_text() + "10.0.0.10 last\n")
    remove_block(host)
    assert hosts.read_text() == "10.0.0.9 first\n127.0.0.1 localhost\n10.0.0.10 last\n"


def test_missing_end_marker_loses_no_lines(host: FakeHost, hosts: Path) -> None:
    hosts.write_text("127.0.0.1 localhost\n")
    add_block(host)
    hosts.write_text(hosts.read_text().replace(f"# orchestrator {RUN} end\n", "10.0.0.9 theirs\n10.0.0.10 last\n"))
    remove_block(host)
    assert hosts.read_text() == f"127.0.0.1 localhost\n{BLOCK}\n10.0.0.9 theirs\n10.0.0.10 last\n"


def test_new_block_replaces_old_block(host: FakeHost, hosts: Path) -> None:
    hosts.write_text("127.0.0.1 localhost\n")
    add_block(host)
    assert host.act("resolve/hosts.sh", hosts=hosts, lines="10.20.0.99\tetcd9").returncode == 0
    assert hosts.read_text().count("begin") == 1
    assert "10.20.0.99\tetcd9" in hosts.read_text()
    assert "etcd0" not in hosts.read_text()


@WITHOUT_APPLETS
def test_file_is_written_in_place_if_rename_fails(host: FakeHost, hosts: Path) -> None:
    """In a container the hosts file is a mount point, and rename(2) fails with EBUSY."""
    hosts.write_text("127.0.0.1 localhost")
    inode = hosts.stat().st_ino
    host.program("mv", f'[ "$2" != "{hosts}" ] || exit 1\nexec /bin/mv "$@"')
    add_block(host)
    assert hosts.read_text() == "127.0.0.1 localhost\n" + OURS
    remove_block(host)
    assert hosts.read_text() == "127.0.0.1 localhost"
    assert hosts.stat().st_ino == inode
    assert list(host.root.glob("hosts.kr-*")) == []


@WITHOUT_APPLETS
@pytest.mark.parametrize("after", ["put", "remove"])
def test_crash_during_in_place_write_loses_no_lines(host: FakeHost, hosts: Path, after: str) -> None:
    before = "127.0.0.1 localhost\n" + "".join(f"10.0.0.{number} host-{number}\n" for number in range(200))
    hosts.write_text(before)
    host.program("mv", f'[ "$2" != "{hosts}" ] || exit 1\nexec /bin/mv "$@"')
    host.program("cat", 'case $1 in *.whole) head -c 100 "$1"; kill -9 $PPID; exit 1 ;; esac\nexec /bin/cat "$@"')
    host.act("resolve/hosts.sh", hosts=hosts, lines=BLOCK)
    assert hosts.stat().st_size == 100
    assert (host.folder / "hosts.before").read_text() == before
    (host.programs / "cat").unlink()
    {"put": add_block, "remove": remove_block}[after](host)
    assert hosts.read_text() == before + (OURS if after == "put" else "")
    assert not (host.folder / "hosts.whole").exists()


@WITHOUT_APPLETS
@pytest.mark.parametrize("program", ["cat", "cp", "sync"])
def test_full_disk_loses_no_lines(host: FakeHost, hosts: Path, program: str) -> None:
    hosts.write_text("127.0.0.1 localhost\n")
    host.program(program, "exit 1")  # the redirection has already made an empty file
    assert host.act("resolve/hosts.sh", hosts=hosts, lines=BLOCK).returncode == 1
    assert hosts.read_text() == "127.0.0.1 localhost\n"
    assert list(host.root.glob("hosts.kr-*")) == []


def test_block_of_undone_run_is_removed(host: FakeHost, hosts: Path) -> None:
    hosts.write_text("127.0.0.1 localhost")
    other = replace(host, run=OTHER_RUN).prepare()
    add_block(other)
    add_block(host)
    assert host.act("release/hosts.sh", hosts=hosts, undone=OTHER_RUN).returncode == 0
    assert hosts.read_text() == "127.0.0.1 localhost\n" + OURS


def test_matching_names_are_resolved(host: FakeHost) -> None:
    assert host.look("resolve/is_resolved.sh").returncode == 0
    assert host.look("resolve/is_resolved.sh", pairs=("10.20.0.11=10.20.0.11",)).returncode == 0


@pytest.mark.parametrize(("pair", "code"), [("etcd0=10.20.0.11", 0), ("etcd0=10.20.0.12", 1), ("etcd1=10.20.0.11", 1)])
def test_name_is_looked_up_with_the_hosts_resolver(host: FakeHost, pair: str, code: int) -> None:
    host.program("getent", '[ "$*" = "ahosts etcd0" ] || exit 2; echo "10.20.0.11      STREAM etcd0"')
    assert host.look("resolve/is_resolved.sh", pairs=(pair,)).returncode == code


def test_name_with_wrong_address_is_reported(host: FakeHost) -> None:
    # 127.0.0.1 is a prefix of 127.0.0.11 but must not match it.
    result = host.look(
        "resolve/is_resolved.sh",
        pairs=(
            "10.20.0.11=10.20.0.11",
            "127.0.0.11=127.0.0.1",
        ),
    )
    assert result.returncode == 1
    assert result.stdout == "127.0.0.11 does not resolve to 127.0.0.1\n"
