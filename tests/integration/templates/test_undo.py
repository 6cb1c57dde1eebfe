"""Undoing a run on one host: the scripts survive a crash between any two lines and touch only the run's files."""

import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.core.plans.undo.wal_period import describe_deleted_wal, parse_wal_period
from tests.integration.templates.host import OTHER_RUN, WITHOUT_APPLETS, FakeHost, ScriptResult, tree

UNDO_RUN = "20261122t040000z-aaaa"


@pytest.fixture
def undo(host: FakeHost) -> FakeHost:
    """The same host within the undo run, which holds the services down."""
    other = replace(host, run=UNDO_RUN).prepare()
    other.hold()
    return other


def keep_and_restore(host: FakeHost) -> Path:
    """Keep the old data as a restore does and install a restored member. Return the path of the kept data."""
    path = host.root / f"data.kr-{host.run}"
    host.write_member()
    host.hold()
    result = host.act("keep/copy.sh", member=host.member, kept=path)
    assert result.returncode == 0, result.stdout
    host.hold(UNDO_RUN)
    shutil.rmtree(host.member)
    host.write_member()
    return path


def swap(undo: FakeHost, host: FakeHost) -> int:
    return undo.act(
        "commit/swap.sh",
        data=host.root / "data",
        member=host.member,
        kept=host.root / f"data.kr-{host.run}",
        aside=aside(host),
        undone=host.run,
    ).returncode


def unschedule(undo: FakeHost, host: FakeHost) -> ScriptResult:
    return undo.act(
        "commit/unschedule.sh", **undo_values(host), data=host.root / "data", schedules=host.steps("commit.schedule")
    )


def undo_values(host: FakeHost) -> dict[str, object]:
    return {"member": host.member, "kept": host.root / f"data.kr-{host.run}", "undone": host.run}


def leftovers(host: FakeHost) -> dict[str, str]:
    data = host.root / "data"
    values = {"data": data, "member": host.member, "kept": f"{data}.kr-{host.run}"}
    return host.facts("observe/leftovers.sh", state=host.state, run=host.run, **values)


def is_untouched(undo: FakeHost, host: FakeHost) -> ScriptResult:
    return undo.look("commit/is_untouched.sh", **undo_values(host), state=host.state, data=host.root / "data")


def is_unstarted(undo: FakeHost, host: FakeHost) -> ScriptResult:
    return undo.look("commit/is_unstarted.sh", run=host.run, starts=host.steps("start."))


def aside(host: FakeHost) -> Path:
    return host.root / f"data.kr-{UNDO_RUN}"


def is_returned(undo: FakeHost, host: FakeHost) -> bool:
    return (
        undo.look(
            "commit/is_returned.sh", state=host.state, run=UNDO_RUN, data=host.root / "data", member=host.member
        ).returncode
        == 0
    )


# --- Swapping -------------------------------------------------------------------------------------------


def test_swap_returns_old_data_and_keeps_restored_data(host: FakeHost, undo: FakeHost) -> None:
    path = keep_and_restore(host)
    old, restored = tree(path), tree(host.member)
    (host.root / "data/restore.db").write_text("armed")
    assert host.look("keep/is_unchanged.sh", state=host.state, run=host.run, kept=path).returncode == 0
    assert not is_returned(undo, host)
    assert swap(undo, host) == 0
    assert (tree(host.member), tree(aside(host))) == (old, restored)
    assert (host.root / f"data/restore.db.kr-{host.run}").read_text() == "armed"
    assert is_returned(undo, host)
    assert swap(undo, host) == 0, "the swap is idempotent"
    assert tree(host.member) == old


@pytest.mark.parametrize("renames", [1, 2])
def test_swap_resumes_after_crash_between_renames(host: FakeHost, undo: FakeHost, renames: int) -> None:
    path = keep_and_restore(host)
    old, restored = tree(path), tree(host.member)
    host.member.rename(aside(host))
    if renames == 2:
        path.rename(host.member)
    assert swap(undo, host) == 0
    assert (tree(host.member), tree(aside(host))) == (old, restored)
    assert is_returned(undo, host)


@pytest.mark.parametrize("died", [False, True])
def test_without_old_data_the_volume_is_left_empty(host: FakeHost, undo: FakeHost, died: bool) -> None:
    (host.folder / "kept").write_text("none\n")
    host.write_member()
    restored = tree(host.member)
    if died:
        host.member.rename(aside(host))
    assert swap(undo, host) == 0
    assert not host.member.exists()
    assert tree(aside(host)) == restored
    assert is_returned(undo, host)


def test_swap_is_refused_without_hold(host: FakeHost, undo: FakeHost) -> None:
    keep_and_restore(host)
    undo.hold(OTHER_RUN)
    before = tree(host.root / "data")
    assert swap(undo, host) == 3
    assert tree(host.root / "data") == before


def test_changed_kept_data_is_detected(host: FakeHost, undo: FakeHost) -> None:
    path = keep_and_restore(host)
    (path / "wal/0.wal").write_bytes(b"changed")
    result = undo.look("keep/is_unchanged.sh", state=host.state, run=host.run, kept=path)
    assert (result.returncode, result.stdout) == (1, f"{path} has changed since it was set aside\n")


# --- Abort ----------------------------------------------------------------------------------------------


def test_only_the_runs_own_restore_is_unscheduled(host: FakeHost, undo: FakeHost) -> None:
    data = host.root / "data"
    data.mkdir()
    (data / "restore.db").write_text("whose?")
    assert unschedule(undo, host).returncode == 3
    assert (data / "restore.db").exists()
    assert is_untouched(undo, host).returncode == 1
    step = host.folder / "steps/commit.schedule/1-a1b2"
    step.mkdir(parents=True)
    (step / "started").write_text("")
    assert unschedule(undo, host).returncode == 0
    assert (data / f"restore.db.kr-{host.run}").read_text() == "whose?"
    assert is_untouched(undo, host).returncode == 0


def test_start_is_detected(host: FakeHost, undo: FakeHost) -> None:
    assert is_unstarted(undo, host).returncode == 0
    step = host.folder / "steps/start.lift/1-a1b2"
    step.mkdir(parents=True)
    (step / "started").write_text("")
    assert is_unstarted(undo, host).returncode == 1


@pytest.mark.parametrize(
    "died_after", ["nothing", "the first rename", "the copy", "half of the way back", "the way back"]
)
def test_original_files_are_put_back(host: FakeHost, undo: FakeHost, died_after: str) -> None:
    host.write_member()
    host.hold()
    old, inode = tree(host.member), (host.member / "snap/db").stat().st_ino
    path = host.root / f"data.kr-{host.run}"
    copy = host.root / f"data.kr-{host.run}.copy"
    if died_after == "the first rename":
        host.member.rename(path)
        (host.root / f"data.kr-{host.run}.part").mkdir()
    elif died_after != "nothing":
        assert host.act("keep/copy.sh", member=host.member, kept=path).returncode == 0
        assert (host.member / "snap/db").stat().st_ino != inode
    if died_after in ("half of the way back", "the way back"):
        host.member.rename(copy)
    if died_after == "the way back":
        path.rename(host.member)
    host.hold(UNDO_RUN)
    assert undo.act("commit/putback.sh", member=host.member, kept=path, undone=host.run).returncode == 0
    assert tree(host.member) == old
    assert (host.member / "snap/db").stat().st_ino == inode
    assert sorted(host.root.glob("data.kr-*")) == []
    assert is_untouched(undo, host).returncode == 0


def test_nothing_counts_as_put_back_while_the_disk_is_not_mounted(host: FakeHost, undo: FakeHost) -> None:
    path = keep_and_restore(host)
    assert "missing" not in leftovers(host)
    for directory in (path, host.member):
        shutil.rmtree(directory)
    assert "missing" in leftovers(host)
    refused = (unschedule(undo, host), undo.act("commit/putback.sh", **undo_values(host)), is_untouched(undo, host))
    assert [(result.returncode, "is its disk mounted?" in result.stdout) for result in refused] == [
        (3, True),
        (3, True),
        (1, True),
    ]
    host.member.mkdir()  # the remedy if the disk is lost
    assert "missing" not in leftovers(host)
    assert is_untouched(undo, host).returncode == 0


def test_nothing_is_put_back_without_hold(host: FakeHost, undo: FakeHost) -> None:
    path = keep_and_restore(host)
    undo.hold(OTHER_RUN)
    before = tree(host.root / "data")
    assert is_untouched(undo, host).stdout == f"the data from before the restore is in {path}\n"
    assert undo.act("commit/putback.sh", member=host.member, kept=path, undone=host.run).returncode == 3
    assert tree(host.root / "data") == before
    assert path.exists()


def test_kept_data_is_removed_only_if_unchanged_and_member_exists(host: FakeHost, undo: FakeHost) -> None:
    path = keep_and_restore(host)
    member = host.member.rename(host.root / "elsewhere")
    assert undo.act("release/unkeep.sh", member=host.member, kept=path, undone=host.run).returncode == 3
    member.rename(host.member)
    (path / "notes").write_text("an operator's")
    assert undo.act("release/unkeep.sh", member=host.member, kept=path, undone=host.run).returncode == 3
    (path / "notes").unlink()
    assert undo.act("release/unkeep.sh", member=host.member, kept=path, undone=host.run).returncode == 0
    assert not path.exists()
    assert host.member.exists()


@WITHOUT_APPLETS
def test_removal_resumes_after_crash(host: FakeHost, undo: FakeHost) -> None:
    path = keep_and_restore(host)
    host.program("rm", '[ -d "$2" ] || exit 0; find "$2" -type f | head -n 1 | xargs unlink; exit 1')
    assert undo.act("release/unkeep.sh", member=host.member, kept=path, undone=host.run).returncode == 1
    (host.programs / "rm").unlink()
    assert undo.act("release/unkeep.sh", member=host.member, kept=path, undone=host.run).returncode == 0
    assert sorted(host.root.glob("data.kr-*")) == []
    assert host.member.exists()


def test_only_paths_named_after_run_are_removed(host: FakeHost, undo: FakeHost) -> None:
    mine, other = host.folder / "snapshot.db", host.root / f"data.kr-{OTHER_RUN}"
    for path in (mine, other, host.folder / "safety.db"):
        path.write_text("bytes")
    for path in (other, host.folder / "safety.db", host.member):
        assert undo.act("release/remove.sh", undone=host.run, paths=(path,)).returncode == 3
    assert undo.act("release/remove.sh", undone=host.run, paths=(mine,)).returncode == 0
    assert not mine.exists()
    assert other.exists()


def test_partial_transfers_are_removed_with_snapshot(host: FakeHost, undo: FakeHost) -> None:
    for name in ("snapshot.db.part.1-a1b2.0", "snapshot.db.part.2-c3d4.1", "snapshot.db.receiver", "safety.db"):
        (host.folder / name).write_text("bytes")
    assert undo.act("release/remove.sh", undone=host.run, paths=(host.folder / "snapshot.db",)).returncode == 0
    assert {path.name for path in host.folder.glob("s*.db*")} == {"safety.db"}


# --- Taking over ----------------------------------------------------------------------------------------


def take_run_lock(host: FakeHost, undone: str = "") -> int:
    (host.folder / "plan.json").write_text("{}")
    return host.act("claim/take.sh", laptop="ana@laptop", undone=undone).returncode


def test_claim_is_taken_over_only_from_named_run(host: FakeHost, undo: FakeHost) -> None:
    (host.folder / "attempt").write_text("3-a1b2\n")
    assert take_run_lock(host) == 0
    assert take_run_lock(undo) == 11
    assert take_run_lock(undo, OTHER_RUN) == 11
    assert take_run_lock(undo, host.run) == 0
    assert undo.look("claim/is_ours.sh", state=host.state, run=UNDO_RUN).returncode == 0
    assert (host.folder / "attempt").read_text() == "4-undone\n", "the run's actions are fenced"
    assert (host.folder / "undone").read_text() == f"{UNDO_RUN}\n"
    assert host.facts("observe/run.sh", state=host.state, run=host.run)["undone"] == f"{UNDO_RUN}\n"
    assert take_run_lock(host) == 11


def test_hold_of_undone_run_is_lifted(host: FakeHost, undo: FakeHost) -> None:
    host.hold()
    assert undo.act("start/lift.sh").returncode == 1
    assert undo.act("start/lift.sh", undone=host.run).returncode == 0
    assert not (host.state / "hold").exists()


def test_hosts_lines_of_undone_run_are_removed(host: FakeHost, undo: FakeHost) -> None:
    hosts = host.root / "hosts"
    hosts.write_text("127.0.0.1 localhost\n")
    assert host.act("resolve/hosts.sh", hosts=hosts, lines="10.0.0.1 etcd0").returncode == 0
    assert undo.act("release/hosts.sh", hosts=hosts).returncode == 0
    assert "etcd0" in hosts.read_text()
    assert undo.act("release/hosts.sh", hosts=hosts, undone=host.run).returncode == 0
    assert hosts.read_text() == "127.0.0.1 localhost\n"


def test_finish_says_which_period_the_old_wal_covers(host: FakeHost) -> None:
    wal = keep_and_restore(host) / "wal"
    for name, written_s in (("0.wal", 1_700_000_000), ("1.wal", 1_700_003_600)):
        (wal / name).touch()
        os.utime(wal / name, (written_s, written_s))
    period = parse_wal_period(leftovers(host)["wal_times"])
    assert period is not None
    assert "from before 2023-11-14T22:13:20Z to 2023-11-14T23:13:20Z" in describe_deleted_wal(host.run, [period])


@WITHOUT_APPLETS
def test_leftovers_of_run_are_listed(host: FakeHost) -> None:
    (host.folder / "snapshot.db").write_bytes(b"x" * 5000)
    data = host.root / "data"
    data.mkdir()
    (data / f"restore.db.kr-{host.run}").write_bytes(b"x")
    (data / f"restore.db.kr-{OTHER_RUN}").write_bytes(b"x")
    facts = leftovers(host)
    assert {line.split("\t")[1] for line in facts["made"].splitlines()} == {
        str(host.folder / "snapshot.db"),
        str(data / f"restore.db.kr-{host.run}"),
    }
    assert facts["kept"] == ""
    assert "released" not in facts
