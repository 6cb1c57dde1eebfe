"""`changes`, `snapshot replay` and `--at`, as an operator uses them on files."""

import gzip
import hashlib
import json
import re
import shlex
import stat
import subprocess
from pathlib import Path

import jsonschema
import pytest

from harness.wal import (
    BASE_INDEX,
    ApiServer,
    base_buckets,
    committed,
    deleted_shop,
    kubernetes_write,
    numbered,
    put,
    snapshot_bytes,
    wal_files,
)
from orchestrator.adapters.replay import segments
from orchestrator.adapters.stores.age import encrypt_bytes, read_recipients
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.etcd.wal import WalError
from tests.integration.cli.replay_files import printed_command, run, write_files
from tests.support.age_keys import make_age_key

ENTRIES = numbered([b""] * BASE_INDEX + deleted_shop().requests, 1)
FILES = wal_files(committed(ENTRIES[:14]), committed(ENTRIES[14:]))
REFUSED, USAGE = 3, 64
REPLAY = "snapshot replay base.db --to out.db"


@pytest.fixture(autouse=True)
def _files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    database = snapshot_bytes(base_buckets(deleted_shop().values))
    Path("base.db").write_bytes(database + hashlib.sha256(database).digest())
    write_files("etcd data/member/wal", {name: content + bytes(4096) for name, content in FILES.items()})
    write_files("wal", FILES)


def document(line):
    printed = json.loads(run(f"{line} --json").out)
    jsonschema.validate(printed, json.loads(run(f"schema {printed['kind']}").out))
    return printed


def test_changes_shows_an_action_with_its_undo():
    out = run("changes --wal 'etcd data'").out
    assert "14:02:00Z to 2030-01-31T14:03:00Z  revision 11,\n      author unknown (deletion)" in out
    assert "  - namespace shop, with 2 objects\n" in out
    assert printed_command("to undo", out.partition("revision 11,")[2]) == "recover --wal 'etcd data' --undo 11-11"


@pytest.mark.parametrize(
    ("kinds", "count"), [("cm,deploy", 4), ("configmaps.v1.", 4), ("all", 0), ("deploy.v1.apps", 0)]
)
def test_changes_reads_kinds_as_kubectl_does(kinds, count):
    assert len(document(f"changes {kinds} --wal wal")["changes"]) == count


def test_changes_refuses_an_unknown_kind():
    assert 'did you mean "configmaps"?' in run("changes confgmaps --wal wal", USAGE).err


def test_changes_refuses_since_if_the_times_are_unknown():
    server = ApiServer()
    server.save("configmaps/shop/prices")
    write_files("timeless", wal_files(committed(numbered(server.requests, 1))))
    assert "times are unknown" in run("changes --wal timeless --since 1h", REFUSED).err


def test_changes_lists_a_namespaces_deletion_with_a_point_that_undoes_it():
    out = run("changes --wal 'etcd data' --all").out
    assert re.search(r"11 +2030-01-31T14:02:00Z +deleted +namespaces shop, with 2 objects", out)
    assert "2030-01-31T14:00:00Z to 2030-01-31T14:03:02Z; revision 5 to 16" in out
    assert "kube-scheduler" not in out
    undo = document("changes --wal 'etcd data'")["changes"][-1]["undo"].removeprefix("orchestrator ")
    assert undo == "recover --wal 'etcd data' -n shop --at before:namespace/shop"
    listing = run(undo.replace("recover", "snapshot ls base.db configmaps"))
    assert "old" in listing.out
    assert "prices" in listing.out
    assert "revision 10, about 2030-01-31T14:02:00Z" in listing.err


def test_changes_as_json():
    (change,) = document("changes cm/prices -n shop --deleted --wal wal")["changes"]
    assert (change["revision"], change["is_exact"], change["verb"]) == (13, True, "deleted")


@pytest.mark.parametrize(("entries", "has_gap"), [(ENTRIES[10:], False), (ENTRIES[:14] + ENTRIES[15:], True)])
def test_changes_notes_a_hole_but_not_a_member_that_joined_late(entries, has_gap):
    write_files("other", wal_files(committed(entries)))
    printed = json.loads(run("changes --wal other --deleted --json").out)
    assert [change["name"] for change in printed["changes"]] == ["shop"]
    assert ["it has a gap" in note for note in printed["notes"]] == [True] * has_gap


def test_replay_to_a_local_time_writes_a_private_snapshot():
    result = run(f"{REPLAY} --wal 'etcd data' --at '2030-01-31 16:01:09'")
    assert "2030-01-31 16:01:09 EET (2030-01-31T14:01:09Z)" in result.out
    assert "was not verified with a real etcd" in result.err
    assert stat.S_IMODE(Path("out.db").stat().st_mode) == 0o600
    assert "content: cheap" in run("snapshot get out.db cm/prices -n shop").out


def test_get_before_a_deletion():
    assert "content: expensive" in run("snapshot get base.db cm/prices -n shop --wal wal --at before:cm/prices").out


def test_compressed_and_encrypted_segments():
    identity, recipient = make_age_key(Path("key"))
    (first, first_content), (second, second_content) = FILES.items()
    write_files("backups/wal/m1", {f"{first}.gz": gzip.compress(first_content)})
    encrypt_bytes(gzip.compress(second_content), Path(f"backups/wal/m1/{second}.gz.age"), read_recipients([recipient]))
    assert "--identity FILE" in run(f"{REPLAY} --wal backups --at end", USAGE).err
    replay = document(f"{REPLAY} --wal backups --at end --identity {identity}")["replay"]
    assert (replay["revision"], open_snapshot(Path("out.db")).facts.revision) == (16, 16)
    assert replay["end_note"].startswith("the archive ends here")
    assert "--identity key" in printed_command("to undo", run("changes --deleted --wal backups --identity key").out)


def test_damaged_or_oversized_segment_is_a_wal_error(monkeypatch):
    identity, recipient = make_age_key(Path("key"))
    monkeypatch.setenv("ORCHESTRATOR_IDENTITY_FILE", str(identity))
    encrypt_bytes(bytes(2000), Path("segment"), read_recipients([recipient]))
    with pytest.raises(WalError, match="damaged"):
        segments.unpack_segment(Path("segment").read_bytes()[:-1], "0.wal.age")
    monkeypatch.setattr(segments, "MAX_SEGMENT_BYTES", 1000)
    for stored in (segments.read_segment_file(Path("segment")), gzip.compress(bytes(2000))):
        with pytest.raises(WalError, match="more than"):
            segments.unpack_segment(stored, "0.wal")


def test_existing_target_is_kept():
    Path("out.db").write_text("precious")
    assert "already exists" in run(f"{REPLAY} --wal wal --at end", USAGE).err
    assert Path("out.db").read_text() == "precious"


@pytest.mark.parametrize(
    ("point", "code", "message"),
    [("teatime", USAGE, "invalid point"), ("before:ns/other", REFUSED, "no deletion matches")],
)
def test_bad_point(point, code, message):
    assert message in run(f"{REPLAY} --wal wal --at {point}", code).err
    assert not list(Path().glob("out.db*"))


@pytest.mark.parametrize(
    ("options", "nearest"),
    [("--wal 'etcd data' --at=99", 16), ("--at '2030-01-31 09:00' --wal wal", 4), ("--wal damaged --at end", 8)],
)
def test_refusal_prints_a_command_for_the_nearest_point(options, nearest):
    write_files("damaged", {name: content.replace(b"expensive", b"Expensive") for name, content in FILES.items()})
    refused = run(f"{REPLAY} {options}", REFUSED)
    assert not list(Path().glob("out.db*"))
    run(printed_command("next:", refused.err))
    assert open_snapshot(Path("out.db")).facts.revision == nearest


def test_wal_without_at_prints_a_command_that_works():
    refused = run("snapshot ls base.db namespaces --wal wal", USAGE)
    command = printed_command("next:", refused.err)
    assert command == "changes --wal wal"
    assert "shop" in run(command).out


def test_directory_without_segments_prints_a_command_that_works():
    Path("no wal").mkdir()
    (line,) = re.findall(r"^next: (.*)$", run("changes --wal 'no wal'", USAGE).err, re.MULTILINE)
    subprocess.run(shlex.split(line), check=True, capture_output=True)


def test_wal_of_a_restored_cluster_with_the_same_ids_gives_way_to_the_old_one():
    foreign = [put(b"/foreign", b"write"), kubernetes_write(b"/registry/leases/a/b", b"k8s\0", 500)]
    write_files("restored", wal_files(committed(numbered([b""] * BASE_INDEX + foreign + [b""] * 50, 1))))
    base_revision = open_snapshot(Path("base.db")).facts.revision
    assert printed_command("next:", run(f"{REPLAY} --wal restored --at end", REFUSED).err).endswith(
        f"--at {base_revision}"
    )
    result = run(f"{REPLAY} --wal restored --wal wal --at end --json")
    assert "restored/" in result.err, "the longer WAL is tried first"
    assert json.loads(result.out)["replay"]["revision"] == 16
    assert b"/foreign" not in Path("out.db").read_bytes()


def test_changes_prefers_the_live_wal_to_a_kept_one_in_the_same_directory():
    write_files("wal/.kr-run-1", wal_files(committed(ENTRIES[:14])))
    assert document("changes --wal wal")["sources"] == ["wal"]


def test_member_that_joined_late_does_not_shorten_the_list_of_changes():
    files = wal_files(committed(ENTRIES[:8]), committed(ENTRIES[8:-1]))
    write_files("purged", dict([max(files.items())]))
    write_files("joined", wal_files(committed(ENTRIES[-2:]), member=2))
    assert [change["name"] for change in document("changes --wal purged --wal joined --deleted")["changes"]] == ["shop"]
