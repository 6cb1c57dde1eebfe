"""Every command that reads a snapshot accepts every form of location, and gets the same bytes."""

import gzip
import hashlib
import json
import sys
from pathlib import Path

import pytest

from harness.sshd import login_name
from harness.wal import ApiServer, base_buckets, committed, deleted_shop, numbered, snapshot_bytes, wal_files
from orchestrator.adapters.replay.files import write_snapshot
from orchestrator.adapters.stores.age import encrypt_bytes, read_recipients
from orchestrator.app.sources import fetch
from orchestrator.cli.main import main
from orchestrator.errors import RefusedError
from tests.support.age_keys import make_age_key

DATABASE = snapshot_bytes(base_buckets(deleted_shop().values))
SNAPSHOT = DATABASE + hashlib.sha256(DATABASE).digest()
BACKUP = "prod-1-20260102t030405z"
COMMANDS = (
    "snapshot verify {}",
    "snapshot inspect {}",
    "snapshot ls {}",
    "snapshot get {} -n shop",
    "snapshot diff {} a.db",
    "snapshot replay {} --at end --to new.db",
    "rehearse {}",
    "check {}",
    "plan {}",
    "restore --snapshot {}",
    "resume --snapshot {}",
    "recover --snapshot {} -n shop",
    "recover --snapshot {} -n shop --kubeconfig none",
)
BACKUP_DIRECTORIES = ("backups/", "kubespray", "kubespray/")
LOCAL_FORMS = ("a.db", "a.db.gz", "a.db.gz.age", "data", "data/", *BACKUP_DIRECTORIES)
HOST_FORMS = ("master-1:{}/a.db.gz", "master-1:{}/kubespray/", "latest")


@pytest.fixture(autouse=True)
def _files(tmp_path, monkeypatch, sshd):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    _, recipient = make_age_key(tmp_path / "key")
    file = {"size_bytes": len(SNAPSHOT), "sha256": hashlib.sha256(SNAPSHOT).hexdigest()}
    metadata = json.loads((Path(__file__).parents[2] / "releases/0.2.0/scheduled-backup.json").read_text())
    metadata |= {"cluster": "prod-1", "taken_at_utc": "2026-01-02T03:04:05Z", "snapshot": file}
    master = {"address": "127.0.0.1", "port": sshd.port, "user": login_name(), "key": str(sshd.key), "config": "none"}
    master |= {"known_hosts": [str(sshd.known_hosts)], "paths": {"state": str(tmp_path)}}
    inventory = {"format": 1, "cluster": "prod-1", "distribution": "kublr", "masters": {"hosts": {"master-1": master}}}
    for name, content in {
        "a.db": SNAPSHOT,
        "a.db.gz": gzip.compress(SNAPSHOT),
        f"backups/{BACKUP}.db": SNAPSHOT,
        f"backups/{BACKUP}.json": json.dumps(metadata).encode(),
        "backup-prod-1.sh": f"state='{tmp_path}' folder='{tmp_path}/backups'".encode(),
        "data/member/snap/db": SNAPSHOT,
        "data/restore.db": b"a leftover of Kublr's agent",
        "kubespray/snapshot.db": SNAPSHOT,
        "prod-1.yml": json.dumps(inventory).encode(),
    }.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_bytes(content)
    encrypt_bytes(gzip.compress(SNAPSHOT), Path("a.db.gz.age"), read_recipients([recipient]))
    Path("kubespray/member/snap").mkdir(parents=True)
    write_snapshot(Path("kubespray/member/snap/db"), {b"meta": ()}, 4096, 3)


def run(line, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["orchestrator", *line.split()])
    with pytest.raises(SystemExit) as stop:
        main()
    return stop.value.code


@pytest.mark.parametrize("form", [*LOCAL_FORMS, *HOST_FORMS])
def test_every_command_gets_the_snapshot(form, tmp_path, monkeypatch, capsys):
    def stop_before_the_command_reads(snapshot):
        raise RefusedError(f"got it: {snapshot.path.read_bytes() == SNAPSHOT}")

    monkeypatch.setattr(fetch, "errors_with_original_name", stop_before_the_command_reads)
    for command in COMMANDS:
        run(f"{command.format(form.format(tmp_path))} -i prod-1.yml --identity key", monkeypatch)
        printed = capsys.readouterr().err
        assert "error: got it: True" in printed, command
        # Among several backups, a replay skips those whose data the masters have rolled back.
        chooses_base = "--at" in command and form in BACKUP_DIRECTORIES
        assert ("connecting" in printed) == (form in HOST_FORMS or chooses_base), command


@pytest.mark.parametrize("form", LOCAL_FORMS)
def test_local_snapshot_needs_no_inventory(form, monkeypatch, capsys):
    assert run(f"snapshot ls {form} --identity key", monkeypatch) == 0
    assert "shop" in capsys.readouterr().out


@pytest.mark.parametrize("form", ["a.db.gz", "a.db.gz.age"])
def test_every_command_refuses_a_truncated_file(form, monkeypatch):
    Path(form).write_bytes(Path(form).read_bytes()[:-30])
    for command in COMMANDS:
        assert run(f"{command.format(form)} -i prod-1.yml --identity key", monkeypatch) == 3, command


@pytest.mark.parametrize("command", ["verify", "inspect"])
def test_copied_database_passes_with_advice_unless_it_is_damaged(command, monkeypatch, capsys):
    Path("db").write_bytes(DATABASE)
    assert run(f"snapshot {command} db", monkeypatch) == 0
    assert "--override unhashed" in " ".join(capsys.readouterr().out.split())
    Path("db").write_bytes(DATABASE[:8192].ljust(len(DATABASE), b"x"))
    assert run(f"snapshot {command} db", monkeypatch) == 3
    assert "unhashed" not in capsys.readouterr().out


def test_changes_reads_a_scheduled_backup_without_being_asked(monkeypatch, capsys):
    server = ApiServer(deleted_shop().values)
    server.save("configmaps/shop/old", b"edited")
    for seconds in (0, 2, 4):
        server.renew(seconds)
    Path("wal").mkdir()
    for name, content in wal_files(committed(numbered(server.requests, 1))).items():
        Path("wal", name).write_bytes(content)
    assert run("changes --wal wal -i prod-1.yml --json", monkeypatch) == 0
    (action,) = json.loads(capsys.readouterr().out)["actions"]
    assert action["changes"][0]["fields"] == [{"path": "data.content", "old": None, "new": "edited"}]
