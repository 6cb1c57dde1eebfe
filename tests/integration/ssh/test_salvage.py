"""`salvage` on the remains of a real etcd, behind a real sshd. Only the masters' facts are made up."""

import os
import re
import shlex
import shutil
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from harness import snapshots
from harness.next_steps import render_after
from harness.snapshots import Member, Tools
from harness.sshd import Sshd
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.verification import verify_snapshot
from orchestrator.app.check.wal_trial import with_wal_trial
from orchestrator.app.diagnosis.gather import ask
from orchestrator.app.replay.hint import describe_at_end, list_own_wals
from orchestrator.app.salvage.command import salvage
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.cluster import open_cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.backups.catalog import describe_backup
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.queries import member_queries
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.core.report.backups.results import SalvageResult
from orchestrator.errors import OrchestratorError, RefusedError, suggest_retry
from orchestrator.etcd.wal import read_wal_end
from tests.integration.ssh.conftest import host, inventory
from tests.support import builders

EARLY, LAST = 31, 61
"""The revisions of the backup, and of the last write."""
full = pytest.mark.full


def write_keys(member: Member, count: int, value: bytes) -> None:
    for number in range(count):
        snapshots.put(member, f"/registry/pods/a/{value.decode()}-{number}", value * 50)


def trim_wal(data: Path) -> None:
    """Cut the preallocated zeros off, because copying them takes most of a test's time."""
    for path in (data / "member/wal").iterdir():
        if path.suffix == ".wal":
            os.truncate(path, read_wal_end(path.name, [path.read_bytes()]).offset + 4096)
        else:
            path.unlink()


@dataclass(frozen=True)
class History:
    """One member's data after two rounds of writes, and copies from between them."""

    member: Member
    tools: Tools
    data: Path
    early: Path
    backup: Path
    hash_kv: int


@pytest.fixture(scope="module", params=(*snapshots.EVERY_VERSION, pytest.param("3.2.21", marks=full)))
def history(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> History:
    root, (member,), tools = (
        tmp_path_factory.mktemp("history"),
        snapshots.members("etcd0"),
        snapshots.tools_of(request.param),
    )
    with snapshots.running(member, root / "data", "--snapshot-count=10", tools=tools):
        write_keys(member, EARLY - 1, b"early")
        snapshots.save(member, root / "backup.db", tools)
    shutil.copytree(root / "data", root / "early")
    with snapshots.running(member, root / "data", "--snapshot-count=10", tools=tools):
        write_keys(member, LAST - EARLY, b"late")
        hash_kv = open_snapshot(snapshots.save(member, root / "last.db", tools)).facts.hash_kv
    trim_wal(root / "data")
    trim_wal(root / "early")
    return History(member, tools, root / "data", root / "early", root / "backup.db", hash_kv)


@dataclass
class Scene:
    history: History
    sshd: Sshd
    root: Path
    wal_dir: str = ""
    serves: bool = False

    def member(self, number: int = 1) -> Path:
        return self.root / f"master-{number}/etcd/member"

    @property
    def database(self) -> Path:
        return self.member() / "snap/db"

    def zero_database(self) -> None:
        self.database.write_bytes(bytes(self.database.stat().st_size))

    def damage_wal(self, share: float) -> None:
        (path,) = (self.member() / "wal").glob("*.wal")
        with path.open("r+b") as file:
            file.seek(int((path.stat().st_size - 4096) * share))
            file.write(b"damage" * 4)

    def start_again(self, keys: int, *, restored: bool) -> None:
        """Begin another history with the same ids."""
        data, member, tools = self.root / "again", self.history.member, self.history.tools
        if restored:
            snapshots.restore(self.history.backup, member, data, "etcd-cluster", tools=tools)
        with snapshots.running(member, data, tools=tools):
            write_keys(member, keys, b"again")
            snapshots.commit(member)
        trim_wal(data)
        (data / "member").rename(self.member())

    async def salvage(self, backup: Path | str | None = None, source: str = "") -> SalvageResult:
        """Salvage, and check the suggested snapshot as `plan` does."""
        names = sorted(path.name for path in self.root.glob("master-*"))
        hosts = [host(self.sshd, state=self.root / name / "state", name=name, node=name) for name in names]
        named = SnapshotRequest.parse(str(backup), None) if backup else None
        only_host, _, directory = source.partition(":")
        declared = inventory(*hosts)
        overrides = []
        if self.serves:  # the other distribution would need its agent for a snapshot
            declared = declared.model_copy(update={"distribution": "kubeadm"})
            overrides = ["--override", "quorum-healthy"]
        async with open_cluster(declared, QuietReporter()) as cluster:
            for name, facts in builders.masters(len(names), quorum=self.serves).items():
                data = self.root / name / "etcd"
                paths = {"data": str(data), "member_path": str(data / "member"), "wal_dir": self.wal_dir}
                etcd = replace(builders.etcd_of(facts), program=str(self.history.tools.etcd), **paths)
                if self.serves:
                    etcd = replace(etcd, client_url=self.history.member.client_url, client_address="127.0.0.1")
                cluster._known.whole[name] = replace(facts, member=replace(facts.member, config=etcd))
            session = replace(Session.on(cluster), inventory_path=Path("i.yml"))
            async with session.cleanup:
                result = await salvage(SalvageRequest(self.root / "out/a.db", named, only_host, directory), session)
        assert result.next_step
        assert shlex.split(render_after()(result.next_step))[1:] == [
            "plan",
            "-i",
            "prod-1.yml",
            "--snapshot",
            result.path,
            *overrides,
        ]
        assert verify_snapshot(Path(result.path), lambda _: None).damages == ()
        assert open_snapshot(Path(result.path)).database.meta.transaction != UNCONFIRMED_TRANSACTION
        assert "etcd0" in {member.name for member in result.metadata.snapshot.members}
        assert sorted(path.name for path in (self.root / "out").iterdir()) == ["a.db", "a.json"]
        return result

    def assert_complete(self, result: SalvageResult) -> None:
        saved = result.metadata.snapshot
        assert (saved.revision, saved.hash_kv) == (LAST, self.history.hash_kv), result.lines()


@pytest.fixture
def scene(history: History, sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Scene:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    shutil.copytree(history.data, tmp_path / "master-1/etcd")
    return Scene(history, sshd, tmp_path)


async def test_database_older_than_the_wal_is_rolled_forward(scene: Scene) -> None:
    shutil.copy(scene.history.early / "member/snap/db", scene.database)
    result = await scene.salvage()
    scene.assert_complete(result)
    assert (result.base, result.loss.entries) == (f"master-1:{scene.database}", 0)


async def test_zeroed_database_is_rebuilt_from_the_wal_and_restores(scene: Scene) -> None:
    scene.zero_database()
    result = await scene.salvage()
    scene.assert_complete(result)
    member, tools = scene.history.member, scene.history.tools
    snapshots.restore(Path(result.path), member, scene.root / "restored", "new", tools=tools)
    with snapshots.running(member, scene.root / "restored", tools=tools):
        served = snapshots.save(member, scene.root / "served.db", tools)
    assert open_snapshot(served).facts.hash_kv == scene.history.hash_kv


@full
@pytest.mark.parametrize(("name", "writes"), [(".kr-run1", 80), ("member.old", 80), ("member.old", 3)])
async def test_restored_wal_is_not_replayed_onto_an_empty_or_an_earlier_database(
    scene: Scene, name: str, writes: int
) -> None:
    kept = scene.member().with_name(name)
    scene.member().rename(kept)
    scene.start_again(writes, restored=True)
    scene.zero_database()
    with pytest.raises(OrchestratorError, match="nothing salvaged") as raised:
        await scene.salvage()
    assert raised.value.next_step == suggest_retry(from_=f"master-1:{kept}")
    scene.assert_complete(await scene.salvage(source=f"master-1:{kept}"))


@full
async def test_loss_is_stated_in_entries_and_time(scene: Scene) -> None:
    scene.zero_database()
    scene.damage_wal(0.7)
    result = await scene.salvage()
    missing = LAST - result.metadata.snapshot.revision
    assert 0 < missing == result.loss.entries < LAST - EARLY
    assert f"{missing} log records" in result.document().may_be_missing and result.loss.until_utc


@full
async def test_intact_member_is_read_with_its_separate_wal(scene: Scene) -> None:
    scene.wal_dir = str((scene.member() / "wal").rename(scene.root / "wal"))
    shutil.copytree(scene.history.early / "member/wal", scene.member() / "wal")
    (scene.member() / "wal/0000000000000001-0000000000000030.wal").write_bytes(b"stale")
    result = await scene.salvage()
    scene.assert_complete(result)
    assert (result.base, result.loss.entries) == (f"master-1:{scene.database}", 0)


@full
async def test_named_member_keeps_the_entries_of_its_separate_wal(scene: Scene) -> None:
    scene.wal_dir = str((scene.member() / "wal").rename(scene.root / "wal"))
    scene.zero_database()
    scene.assert_complete(await scene.salvage(source=f"master-1:{scene.member()}"))


@full
async def test_named_member_that_serves_gives_a_snapshot(scene: Scene) -> None:
    scene.serves = True
    with snapshots.running(scene.history.member, scene.member().parent, tools=scene.history.tools):
        result = await scene.salvage(source=f"master-1:{scene.member()}")
    scene.assert_complete(result)
    assert result.base == f"master-1:{scene.database}"
    assert list(scene.root.rglob("backup.take*"))
    assert not list(scene.root.rglob("backup.database*"))


@full
async def test_database_of_one_master_continues_with_the_wal_of_another(scene: Scene) -> None:
    shutil.copytree(scene.history.early, scene.member(2).parent)
    scene.zero_database()
    scene.damage_wal(0.1)
    shutil.copytree(scene.history.data, scene.member(3).parent)
    (scene.member(3) / "snap/db").unlink()
    result = await scene.salvage()
    scene.assert_complete(result)
    assert result.base.startswith("master-2:")


@full
async def test_backup_from_before_a_restore_is_only_suggested(scene: Scene) -> None:
    shutil.rmtree(scene.member())
    scene.start_again(80, restored=True)
    scene.zero_database()
    with pytest.raises(OrchestratorError, match="nothing salvaged") as raised:
        await scene.salvage(scene.history.backup)
    assert raised.value.next_step
    assert shlex.split(render_after()(raised.value.next_step))[1:] == [
        "plan",
        "-i",
        "prod-1.yml",
        "--snapshot",
        str(scene.history.backup),
    ]


@pytest.mark.parametrize(("directory", "named"), [(".", None), pytest.param("backups", "backups/", marks=full)])
async def test_local_backup_is_found_as_check_finds_it(
    scene: Scene, directory: str, named: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(scene.root)
    part = Path(shutil.copy(scene.history.backup.with_name("last.db"), "part"))
    facts = open_snapshot(part).facts
    metadata = describe_backup("contract", "2024-01-01T00:00:00Z", builders.masters()["master-1"], facts)
    await BackupDirectory(Path(directory)).store("contract-20240101t000000z", part, metadata, lambda _: None)
    shutil.rmtree(scene.member())
    shutil.copytree(scene.history.early / "member", scene.member())
    scene.assert_complete(await scene.salvage(named))


async def test_hint_counts_only_the_revisions_before_a_restore(scene: Scene) -> None:
    data = scene.member().parent
    scene.member().rename(data / ".kr-1")
    scene.start_again(80, restored=True)
    facts = builders.masters(1)["master-1"]
    etcd = replace(builders.etcd_of(facts), data=str(data), member_path=str(scene.member()))
    masters = {"master-1": replace(facts, member=replace(facts.member, config=etcd))}
    base = ReadableSnapshot(scene.history.backup, "backup.db")
    snapshot = open_snapshot(base.path).facts
    master = host(scene.sshd, state=scene.root / "state", name="master-1")
    async with open_cluster(inventory(master), QuietReporter()) as cluster:
        wals = await list_own_wals(cluster, masters, snapshot)
        hint = await describe_at_end(base, snapshot, wals, EARLY + 80, cluster)
    assert f"would save {LAST - EARLY} revisions" in hint


@pytest.mark.parametrize(("damage", "point"), [(None, "end"), (0.8, r"\d+"), (0.1, "")])
async def test_check_advises_only_the_later_writes_that_it_has_read(
    scene: Scene, damage: float | None, point: str
) -> None:
    scene.zero_database()
    if damage:
        scene.damage_wal(damage)
    facts = builders.masters(1)["master-1"]
    etcd = replace(builders.etcd_of(facts), data=str(scene.member().parent), member_path=str(scene.member()))
    facts = replace(facts, member=replace(facts.member, config=etcd))
    master = host(scene.sshd, state=scene.root / "state", name="master-1")
    backup = str(scene.history.backup)
    async with open_cluster(inventory(master), QuietReporter()) as cluster:
        cluster._known.whole["master-1"] = facts
        session = Session.on(cluster)
        observed = Observations(
            cluster.inventory, {"master-1": facts}, snapshot=backup, snapshot_facts=open_snapshot(Path(backup)).facts
        )
        observed = replace(observed, symptoms=await ask(cluster, member_queries(observed), read_symptoms))
        async with session.cleanup:
            diagnosis = diagnose(await with_wal_trial(observed, diagnose(observed), None, None, session))
            at = diagnosis.next_step.options["at"] or ""
            restored = await load_snapshot(SnapshotRequest.parse(backup, None, at), session)
            revision = open_snapshot(restored.path).facts.revision
    assert re.fullmatch(point, at)
    assert (revision > EARLY, revision == LAST) == (bool(point), damage is None)
    assert ("with the later writes" in diagnosis.text) is (damage is None)


async def test_no_command_is_suggested_if_no_remedy_is_known(scene: Scene) -> None:
    scene.zero_database()
    scene.damage_wal(0)
    with pytest.raises(OrchestratorError, match="no other remedy is known") as raised:
        await scene.salvage()
    assert raised.value.next_step is None


@full
async def test_backup_that_is_ahead_of_the_survivor_wins(scene: Scene) -> None:
    shutil.rmtree(scene.member())
    shutil.copytree(scene.history.early / "member", scene.member())
    result = await scene.salvage(scene.history.backup.with_name("last.db"))
    scene.assert_complete(result)
    assert result.loss.entries is None


@full
async def test_data_that_was_moved_aside_is_found(scene: Scene) -> None:
    scene.member().parent.rename(scene.root / "master-1/etcd.bak")
    scene.assert_complete(await scene.salvage())


@full
async def test_earlier_installation_is_taken_only_if_it_is_named(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orchestrator.app.salvage.command.RootCaReader", lambda: Mock(bundle=b"CA", sha256="0"))
    monkeypatch.setattr("orchestrator.app.salvage.command.find_foreign", AsyncMock(return_value=["found"]))
    scene.member().parent.rename(scene.root / "master-1/etcd.old")
    with pytest.raises(RefusedError, match="another CA") as raised:
        await scene.salvage()
    scene.assert_complete(await scene.salvage(source=raised.value.next_step.options["from_"]))


@full
async def test_older_data_does_not_replace_data_that_others_could_have_written(scene: Scene) -> None:
    for path in shutil.copytree(scene.history.early, scene.root / "master-1/etcd.old").rglob("*"):
        os.utime(path, (1000, 1000))
    moved = scene.member().parent.rename(scene.root / "master-1/etcd.bak")
    moved.chmod(0o777)
    with pytest.raises(RefusedError, match=r"the newest data is master-1:.*/etcd\.bak/"):
        await scene.salvage()
    scene.assert_complete(await scene.salvage(source=f"master-1:{moved}/member"))


@full
async def test_empty_start_does_not_hide_the_data_that_was_moved_aside(scene: Scene) -> None:
    aside = scene.member().rename(scene.member().with_name("member.old"))
    scene.start_again(3, restored=False)
    with pytest.raises(RefusedError, match="started empty") as raised:
        await scene.salvage()
    assert raised.value.next_step == suggest_retry(from_=f"master-1:{aside}")
    scene.assert_complete(await scene.salvage(source=f"master-1:{aside}"))


@full
async def test_longer_history_from_before_a_restore_is_not_taken(scene: Scene) -> None:
    aside = scene.member().rename(scene.member().with_name("member.old"))
    scene.start_again(3, restored=True)
    result = await scene.salvage()
    assert result.metadata.snapshot.revision == EARLY + 3
    assert f"--from master-1:{aside}" in result.unused[f"master-1:{aside}/snap/db"]


@full
async def test_database_of_another_cluster_is_not_mixed_with_the_wal(scene: Scene) -> None:
    (other,) = snapshots.members("other")
    with snapshots.running(other, scene.root / "other", tools=scene.history.tools):
        write_keys(other, 58, b"other")
        snapshots.commit(other)
    shutil.copy(scene.root / "other/member/snap/db", scene.database)
    scene.assert_complete(await scene.salvage())


@full
async def test_damaged_backup_gives_way_to_an_older_one(scene: Scene) -> None:
    backups, scratch = scene.root / "backups", scene.root / "scratch.db"
    for day, source in ((1, scene.history.backup), (2, scene.history.backup.with_name("last.db"))):
        facts = open_snapshot(Path(shutil.copy(source, scratch))).facts
        metadata = describe_backup("contract", f"2024-01-0{day}T00:00:00Z", builders.masters()["master-1"], facts)
        await BackupDirectory(backups).store(f"contract-2024010{day}T000000Z", scratch, metadata, lambda _: None)
    (backups / "contract-20240102T000000Z.db").write_bytes(bytes(facts.size_bytes))
    scene.zero_database()
    scene.damage_wal(0.9)
    (wal,) = (scene.member() / "wal").iterdir()
    wal.rename(wal.with_name("0000000000000001-0000000000000002.wal"))  # as if the first segment were purged
    result = await scene.salvage(f"{backups}/")
    assert result.base == str(backups / "contract-20240101T000000Z.db")
    assert EARLY < result.metadata.snapshot.revision == LAST - (result.loss.entries or 0)


@full
@pytest.mark.parametrize("has_database", [False, True])
async def test_etcd_rebuilds_what_the_replay_does_not_know(scene: Scene, has_database: bool) -> None:
    data, member = scene.member().parent, scene.history.member
    with snapshots.running(member, data, tools=scene.history.tools):
        snapshots.call(member, "auth/user/add", {"name": "someone", "password": "made up"})
        write_keys(member, 2, b"last")
        snapshots.commit(member)
    trim_wal(data)
    scene.zero_database()
    if has_database:
        shutil.copy(scene.history.data / "member/snap/db", scene.database)
    result = await scene.salvage()
    assert (result.metadata.snapshot.revision, result.loss.entries) == (LAST + 2, 0)


@pytest.mark.parametrize("writes", [80, pytest.param(3, marks=full)], ids=["within the WAL", "after its end"])
async def test_backup_of_an_abandoned_history_in_place_of_the_database_is_only_suggested(
    scene: Scene, writes: int
) -> None:
    shutil.rmtree(scene.member())
    scene.start_again(writes, restored=True)
    shutil.copy(scene.history.backup.with_name("last.db"), scene.database)
    with pytest.raises(OrchestratorError, match=r"nothing salvaged: .*before or after a restore") as raised:
        await scene.salvage()
    assert raised.value.next_step == suggest_retry(from_=f"master-1:{scene.database}")
    result = await scene.salvage(source=f"master-1:{scene.database}")
    scene.assert_complete(result)
    assert result.loss.entries is None


@full
@pytest.mark.parametrize("writes", [80, 3])
async def test_intact_master_wins_over_one_with_a_database_of_an_abandoned_history(scene: Scene, writes: int) -> None:
    shutil.rmtree(scene.member())
    scene.start_again(writes, restored=True)
    shutil.copytree(scene.member(), scene.member(2))
    shutil.copy(scene.history.backup.with_name("last.db"), scene.database)
    result = await scene.salvage()
    assert (result.metadata.snapshot.revision, result.loss.entries) == (EARLY + writes, 0)
    assert b"late-0" not in Path(result.path).read_bytes()


@full
async def test_database_that_is_ahead_of_its_own_wal_is_taken(scene: Scene) -> None:
    shutil.rmtree(scene.member() / "wal")
    shutil.copytree(scene.history.early / "member/wal", scene.member() / "wal")
    (wal,) = (scene.member() / "wal").iterdir()
    wal.rename(wal.with_name("0000000000000001-0000000000000002.wal"))  # as if the first segment were purged
    scene.assert_complete(await scene.salvage())
