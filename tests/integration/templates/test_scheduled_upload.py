"""The uploader as its timer runs it, and a restore from nothing but its copy."""

import shlex
import shutil
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.backups.upload_command import find_ignored_redirect
from orchestrator.core.backups.uploads import UploadStatus, upload_program
from tests.integration.cli.command import run_forked
from tests.integration.templates.archiving_master import Master, name
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import read_status, run, write_backup

STORE = 'store "$NAME" "$FILE"'
COPY = 'mkdir -p "../copy/$(dirname "$1")" && cp "$2" "../copy/$1"'


@pytest.fixture
def master(host: FakeHost) -> Master:
    host.program("store", COPY)
    return Master(host, host.member / "wal").install(upload=STORE)


def upload(master: Master, exit_code: int = 0) -> list[str]:
    """Run the uploader, and return the names that it passed to the command."""
    earlier = len(master.host.calls)
    assert run(master.host, master.host.state / "upload-prod-1.sh") == exit_code
    return [call.split()[1] for call in master.host.calls[earlier:] if call.startswith("store ")]


def status(master: Master) -> UploadStatus:
    files = (master.host.state / "upload-prod-1.sh", master.host.root / "orchestrator-upload-prod-1.timer")
    found = read_schedule("master-1", master.host.look("observe/timer.sh", files=files).stdout).upload
    assert found is not None
    return found


def files_of(backup: Path) -> list[str]:
    return [backup.name, f"{backup.name.partition('.')[0]}.json"]


@pytest.mark.every_shell
def test_each_finished_file_is_uploaded_once_for_each_command(master: Master) -> None:
    assert upload(master) == []
    master.write(0, 1)
    assert master.archive() == 0
    old, new = (master.add_backup(0, age_s) for age_s in (60, 30))
    (series,) = master.series()
    shutil.copytree(series, series.with_name(f"000009{series.name[6:]}"))  # another cluster's
    for path in (series / ".part.x", series / f"{name(0)}.gz copy.wal.gz", Path(f"{new} copy.db")):
        path.write_text("x")
    expected = [*files_of(new), f"wal/{series.name}/{name(0)}.gz", *master.piece_names(), *files_of(old)]
    assert upload(master) == expected
    assert upload(master) == []
    master.install(upload=f"{STORE} 'a quoted word'")
    assert upload(master) == expected


def test_failed_file_blocks_only_its_metadata_and_is_retried(master: Master) -> None:
    old, new = (master.add_backup(None, age_s) for age_s in (60, 30))
    master.host.program("store", f'[ "$1" != {new.name} ] || {{ echo secret; exit 7; }}')
    assert upload(master, 1) == [new.name, *files_of(old)]
    assert status(master).summary == "2 files waiting"
    assert status(master).failure.startswith(f"the upload failed for {new.name}: exit 7; see ")
    master.host.program("store", COPY)
    assert upload(master) == files_of(new)
    assert status(master).summary.startswith("complete")


@pytest.mark.every_shell
@pytest.mark.parametrize("is_upgraded", [False, True])
def test_old_files_that_the_destination_refuses_do_not_block_new_ones(master: Master, is_upgraded: bool) -> None:
    master.host.program("store", f'[ ! -e "../copy/$1" ] && {COPY}')
    master.write(0, 1, 2, 3, 4)
    assert master.archive() == 0
    master.add_backup(0, 60)
    upload(master)
    master.install(upload=f"{STORE} edited")
    upload(master, 1)  # nothing shows yet that the command works
    if is_upgraded:
        for record in (*master.folder.glob(".upload.earlier.*"), *master.folder.glob(".upload.tried.*")):
            record.unlink()
        upload(master, 1)
    master.write(5)
    assert master.archive() == 0
    new = master.add_backup(4)
    assert upload(master)[:3] == [*files_of(new), f"wal/{master.series()[0].name}/{name(4)}.gz"]
    assert (status(master).failure, status(master).older_files) == ("", 6)


@pytest.mark.every_shell
def test_older_files_are_tried_in_two_runs_and_then_daily_but_the_newest_is_never_excused(master: Master) -> None:
    master.write(0)
    assert master.archive() == 0
    old, newest = (master.add_backup(0, age_s) for age_s in (60, 30))
    upload(master)
    master.install(upload=f"{STORE} elsewhere").write(1)
    assert master.archive() == 0
    master.host.program("store", f"case $1 in *.db) exit 1 ;; esac; {COPY}")
    assert upload(master, 1) == [newest.name, f"wal/{master.series()[0].name}/{name(0)}.gz", *master.piece_names()]
    master.host.program("store", f'[ "$1" != {old.name} ] && {COPY}')
    assert [upload(master) for _ in range(3)] == [[*files_of(newest), old.name], [old.name], []]
    assert "2 older files failed" in status(master).summary
    master.host.program("store", COPY)
    next(master.folder.glob(".upload.older.*")).write_text(f"2 2 {int(time.time()) - 86400}\n")
    assert upload(master) == files_of(old)
    assert status(master).summary.startswith("complete")


def test_backlog_gives_way_to_a_new_backup(master: Master) -> None:
    oldest, old, newest, later = (master.add_backup(None, age_s) for age_s in (90, 60, 30, 0))
    hidden = later.rename(master.host.root / later.name)
    master.host.program("store", f'[ "$1" != {old.name} ] || mv {hidden} {later}')
    assert upload(master) == [*files_of(newest), old.name]
    assert upload(master) == [*files_of(later), files_of(old)[1], *files_of(oldest)]


@pytest.mark.parametrize(("store", "exit_code"), [("case $1 in OLD) sleep 8 ;; esac", 0), ("exit 1", 1)])
def test_installation_waits_only_for_the_newest_files(master: Master, store: str, exit_code: int) -> None:
    old, newest = (master.add_backup(None, age_s) for age_s in (60, 30))
    master.host.program("store", store.replace("OLD", old.name))
    master.host.program("systemctl", f"exec sh {master.host.state}/upload-prod-1.sh")
    values = {"unit": "u", "folder": master.folder, "uploader": "prod-1.master-1", "names": files_of(newest)[1:]}
    assert master.host.look("backup/await_upload.sh", **values).returncode == exit_code
    assert old.name not in read_status(master.host, ".upload.done")


@pytest.mark.parametrize(("code", "exit_code"), [(201, 0), (301, 1), (302, 1), (403, 1)])
def test_advised_curl_command_fails_unless_the_server_stores_the_file(
    master: Master, code: int, exit_code: int
) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(code)
            self.end_headers()

    advised = find_ignored_redirect("curl -f -T $FILE https://vault/").split("`")[1]
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        command = advised.replace("https://HOST", f"http://127.0.0.1:{server.server_port}")
        master.install(upload=command.replace("curl", f"{shutil.which('curl')} -H Expect: --noproxy 127.0.0.1"))
        master.add_backup(None)
        upload(master, exit_code)
        server.shutdown()
    assert bool(status(master).failure) == bool(exit_code)


def test_upgrade_does_not_excuse_a_destination_that_is_down(master: Master) -> None:
    master.add_backup(None, 60)
    upload(master)
    newest = master.add_backup(None, 30)
    next(master.folder.glob(".upload.earlier.*")).unlink()
    master.host.program("store", "exit 1")
    upload(master, 1)
    upload(master, 1)
    master.host.program("store", COPY)
    assert upload(master) == files_of(newest)


def test_files_that_keep_failing_do_not_block_newer_ones(master: Master) -> None:
    master.host.program("store", f"case $1 in *0000000[012]-*) exit 1 ;; esac; {COPY}")
    master.write(0, 1, 2, 3, 4)
    assert master.archive() == 0
    upload(master, 1)
    assert upload(master, 1)[0].endswith(f"{name(3)}.gz")


def test_copy_has_a_gap_only_if_a_closed_segment_is_missing(master: Master) -> None:
    copy = master.host.root / "copy"

    def listed_words() -> set[str]:
        return set(run_forked(("backup", "list", copy)).out.split()) & {"none", "unbroken", "gap"}

    master.write(0)
    assert master.archive() == 0
    master.add_backup(0)
    upload(master)
    assert listed_words() == {"unbroken"}
    shutil.rmtree(copy / "wal")
    assert listed_words() == {"none"}
    master.write(1, 2, 3)
    assert master.archive() == 0
    upload(master)
    assert listed_words() == {"unbroken"}
    next(copy.rglob(f"{name(1)}.gz")).unlink()
    assert listed_words() == {"gap"}


@pytest.mark.every_shell
def test_pipeline_fails_if_its_first_command_does(master: Master) -> None:
    backup = master.install(upload=f"encrypt | {STORE}").add_backup(None)
    master.host.program("encrypt", "exit 2")
    assert upload(master, 1) == [backup.name]
    assert "exit 2" in status(master).failure
    master.host.program("encrypt", "true")
    assert upload(master) == files_of(backup)


def test_dead_destination_is_tried_three_times(master: Master) -> None:
    for age_s in range(0, 300, 60):
        master.add_backup(None, age_s)
    master.install(upload=f"{STORE}; false; true")
    assert len(upload(master, 1)) == 3


@pytest.mark.every_shell
def test_hanging_command_is_killed(master: Master) -> None:
    master.install(upload="exec sleep 50").add_backup(None)
    script = master.host.state / "upload-prod-1.sh"
    script.write_text(script.read_text().replace("grace_s=300", "grace_s=1"))
    upload(master, 1)
    assert "timed out after 1 s" in status(master).failure


def test_backup_and_retention_go_on_during_an_upload(master: Master, snapshot: Path) -> None:
    old = master.add_backup(None, 60)
    master.host.program("kublr", f'cp {snapshot} "$4"')
    master.host.program("store", f"sh {master.host.state}/backup-prod-1.sh; rm {old.stem}.*; exit 1")
    assert upload(master) == [old.name]
    assert read_status(master.host, ".last").split()[1] == "good"
    assert status(master).pending_files == 0


def test_removed_schedule_uploads_no_further_file(master: Master) -> None:
    backup = master.add_backup(None)
    master.host.program("store", f"rm {master.host.state}/upload-prod-1.sh")
    assert upload(master) == [backup.name]


def test_encrypting_schedule_uploads_no_plaintext(master: Master) -> None:
    master.write(0, 1)
    assert master.archive() == 0
    master.add_backup(0, 60)
    encrypted = write_backup(master.folder, time.time(), ending=".age")
    assert upload(master.install("age1example", upload=STORE)) == files_of(encrypted)


@pytest.mark.parametrize(("command", "words"), [('cp "$FILE', "cannot parse"), ("absent $FILE", "not installed")])
def test_command_that_cannot_run_is_refused_in_advance(host: FakeHost, command: str, words: str) -> None:
    values = {"upload": command, "program": upload_program(command), "recipients": ()}
    ready = host.look("backup/is_ready.sh", folder=host.root / "backups", **values)
    assert ready.returncode == 1
    assert words in ready.stdout


def test_real_etcd_is_restored_from_the_copy_with_a_write_that_only_its_wal_has(master: Master) -> None:
    host = master.host
    (member,) = snapshots.members("etcd0")
    etcdctl = shlex.join((str(snapshots.ETCDCTL), f"--endpoints={member.client_url}"))
    host.program("kublr", f'{etcdctl} snapshot save "$4"')
    with snapshots.running(member, host.member.parent):
        snapshots.put(member, "/registry/precious", b"before the backup")
        snapshots.wait_for_cluster_version(member)
        assert run(host, host.state / "backup-prod-1.sh") == 0
        snapshots.put(member, "/registry/precious", b"after the backup")
        for _ in range(66):  # This closes a segment of 64 MB, without growing the database.
            snapshots.delete(member, "x" * 1_000_000)
        assert master.archive() == 0
        upload(master)
    shutil.rmtree(master.folder)
    shutil.rmtree(host.member)

    copy = f"{host.root}/copy/"
    end = host.root / "end.db"
    replayed = run_forked(["snapshot", "replay", copy, "--wal", copy, "--at", "end", "--to", str(end)], PATH="")
    assert replayed.code == 0, replayed.err
    snapshots.restore(end, member, host.root / "restored", "new")
    with snapshots.running(member, host.root / "restored"):
        (entry,) = snapshots.call(member, "kv/range", {"key": snapshots.base64_of(b"/registry/precious")})["kvs"]
    assert entry["value"] == snapshots.base64_of(b"after the backup")
