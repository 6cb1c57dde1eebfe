"""templates/relay.sh on one host, in every shell: receiving data on stdin and editing authorized_keys."""

import gzip
import hashlib
import os
import pwd
import shlex
import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.scripts import FUNCTION_TEMPLATES
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

CONTENT = b"".join(b"line %d of a file\n" % number for number in range(50_000))
LINE = "ssh-ed25519 AAAA"
TEXTS = read_templates()
LOGIN = pwd.getpwuid(os.getuid()).pw_name
PREPARED = "pipe=$folder/pipe && authorize_key"


def run(host: FakeHost, function: str, stdin: bytes = b"", **values: object) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(argv(host, function, **values), input=stdin, capture_output=True, timeout=30, check=False)


def argv(host: FakeHost, function: str, **values: object) -> list[str]:
    defaults: dict[str, object] = {
        "state": host.state,
        "run": host.run,
        "attempt": host.attempt,
        "path": host.folder / "snapshot.db",
        "part": host.folder / "snapshot.db.part.1",
        "offset": 0,
        "packing": "gzip",
        "folder": host.folder / "relay.1-a1b2-0",
        "size": len(CONTENT),
        "user": LOGIN,
        "keys_file": host.root / "home/.ssh/authorized_keys",
        "sender_key": "",
        "address": "",
    }
    lines = [f"{name}={shlex.quote(str(value))}" for name, value in (defaults | values).items()]
    text = "\n".join((*(TEXTS[name] for name in (*FUNCTION_TEMPLATES, "relay.sh")), *lines, function))
    (host.folder / "attempt").write_text(f"{host.attempt}\n")
    (host.folder / "snapshot.db.part.1").touch()
    return [*host.shell, "-c", text]


def run_files(host: FakeHost) -> set[str]:
    return {path.name for path in host.folder.iterdir()}


def test_received_data_is_decompressed_and_hashed(host: FakeHost) -> None:
    result = run(host, "receive_file", gzip.compress(CONTENT))
    assert result.returncode == 0, result.stderr
    lines = result.stdout.decode().split("\n")
    assert lines[0] == "ready"
    sum_index = lines.index(f"sum {hashlib.sha256(CONTENT).hexdigest()}")  # one more progress line may follow
    assert lines[sum_index - 1] == f"at {len(CONTENT)}"
    assert (host.folder / "snapshot.db.part.1").read_bytes() == CONTENT
    assert run_files(host) == {"attempt", "snapshot.db.part.1", "snapshot.db.receiver"}


@pytest.mark.parametrize("packing", ["gzip", "none"])
def test_endless_sender_cannot_fill_disk(host: FakeHost, packing: str) -> None:
    """64 MiB of zeros compress to 64 KiB, so the decompressed size must be limited as well."""
    stream = b"\0" * (64 << 20)
    result = run(host, "receive_file", gzip.compress(stream, 1) if packing == "gzip" else stream, packing=packing)
    assert b"sum " + hashlib.sha256(CONTENT).hexdigest().encode() not in result.stdout
    arrived = (host.folder / "snapshot.db.part.1").stat().st_size
    assert arrived <= len(CONTENT) * 65 // 64 + (2 << 20)
    assert not {name for name in run_files(host) if name.startswith("relay.")}


def test_endless_receiver_output_cannot_fill_memory(host: FakeHost) -> None:
    host.program("ssh", 'case $* in *-G*) exit ;; esac; head -c 5000000 /dev/zero | tr "\\0" x >&2; exit 255')
    values = {"PATH": f"{host.programs}:{os.environ['PATH']}", "port": 22, "login": "ops"}
    result = run(host, "forward true", b"", record_and_exec='shift; exec "$@"', **values)
    assert result.stdout.startswith(b"forwarded 255 xxx") and len(result.stdout) < 5000


@pytest.mark.parametrize(("version", "is_closed"), [("7.4p1", True), ("7.9p1", False), ("10.0p2", False)])
def test_sshd_without_key_expiry_is_not_a_receiver(host: FakeHost, version: str, is_closed: bool) -> None:
    settings = "pubkeyauthentication yes\\nauthorizedkeysfile .ssh/authorized_keys\\nforcecommand none\\n"
    host.program("sshd", f'if [ "$1" = -T ]; then printf "{settings}"; else echo "OpenSSH_{version}, OpenSSL" >&2; fi')
    assert ("closed its sshd" in host.look("observe/transfer.sh", peers=()).stdout) is is_closed


def test_sshd_settings_in_mixed_case_are_read(host: FakeHost) -> None:
    settings = "PubkeyAuthentication yes\\nAuthorizedKeysFile /Keys/%u .ssh/other\\nForceCommand none\\n"
    host.program("sshd", f'if [ "$1" = -T ]; then printf %b "{settings}"; else echo OpenSSH_10.4p1 >&2; fi')
    assert f"keys {LOGIN} /Keys/{LOGIN}\n" in host.look("observe/transfer.sh", peers=()).stdout


def test_transfer_resumes_at_offset(host: FakeHost) -> None:
    (host.folder / "snapshot.db.part.1").write_bytes(CONTENT[:1000] + b"half a frame that is cut off")
    result = run(host, "receive_file", gzip.compress(CONTENT[1000:2000]) + gzip.compress(CONTENT[2000:]), offset=1000)
    assert f"sum {hashlib.sha256(CONTENT).hexdigest()}" in result.stdout.decode()
    assert (host.folder / "snapshot.db.part.1").read_bytes() == CONTENT


@pytest.mark.parametrize("stream", [gzip.compress(CONTENT)[:-30_000], b"no such stream", gzip.compress(CONTENT)[20:]])
def test_corrupt_stream_reports_no_checksum(host: FakeHost, stream: bytes) -> None:
    result = run(host, "receive_file", stream)
    assert f"sum {hashlib.sha256(CONTENT).hexdigest()}" not in result.stdout.decode()
    assert CONTENT.startswith((host.folder / "snapshot.db.part.1").read_bytes())
    assert not {name for name in run_files(host) if name.startswith("relay.")}


def test_partial_file_is_adopted_unless_fenced(host: FakeHost) -> None:
    run(host, "receive_file", gzip.compress(CONTENT))
    arguments = shlex.join(
        map(str, (host.state, host.run, "2-other", host.folder / "snapshot.db", "-", host.folder / "x"))
    )
    assert run(host, f"complete_file {arguments}").stdout.decode() == f"fenced {host.attempt}\n"
    part = host.folder / "snapshot.db.part.1"
    arguments = shlex.join(map(str, (host.state, host.run, host.attempt, host.folder / "snapshot.db", "-", part)))
    assert run(host, f"complete_file {arguments}").stdout.decode() == "whole\n"
    assert (host.folder / "snapshot.db").read_bytes() == CONTENT


# --- authorized_keys ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("before", [None, b"", b"ssh-rsa BBBB me\n", b"# no end", b"one\ntwo", b"grep [.*] this\n\n\n"])
def test_key_is_added_and_removed_without_other_changes(host: FakeHost, before: bytes | None) -> None:
    keys = host.root / "home/.ssh/authorized_keys"
    (host.root / "home").mkdir()
    if before is not None:
        keys.parent.mkdir(mode=0o700)
        keys.write_bytes(before)
        keys.chmod(0o640)
    result = run(host, PREPARED, sender_key=LINE)
    assert result.returncode == 0, result.stderr
    *others, added = keys.read_text().splitlines()
    assert [line.encode() for line in others] == (before or b"").splitlines()
    assert added.startswith('restrict,expiry-time="2') and f"{LINE} orchestrator-{host.run}" in added
    assert (host.folder / "relay.keys").read_text() == f"{LOGIN} {keys}\n"
    assert run(host, 'clean_up_relay "$state" "$run"').returncode == 0
    if before is None:
        assert not keys.parent.exists()
    else:
        assert keys.read_bytes() == before
        assert keys.stat().st_mode & 0o777 == 0o640
    assert run_files(host) == {"attempt", "snapshot.db.part.1"}


def test_copy_left_by_power_cut_is_deleted(host: FakeHost) -> None:
    keys = host.root / "home/.ssh/authorized_keys"
    keys.parent.mkdir(parents=True)
    for name in ("", f".kr-{host.run}", f".kr-{host.run}.1-a1b2-0", ".kr-other"):
        Path(f"{keys}{name}").write_text("ssh-rsa BBBB me\n")
    (host.folder / "relay.keys").write_text(f"{LOGIN} {keys}\n")
    assert run(host, 'clean_up_relay "$state" "$run"').returncode == 0
    assert {path.name for path in keys.parent.iterdir()} == {"authorized_keys", "authorized_keys.kr-other"}


@WITHOUT_APPLETS
@pytest.mark.parametrize("program", ["cp", "grep", "sync", "cat"])
def test_full_disk_loses_no_key(host: FakeHost, program: str) -> None:
    """The stub writes part of its output and fails, as on a full disk."""
    keys = host.root / "home/.ssh/authorized_keys"
    keys.parent.mkdir(parents=True)
    before = "".join(f"ssh-rsa KEY{number} ana\n" for number in range(60)) + "ssh-rsa LAST without a newline"
    keys.write_text(before)
    run(host, PREPARED, sender_key=LINE)
    with_ours = keys.read_text()
    assert LINE in with_ours
    real = shutil.which(program)
    partial_write = f'case "$*" in *authorized_keys*) {real} "$@" | head -c 700; exit 2 ;; esac; exec {real} "$@"'
    host.program(program, partial_write)
    path = f"PATH={host.programs}:$PATH; "
    run(host, path + 'clean_up_relay "$state" "$run"')
    assert keys.read_text() in (with_ours, before)
    run(host, path + f'rm -rf "$folder"; {PREPARED}', sender_key=LINE)
    assert keys.read_text().startswith(before)
    (host.programs / program).unlink()
    assert run(host, 'clean_up_relay "$state" "$run"').returncode == 0
    assert keys.read_text() == before


def test_older_try_does_not_delete_pipe_of_newer_try(host: FakeHost) -> None:
    """With a shared directory, the older try could remove it between the newer try's mkdir and mkfifo."""
    directories = [host.folder / f"relay.1-a1b2-{number}" for number in range(2)]
    older, newer = (
        run(host, 'start_transfer; echo "${pipe%/*}"', folder=directory).stdout for directory in directories
    )
    assert older and newer and older != newer


def test_root_follows_no_symlink_in_user_directory(host: FakeHost) -> None:
    """The login user has put a symlink to root's file at the path of the temporary copy."""
    user = "nobody" if os.getuid() == 0 else LOGIN
    victim = host.root / "sudoers"
    victim.write_text("root ALL\n")
    victim.chmod(0o400)
    with TemporaryDirectory(dir="/tmp") as home:
        keys = Path(home) / "authorized_keys"
        keys.write_text("ssh-rsa BBBB me\n")
        for path in (home, keys):
            shutil.chown(path, user)
        Path(f"{keys}.kr-{host.run}").symlink_to(victim)
        run(host, PREPARED, sender_key=LINE, user=user, keys_file=keys)
        run(host, 'clean_up_relay "$state" "$run"')
    assert victim.read_text() == "root ALL\n"
    assert victim.owner() == LOGIN


def test_symlink_is_preserved(host: FakeHost) -> None:
    keys, real = host.root / "home/.ssh/authorized_keys", host.root / "elsewhere"
    keys.parent.mkdir(parents=True)
    real.write_text("ssh-rsa BBBB me\n")
    keys.symlink_to(real)
    run(host, PREPARED, sender_key=LINE)
    assert keys.is_symlink() and LINE in real.read_text()
    run(host, 'clean_up_relay "$state" "$run"')
    assert keys.is_symlink() and real.read_text() == "ssh-rsa BBBB me\n"


def test_private_key_never_leaves_host(host: FakeHost) -> None:
    result = run(host, "create_key", known_host="next-host ssh-ed25519 CCCC")
    key = host.folder / "relay.1-a1b2-0/key"
    assert result.stdout.decode().split()[:2] == ["key", "ssh-ed25519"]
    assert key.stat().st_mode & 0o777 == 0o600
    assert key.read_bytes() not in result.stdout + result.stderr
    assert Path(f"{key}.pub").read_text().split()[1] == result.stdout.decode().split()[2]


def test_second_signal_does_not_interrupt_cleanup(host: FakeHost) -> None:
    result = run(host, "start_transfer; stop_receiver() { kill -TERM $$; kill -PIPE $$; sleep 0.1; }; kill -TERM $$")
    assert result.returncode == 1
    assert run_files(host) == {"attempt", "snapshot.db.part.1"}


def test_key_of_active_chain_is_deleted_when_its_shell_exits(host: FakeHost) -> None:
    run(host, "create_key", known_host="next-host ssh-ed25519 CCCC")
    assert run(host, "start_transfer; forget_key; ls $folder").stdout.decode().split() == [
        "key",
        "key.pub",
        "known_hosts",
        "packed",
    ]
    run(host, "create_key", known_host="next-host ssh-ed25519 CCCC")
    run(host, "forget_key")
    assert run_files(host) == {"attempt", "snapshot.db.part.1"}


def test_receiver_with_closed_stdout_stops_all_its_processes(host: FakeHost) -> None:
    words = argv(host, "receive_file")
    for _ in range(5):
        (idle_input, idle_writer), (closed_reader, broken_output) = os.pipe(), os.pipe()
        os.close(closed_reader)
        with subprocess.Popen(words, stdin=idle_input, stdout=broken_output, stderr=subprocess.PIPE) as process:
            for end in (idle_input, broken_output):
                os.close(end)
            process.communicate(timeout=30)  # waits for every process that still has the standard error
        os.close(idle_writer)
        assert run_files(host) - {"snapshot.db.receiver"} == {"attempt", "snapshot.db.part.1"}


def test_late_receiver_does_not_recreate_partial_file(host: FakeHost) -> None:
    result = run(host, "receive_file", gzip.compress(CONTENT), part=host.folder / "snapshot.db.part.0")
    assert result.returncode == 1
    assert run_files(host) == {"attempt", "snapshot.db.part.1"}
