"""The masters' files are saved to one encrypted archive and written back, over a real sshd."""

import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from harness import snapshots
from harness.next_steps import render_after
from harness.sshd import Sshd
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.stores.age import decrypt, read_recipients
from orchestrator.adapters.stores.archive import read_archive
from orchestrator.adapters.templates import read_templates
from orchestrator.app.backups.secrets import store_secrets_archive
from orchestrator.app.put_back.bundles import BundleRun
from orchestrator.app.put_back.command import plan_put_back
from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.sources.locations import open_backup_store
from orchestrator.app.stored_runs import undo
from orchestrator.app.stored_runs.resume import ResumeRequest, resume
from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.host_files import StoredArchive
from orchestrator.core.backups.locations import IDENTITY_FILE_VARIABLE, parse_destination
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.scripts import Scripts
from orchestrator.distros import KUBLR
from orchestrator.errors import HaltedError, RefusedError, UsageError, suggest_retry
from orchestrator.frozen import canonical_json
from tests.integration.ssh.conftest import host, inventory
from tests.integration.templates.host import tree
from tests.support import builders
from tests.support.age_keys import make_age_key
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, encrypt, rule
from tests.support.static_pods import manifest, mount

NAME, AT_UTC = "contract-20261123t030007z", "2026-11-23T03:00:07Z"
INVENTORY = Path("contract.yml")
MASTERS = ("master-1", "master-2")
REVERT = frozenset({"files-differ"})
AGE_DECRYPT = f"""{shlex.quote(sys.executable)} -c '
import sys, pyrage
key = pyrage.x25519.Identity.from_str(open(sys.argv[3]).read().split()[-1])
pyrage.decrypt_io(sys.stdin.buffer, sys.stdout.buffer, [key])
' "$@"
"""
"""A stand-in for `age -d -i FILE`."""


@pytest.fixture
def declared(sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Inventory:
    """Two masters behind one sshd, each with its own Kubernetes directory."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("orchestrator.app.backups.secrets.BALANCER_DIRECTORIES", ())  # this machine may have its own
    # An inventory allows no blanks in paths on hosts, and the path of this checkout may have some.
    agent = shutil.copy(Path(__file__).parents[3] / "harness/standins/kublr", tmp_path)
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
        paths = paths.model_copy(update={"kublr": str(agent)})
        hosts.append(host(sshd, name=name, node=name, paths=paths))
    return inventory(*hosts)


@asynccontextmanager
async def open_cluster(declared: Inventory) -> AsyncIterator[Cluster]:
    async with ConnectionPool(declared, read_templates(), None) as pool:
        hosts = await pool.open(MASTERS)
        yield Cluster(
            declared, KUBLR, Scripts(read_templates()), hosts, SystemClock(), QuietReporter(), stream=pool.stream
        )


async def save_archive(declared: Inventory, directory: Path, recipient: str, at_utc: str = AT_UTC) -> StoredArchive:
    name = f"contract-{re.sub('[-:]', '', at_utc).lower()}"
    async with (
        open_cluster(declared) as cluster,
        open_backup_store(parse_destination(str(directory)), private=True) as (store, spool),
    ):
        views, recipients = builders.masters(len(MASTERS)), read_recipients([recipient])
        return await store_secrets_archive(cluster, store, spool, views, (name, at_utc), recipients, name)


async def test_archive_can_be_extracted_with_tar(declared: Inventory, tmp_path: Path) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    archived = await save_archive(declared, tmp_path / "backups", recipient)
    archive = tmp_path / "backups" / f"{NAME}.secrets.tar.age"
    assert (archived.path, archived.failed) == (str(archive), {})
    assert (archive.stat().st_mode & 0o777, archive.stat().st_size) == (0o600, archived.size_bytes)
    assert b"SECRET" not in archive.read_bytes()
    decrypt(archive, tmp_path / "clear.tar", key, "x")
    for name in MASTERS:
        old, new = tmp_path / name / "etc/kubernetes", tmp_path / "new" / name
        new.mkdir(parents=True)
        extract = ["tar", "-xp", "-C", str(new), "--strip-components=1", name]  # as in docs/keys.md
        subprocess.run(extract, input=(tmp_path / "clear.tar").read_bytes(), check=True)
        assert tree(new / str(old).lstrip("/")) == tree(old)
        specification = ["tar", "-xOf", str(tmp_path / "clear.tar"), f"{name}.specification.yml"]
        assert b"etcd_storage" in subprocess.run(specification, capture_output=True, check=True).stdout


async def test_configuration_that_a_pod_mounts_is_saved(declared: Inventory, tmp_path: Path) -> None:
    other = tmp_path / "opt"
    (other / "data").mkdir(parents=True)
    (other / "lb.cfg").write_text("bind :443 ssl crt /data/site.pem")
    for name in ("site.pem", "rows"):
        (other / "data" / name).write_text(name)
    text = manifest("lb", mount(f"{other}/lb.cfg", "FileOrCreate"), mount(f"{other}/data", at="/data"))
    (tmp_path / "master-1/etc/kubernetes/manifests/lb.yaml").write_text(text)
    key, recipient = make_age_key(tmp_path / "key.txt")
    archived = await save_archive(declared, tmp_path / "backups", recipient)
    decrypt(Path(archived.path), tmp_path / "clear.tar", key, "x")
    _, files = read_archive((tmp_path / "clear.tar").read_bytes())
    further = {file.path for file in files["master-1"] if file.path.startswith(str(other))}
    assert further == {f"{other}/lb.cfg", f"{other}/data/site.pem"}


async def test_master_with_symlink_outside_archive_is_skipped(declared: Inventory, tmp_path: Path) -> None:
    link = tmp_path / "master-2/etc/kubernetes/pki/passwd"
    link.symlink_to("/etc/passwd")
    archived = await save_archive(declared, tmp_path / "backups", make_age_key(tmp_path / "key.txt")[1])
    assert list(archived.files) == ["master-1"]
    assert archived.failed == {"master-2": f"{link} is a link to /etc/passwd, which is not part of the archive"}


@pytest.fixture
async def archive(declared: Inventory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """The address of an archive of both masters. The laptop has the key to decrypt it."""
    key, recipient = make_age_key(tmp_path / "key.txt")
    monkeypatch.setenv(IDENTITY_FILE_VARIABLE, str(key))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "laptop"))
    return (await save_archive(declared, tmp_path / "backups", recipient)).path


def file_listing(directory: Path) -> dict[str, tuple[str, int, int]]:
    """Return the mode, sha256 and owner of every path below ``directory``."""
    return {
        path: (line, (directory / path).lstat().st_uid, (directory / path).lstat().st_gid)
        for path, line in tree(directory).items()
    }


async def test_put_back_recreates_deleted_files(declared: Inventory, archive: str, tmp_path: Path) -> None:
    before = [file_listing(tmp_path / name / "etc") for name in MASTERS]
    for name in MASTERS:
        shutil.rmtree(tmp_path / name / "etc")
    async with open_cluster(declared) as cluster:
        planned = await plan_put_back(cluster, archive)
        assert {state for states in planned.states.values() for state in states.values()} == {FileState.MISSING}
        assert planned.plan is not None
        assert "SECRET" not in canonical_json(planned.plan)
        result = await run_plan(cluster, planned.plan, Attempt(extension=BundleRun))
        assert result.error is None
        assert [file_listing(tmp_path / name / "etc") for name in MASTERS] == before
        assert (await plan_put_back(cluster, archive)).plan is None
    contents = [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file() and "/etc/" not in str(path)]
    assert contents
    assert not [content for content in contents if b"SECRET of all" in content], (
        "no plaintext copy may remain on a host or on the laptop"
    )


async def test_run_with_failed_master_can_be_resumed_and_rolled_back(
    declared: Inventory, archive: str, tmp_path: Path
) -> None:
    key = tmp_path / "master-1/etc/kubernetes/pki/ca.key"
    key.write_text("renewed since then")
    before = file_listing(tmp_path / "master-1/etc")
    lost = file_listing(tmp_path / "master-2/etc")
    shutil.rmtree(tmp_path / "master-2/etc")
    (tmp_path / "master-2/etc").write_text("a disk that is not mounted")
    async with open_cluster(declared) as cluster:
        planned = await plan_put_back(cluster, archive, overrides=REVERT)
        assert planned.plan is not None
        with pytest.raises(HaltedError, match=r"commit: master-2: write .*: failed"):
            await run_plan(cluster, planned.plan, Attempt(extension=BundleRun))
        (tmp_path / "master-2/etc").unlink()
        await resume(ResumeRequest(None, None, RunOptions()), Session.on(cluster))  # nobody confirms
        assert key.read_text() == "SECRET of all"
        assert file_listing(tmp_path / "master-2/etc") == lost
        undo_plan = await undo.plan_undo(cluster, "rollback", None)
        assert f"master-1 will replace with the earlier version: ca.key in {key.parent}" in undo_plan.plan.lost
        await run_plan(cluster, await undo.fence_and_replan(undo_plan))
        assert file_listing(tmp_path / "master-1/etc") == before
        assert tree(tmp_path / "master-2/etc").keys() == set()


async def test_finished_run_cannot_be_undone(declared: Inventory, archive: str, tmp_path: Path) -> None:
    """`finish` deletes the old files, so a rollback would leave the master with neither the old nor the new ones."""
    key = tmp_path / "master-1/etc/kubernetes/pki/ca.key"
    key.write_text("renewed since then")
    async with open_cluster(declared) as cluster:
        planned = await plan_put_back(cluster, archive, overrides=REVERT)
        assert planned.plan is not None
        await run_plan(cluster, planned.plan, Attempt(extension=BundleRun))
        await run_plan(cluster, await undo.fence_and_replan(await undo.plan_undo(cluster, "finish", planned.plan.run)))
        with pytest.raises(RefusedError, match="is finished: the files that it replaced on master-1 are deleted"):
            await undo.plan_undo(cluster, "rollback", planned.plan.run)
    assert key.read_text() == "SECRET of all"


async def test_foreign_or_invalid_archive_is_refused(declared: Inventory, archive: str, tmp_path: Path) -> None:
    async with open_cluster(declared.model_copy(update={"cluster": "prod-2"})) as cluster:
        with pytest.raises(RefusedError, match=r"belongs to cluster contract, not to prod-2"):
            await plan_put_back(cluster, archive)
    async with open_cluster(declared) as cluster:
        Path(archive).write_bytes(b"SQLite format 3")
        with pytest.raises(RefusedError, match="not an intact archive"):
            await plan_put_back(cluster, archive)
        with pytest.raises(UsageError):
            await plan_put_back(cluster, f"{archive}.none")


def etcd_manifest(version: str, data: Path, member: snapshots.Member) -> str:
    return f"""
apiVersion: v1
kind: Pod
metadata: {{name: etcd, namespace: kube-system}}
spec:
  volumes: [{{name: data, hostPath: {{path: {data}}}}}]
  containers:
  - name: etcd
    image: etcd:{version}
    volumeMounts: [{{name: data, mountPath: /data}}]
    command:
    - etcd
    - --name={member.name}
    - --data-dir=/data
    - --initial-advertise-peer-urls={member.peer_url}
    - --initial-cluster={member.name}={member.peer_url}
    - --advertise-client-urls={member.client_url}
    - --listen-client-urls={member.client_url}
"""


async def test_put_back_and_its_undo_refuse_an_etcd_older_than_the_data(
    declared: Inventory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.wait_for_cluster_version(member)
        snapshots.commit(member)
    key, recipient = make_age_key(tmp_path / "key.txt")
    monkeypatch.setenv(IDENTITY_FILE_VARIABLE, str(key))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "laptop"))
    manifest = tmp_path / "master-1/etc/kubernetes/manifests/etcd.yaml"
    archives = []
    for version in ("3.3.0", snapshots.INSTALLED_VERSION):
        manifest.write_text(etcd_manifest(version, tmp_path / "data", member))
        archives.append((await save_archive(declared, tmp_path / version, recipient)).path)
    older, fitting = archives
    refusal = r"refused-version: master-1: .* would run under 3\.3.*--override refused-version"
    async with open_cluster(declared) as cluster:
        assert re.search(refusal, str((await plan_put_back(cluster, older, overrides=REVERT)).refusal))
        assert (await plan_put_back(cluster, older, overrides=REVERT | {"refused-version"})).plan
    manifest.write_text(etcd_manifest("3.3.0", tmp_path / "data", member))
    async with open_cluster(declared) as cluster:
        planned = await plan_put_back(cluster, fitting, overrides=REVERT)
        assert planned.plan is not None
        await run_plan(cluster, planned.plan, Attempt(extension=BundleRun))
        with pytest.raises(RefusedError, match=refusal):
            await undo.plan_undo(cluster, "rollback", None)


@pytest.mark.parametrize("place", ["", "master-2:"], ids=["on the laptop", "on a master"])
async def test_refusal_over_two_keys_prints_the_command_that_extracts_the_archived_one(
    declared: Inventory, tmp_path: Path, place: str
) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        for name, secret in (("old", OLD_KEY), ("new", NEW_KEY)):
            path = f"/registry/secrets/shop/{name}"
            snapshots.put(member, path, encrypt(path.encode(), b"k8s\0{}", secret))
        snapshots.commit(member)
    kubernetes = tmp_path / "master-1/etc/kubernetes"
    keys = kubernetes / "pki/encryption.yaml"
    keys.write_text(configuration(rule(OLD_KEY)))
    (kubernetes / "manifests/etcd.yaml").write_text(
        etcd_manifest(snapshots.INSTALLED_VERSION, tmp_path / "data", member)
    )
    command = ("kube-apiserver", f"--encryption-provider-config={keys}")
    server = manifest("kube-apiserver", mount(str(keys.parent)), command=command)
    (kubernetes / "manifests/kube-apiserver.yaml").write_text(server)
    key, recipient = make_age_key(tmp_path / "my key.txt")
    archive = await save_archive(declared, tmp_path / "backups", recipient)
    keys.write_text(configuration(rule(NEW_KEY)))

    async with open_cluster(declared) as cluster:
        refusal = (await plan_put_back(cluster, place + archive.path, key, REVERT)).refusal

    assert refusal is not None
    assert "could no longer read 1 object" in refusal.message
    # An ordinary user who runs the tests stands in for the master's root, and has no sudo.
    command = render_after()(refusal.tasks[0].step).replace("sudo sh -c", "sh -c")
    script = f"umask 0; age() {{ {AGE_DECRYPT} }}; {command}"
    printed = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout
    copy = Path(printed.strip())
    assert copy.read_text() == configuration(rule(OLD_KEY))
    assert copy.stat().st_mode & 0o777 == 0o600


async def test_newest_archive_with_the_mistake_leads_to_the_one_before(declared: Inventory, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    key, recipient = make_age_key(tmp_path / "key.txt")
    manifest = tmp_path / "master-1/etc/kubernetes/manifests/etcd.yaml"
    (tmp_path / "data/member/snap").mkdir(parents=True)
    (tmp_path / "data/member/snap/db").touch()
    manifest.write_text(etcd_manifest(snapshots.INSTALLED_VERSION, tmp_path / "data", member))
    earlier = await save_archive(declared, tmp_path / "backups", recipient, "2026-11-22T03:00:07Z")
    manifest.write_text("not: [a manifest")
    await save_archive(declared, tmp_path / "backups", recipient)
    async with open_cluster(declared) as cluster:
        refusal = (await plan_put_back(cluster, f"{tmp_path}/backups/", key)).refusal
        assert refusal is not None
        assert f"archive of {AT_UTC} already has that mistake" in refusal.message
        assert refusal.next_step == suggest_retry(from_=earlier.path)
        choices = (await plan_put_back(cluster, earlier.path, key)).choices
        assert choices["master-1"][str(manifest)].is_written
