"""The masters' files over a real sshd: kept in one encrypted archive, and written back."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from orchestrator.adapters.age import decrypt, read_recipients
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.ssh.fleet import Fleet
from orchestrator.adapters.templates import read_templates
from orchestrator.app import running, undo
from orchestrator.app.cluster import Cluster
from orchestrator.app.put_back import plan_put_back
from orchestrator.app.secrets import keep_secrets
from orchestrator.app.snapshot_locations import open_store
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Plan
from orchestrator.core.scripts import Scripts
from orchestrator.core.snapshots.host_changes import FileState
from orchestrator.core.snapshots.host_files import Archived
from orchestrator.core.snapshots.locations import IDENTITY, parse_destination
from orchestrator.distros import KUBLR
from orchestrator.errors import HaltedError, RefusedError, UsageError
from orchestrator.etcd.frozen import canonical_json
from orchestrator.ports import Connections
from tests.integration.ssh.conftest import host, inventory
from tests.integration.ssh.sshd import Sshd
from tests.integration.templates.host import tree
from tests.support import builders
from tests.support.age_keys import make_age_key

NAME, AT_UTC = "contract-20261123t030007z", "2026-11-23T03:00:07Z"
INVENTORY = Path("contract.yml")
MASTERS = ("master-1", "master-2")


@pytest.fixture
def declared(sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Inventory:
    """Two masters behind one sshd, each with a folder of its own for Kubernetes."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    hosts = []
    for name in MASTERS:
        kubernetes = tmp_path / name / "etc/kubernetes"
        (kubernetes / "pki").mkdir(parents=True)
        (kubernetes / "manifests").mkdir(mode=0o700)
        (kubernetes / "pki/ca.key").write_text("SECRET of all")
        (kubernetes / "pki/ca.key").chmod(0o600)
        (kubernetes / "pki/current").symlink_to("ca.key")
        (kubernetes / "manifests/etcd.yaml").write_text(f"# of {name}")
        paths = Paths(state=f"{tmp_path}/{name}/state", manifests=f"{kubernetes}/manifests", units=f"{tmp_path}/{name}")
        paths = paths.model_copy(update={"kublr": str(Path(__file__).parents[2] / "standins/kublr")})
        hosts.append(host(sshd, name=name, node=name, paths=paths))
    return inventory(*hosts)


@asynccontextmanager
async def opened(declared: Inventory) -> AsyncIterator[Cluster]:
    async with Fleet(declared, read_templates(), None) as fleet:
        hosts = await fleet.open(MASTERS)
        yield Cluster(declared, KUBLR, Scripts(read_templates()), Connections.of(hosts), SystemClock(), QuietReporter())


async def kept(declared: Inventory, folder: Path, recipient: str) -> Archived:
    async with opened(declared) as cluster, open_store(parse_destination(str(folder)), private=True) as (store, spool):
        views, recipients = builders.masters(len(MASTERS)), read_recipients([recipient])
        return await keep_secrets(cluster, store, spool, views, (NAME, AT_UTC), recipients)


async def test_archive_unpacks_by_hand_to_equal_files(declared: Inventory, tmp_path: Path) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    made = await kept(declared, tmp_path / "backups", recipient)
    archive = tmp_path / "backups" / f"{NAME}.secrets.tar.age"
    assert (made.path, made.failed) == (str(archive), {})
    assert (archive.stat().st_mode & 0o777, archive.stat().st_size) == (0o600, made.size_bytes)
    assert b"SECRET" not in archive.read_bytes()
    decrypt(archive, tmp_path / "clear.tar", key, "x")
    for name in MASTERS:
        old, new = tmp_path / name / "etc/kubernetes", tmp_path / "new" / name
        new.mkdir(parents=True)
        by_hand = ["tar", "-xp", "-C", str(new), "--strip-components=1", name]  # as in docs/backup.md
        subprocess.run(by_hand, input=(tmp_path / "clear.tar").read_bytes(), check=True)
        assert tree(new / str(old).lstrip("/")) == tree(old)
        specification = ["tar", "-xOf", str(tmp_path / "clear.tar"), f"{name}.specification.yml"]
        assert b"etcd_storage" in subprocess.run(specification, capture_output=True, check=True).stdout


async def test_master_with_a_link_that_leads_out_is_left_out(declared: Inventory, tmp_path: Path) -> None:
    link = tmp_path / "master-2/etc/kubernetes/pki/passwd"
    link.symlink_to("/etc/passwd")
    made = await kept(declared, tmp_path / "backups", make_age_key(tmp_path / "key.txt")[1])
    assert list(made.files) == ["master-1"]
    assert made.failed == {"master-2": f"{link} is a link to /etc/passwd, which is not part of the archive"}


@pytest.fixture
async def archive(declared: Inventory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """The address of an archive of both masters. The laptop has its key."""
    key, recipient = make_age_key(tmp_path / "key.txt")
    monkeypatch.setenv(IDENTITY, str(key))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "laptop"))
    return (await kept(declared, tmp_path / "backups", recipient)).path


def files_of(folder: Path) -> dict[str, tuple[str, int, int]]:
    """Every path with its mode and sha256, and with its owner."""
    return {
        path: (line, (folder / path).lstat().st_uid, (folder / path).lstat().st_gid)
        for path, line in tree(folder).items()
    }


async def test_destroyed_masters_get_equal_files(declared: Inventory, archive: str, tmp_path: Path) -> None:
    before = [files_of(tmp_path / name / "etc") for name in MASTERS]
    for name in MASTERS:
        shutil.rmtree(tmp_path / name / "etc")
    async with opened(declared) as cluster:
        found = await plan_put_back(cluster, archive, INVENTORY)
        assert {state for states in found.states.values() for state in states.values()} == {FileState.MISSING}
        assert found.plan is not None
        assert "SECRET" not in canonical_json(found.plan)
        ended = await running.run_plan(cluster, found.plan)
        assert ended.error is None
        assert [files_of(tmp_path / name / "etc") for name in MASTERS] == before
        assert (await plan_put_back(cluster, archive, INVENTORY)).plan is None
    texts = [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file() and "/etc/" not in str(path)]
    assert texts
    assert not [text for text in texts if b"SECRET of all" in text], (
        "no copy is left, neither on a host nor on the laptop"
    )


async def test_one_failed_master_can_be_resumed_or_undone(declared: Inventory, archive: str, tmp_path: Path) -> None:
    key = tmp_path / "master-1/etc/kubernetes/pki/ca.key"
    key.write_text("renewed since then")
    before = files_of(tmp_path / "master-1/etc")
    lost = files_of(tmp_path / "master-2/etc")
    shutil.rmtree(tmp_path / "master-2/etc")
    (tmp_path / "master-2/etc").write_text("a disk that is not mounted")
    async with opened(declared) as cluster:
        found = await plan_put_back(cluster, archive, INVENTORY)
        assert found.plan is not None
        with pytest.raises(HaltedError, match=r"commit\.files/master-2: failed"):
            await running.run_plan(cluster, found.plan)
        (tmp_path / "master-2/etc").unlink()
        await running.resume(cluster, None, confirm=_refuse)
        assert key.read_text() == "SECRET of all"
        assert files_of(tmp_path / "master-2/etc") == lost
        undoing = await undo.plan_undo(cluster, "rollback", None)
        await undo.carry_out(undoing)
        assert files_of(tmp_path / "master-1/etc") == before
        assert tree(tmp_path / "master-2/etc").keys() == set()


async def test_finished_run_cannot_be_undone(declared: Inventory, archive: str, tmp_path: Path) -> None:
    """`finish` deletes the old files: a rollback would leave the master with neither."""
    key = tmp_path / "master-1/etc/kubernetes/pki/ca.key"
    key.write_text("renewed since then")
    async with opened(declared) as cluster:
        found = await plan_put_back(cluster, archive, INVENTORY)
        assert found.plan is not None
        await running.run_plan(cluster, found.plan)
        await undo.carry_out(await undo.plan_undo(cluster, "finish", found.plan.run))
        with pytest.raises(RefusedError, match="is finished: its old files on master-1 are deleted"):
            await undo.plan_undo(cluster, "rollback", found.plan.run)
    assert key.read_text() == "SECRET of all"


async def _refuse(plan: Plan) -> None:
    raise AssertionError("this laptop knows the plan")


async def test_archive_of_another_cluster_is_refused(declared: Inventory, archive: str, tmp_path: Path) -> None:
    async with opened(declared.model_copy(update={"cluster": "prod-2"})) as cluster:
        with pytest.raises(RefusedError, match=r"is of cluster contract, not of prod-2"):
            await plan_put_back(cluster, archive, INVENTORY)
    async with opened(declared) as cluster:
        for name in (archive, f"{archive}.none"):
            if name == archive:
                Path(archive).write_bytes(b"SQLite format 3")
            with pytest.raises(UsageError):
                await plan_put_back(cluster, name, INVENTORY)
