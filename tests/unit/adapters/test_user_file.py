"""Every file of the operator is read with a limit, and in the encodings that editors and shells produce."""

import gzip
import os
from pathlib import Path

import asyncssh
import pytest

from orchestrator.adapters.config.text_file import read_inventory_text, read_lines
from orchestrator.adapters.ssh.identities import read_key_file
from orchestrator.adapters.stores.age import read_public_keys
from orchestrator.adapters.user_file import read_file, read_first_line, refuse_oversized
from orchestrator.app.restore.checks import describe_tool
from orchestrator.app.restore.saved_plan import read_plan
from orchestrator.app.session.encryption_keys import read_local_keys
from orchestrator.errors import UsageError
from tests.unit.source import modules_with

OTHER_READERS = {
    # They stream snapshots, WAL segments and binaries, or read a fixed number of bytes.
    *("adapters/push_source.py", "adapters/replay/segments.py", "adapters/stores/age.py", "adapters/stores/codec.py"),
    *("adapters/stores/directory.py", "adapters/stores/file_type.py", "adapters/stores/objects.py"),
    *("adapters/stores/sftp.py", "adapters/stores/snapshot_file.py", "adapters/stores/wal_archive.py"),
    *("app/replay/real_etcd.py", "app/restore/checks.py", "app/snapshots.py", "app/sources/fetch.py"),
    "adapters/stores/pki_copy.py",
    # They read the program's own files.
    *("adapters/build.py", "adapters/objects/kubectl.py", "adapters/objects/kubernetes_schema.py"),
    *("adapters/rehearsal/etcd.py", "adapters/runs/journal.py", "adapters/runs/local_command.py"),
    *("adapters/templates.py", "app/runs/notify.py", "app/runs/run_journal.py", "adapters/runs/hook_process.py"),
}


def test_no_other_module_reads_a_file():
    readers = modules_with(
        r"""\.(?:read_(?:bytes|text|\w+_key|certificate|known_hosts)\(|open\((?:"rb?"|encoding|\)\sas))"""
    )
    assert set(readers) - OTHER_READERS == {"adapters/user_file.py"}


@pytest.mark.parametrize(
    "read",
    [
        *(read_inventory_text, read_lines, read_plan, describe_tool, refuse_oversized),
        lambda path: read_local_keys(str(path)),
        lambda path: read_public_keys([str(path)]),
    ],
)
def test_endless_file_is_refused(read):
    with pytest.raises((UsageError, OSError), match=r"exceeds the limit|larger than|not a regular file"):
        read(Path("/dev/zero"))


def test_pipe_is_read_once():
    reader, writer = os.pipe()
    os.write(writer, b"content")
    os.close(writer)
    with os.fdopen(reader):
        refuse_oversized(Path(f"/dev/fd/{reader}"))
        assert read_file(Path(f"/dev/fd/{reader}"), 7) == b"content"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_plan_and_ssh_key_survive_powershell(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "file"
    plan = gzip.decompress((Path(__file__).parents[2] / "releases/0.6.0/plan.json.gz").read_bytes())
    file.write_text(f"{plan.decode()}\n", encoding, newline="\r\n")
    assert read_plan(file).text == plan.strip()

    key = asyncssh.generate_private_key("ssh-ed25519")
    file.write_text(key.export_private_key().decode(), encoding, newline="\r\n")
    assert asyncssh.import_private_key(read_key_file(file)) == key


def test_code_page_is_not_guessed(tmp_path: Path) -> None:
    file = tmp_path / "file"
    key = asyncssh.generate_private_key("ssh-ed25519")
    file.write_text(f"Zürich\n{key.export_private_key().decode()}", "latin-1")
    assert asyncssh.import_private_key(read_key_file(file)) == key
    with pytest.raises(UsageError, match="not text in UTF-8 or UTF-16"):
        read_plan(file)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_first_line_is_read_from_a_pipe_that_stays_open(encoding: str) -> None:
    reader, writer = os.pipe()
    try:
        os.write(writer, "secret\r\n".encode(encoding))
        assert read_first_line(Path(f"/dev/fd/{reader}"), 100) == "secret"
    finally:
        os.close(reader)
        os.close(writer)
