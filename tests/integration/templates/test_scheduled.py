"""The scheduled backup script is atomic, skips hosts that a run holds, and always keeps the newest backup."""

import asyncio
import contextlib
import subprocess
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from hashlib import sha256
from pathlib import Path

import pytest

from harness import snapshots
from harness.kubernetes_objects import object_bytes, pod_bytes
from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.core.backups.catalog import FileFingerprint, ScheduledBackupMetadata
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import backups, read_metadata, read_status, run, script, write_backup
from tests.support import builders

UID = "0b8f4c0e-5f0e-4f4e-9a39-4a3c1f3f1c55"
SECRET = "bm90aGluZyBidXQgYSBzZWNyZXQga2V5ISE="
ENCRYPTION = f"""resources:
  - resources: [secrets]
    providers:
      - aescbc:
          keys:
            - name: key2
              secret: {SECRET}
            - name: "key1"
              secret: {SECRET}
      - identity: {{}}
"""


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("scheduled")
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, directory / "data"):
        snapshots.put(member, "/registry/pods/a", b"x")
        return snapshots.save(member, directory / "snapshot.db")


def test_backup_is_complete_private_and_recorded(host: FakeHost, snapshot: Path) -> None:
    assert run(host, script(host, snapshot)) == 0
    (name,) = backups(host)
    path = host.root / "backups" / name
    assert path.read_bytes() == snapshot.read_bytes()
    assert path.stat().st_mode & 0o777 == 0o600
    assert path.parent.stat().st_mode & 0o777 == 0o700
    assert read_status(host, ".good").split()[1:] == [
        str(path.stat().st_size),
        read_status(host, ".good").split()[2],
        path.stem,
    ]
    assert read_status(host, ".last").split()[1] == "good"
    assert not list(path.parent.glob(".work*"))


@contextlib.contextmanager
def serving(host: FakeHost, api: ApiServerFacts) -> Iterator[tuple[dict[str, HostFacts], str]]:
    """Run the first master's member. Yield the facts of all masters and the cluster ID."""
    (member,) = snapshots.members("etcd0")
    facts = builders.masters()["master-1"]
    assert facts.member.config is not None
    etcd = replace(
        facts.member.config, peer_url=member.peer_url, address=member.peer_address, client_url=member.client_url
    )
    with snapshots.running(member, host.root / "etcd"):
        namespace = object_bytes("v1", "Namespace", "", "kube-system", UID)
        snapshots.put(member, "/registry/namespaces/kube-system", namespace)
        for node, tag in (("a", "v1.34.3"), ("bb", "v1.34.3"), ("c", "v1.33.4")):
            pod = pod_bytes("kube-apiserver", node, tag)
            snapshots.put(member, f"/registry/pods/kube-system/kube-apiserver-{node}", pod)
        cluster_id = snapshots.request(member.peer_port, "GET", "/members").cluster_id
        yield builders.masters() | {"master-1": builders.altered(facts, config=etcd, api=api)}, cluster_id


def test_metadata_matches_that_of_a_laptop_backup(host: FakeHost, snapshot: Path) -> None:
    """Fields that need the snapshot's pages are omitted. The paths contain shell and JSON metacharacters."""
    config, key, absent = (host.root / name for name in ("encryption.yaml", """a 'key' "b" $(c).pub""", "absent"))
    config.write_text(ENCRYPTION)
    key.write_text("public\n")
    api = ApiServerFacts(client_ca=str(absent), service_account_keys=(str(key),), encryption=str(config))
    with serving(host, api) as (all_facts, cluster_id):
        path = script(host, snapshot, all_facts)
        assert run(host, path) == 0
    (name,) = backups(host)
    taken_at = datetime.strptime(name, "prod-1-%Y%m%dt%H%M%Sz.db").strftime("%Y-%m-%dT%H:%M:%SZ")
    fingerprint = sha256(f"{SECRET}\n".encode()).hexdigest()[:12]
    assert read_metadata(host) == ScheduledBackupMetadata(
        cluster="prod-1",
        taken_at_utc=taken_at,
        host="master-1",
        member="etcd0",
        etcd_version=snapshots.INSTALLED_VERSION,
        cluster_id=cluster_id,
        shared_files={str(file): sha256(file.read_bytes()).hexdigest() for file in (key, config)},
        encryption_keys=("aescbc key2", "aescbc key1", "identity"),
        key_fingerprints=tuple(KeyFingerprint(key=f"aescbc key{number}", fingerprint=fingerprint) for number in (2, 1)),
        kube_system_uid=UID,
        kubernetes_versions=("1.33.4", "1.34.3"),
        snapshot=FileFingerprint(size_bytes=snapshot.stat().st_size, sha256=sha256(snapshot.read_bytes()).hexdigest()),
    )
    assert SECRET not in path.read_text() + (host.root / "backups" / name).with_suffix(".json").read_text()


def test_version_of_a_unit_is_that_of_the_backups_day(host: FakeHost, snapshot: Path) -> None:
    masters = builders.masters()
    api = ApiServerFacts(flags=(("secure-port", "6443"),), version="1.33.4")
    masters["master-1"] = replace(masters["master-1"], pods=(), api=api)
    program = host.programs / "kube-apiserver"
    program.write_text("echo Kubernetes v1.34.3")  # with `#!`, it would count as a wrapper
    program.chmod(0o755)
    host.program("systemctl", f"echo 'ExecStart={{ path={program} ; }}'")
    host.program("curl", "exit 7")
    assert run(host, script(host, snapshot, masters)) == 0
    assert read_metadata(host).kubernetes_versions == ("1.34.3",)


def test_unavailable_metadata_is_omitted(host: FakeHost, snapshot: Path) -> None:
    """The member is unreachable, and there is no API server manifest."""
    assert run(host, script(host, snapshot)) == 0
    metadata = read_metadata(host)
    assert (metadata.etcd_version, metadata.cluster_id, metadata.shared_files, metadata.encryption_keys) == (
        "",
        "",
        {},
        (),
    )
    assert metadata.snapshot.size_bytes == snapshot.stat().st_size


def test_backup_succeeds_without_metadata(host: FakeHost, snapshot: Path) -> None:
    path = script(host, snapshot)
    host.program("kublr", f'cp {snapshot} "$4"; mkdir {host.root}/backups/.facts.prod-1.master-1')
    assert run(host, path) == 0
    assert len(backups(host)) == 1
    assert list((host.root / "backups").glob("*.json")) == []
    assert read_status(host, ".last").split()[1] == "good"


def test_backup_directory_lists_scheduled_backups_as_good(host: FakeHost, snapshot: Path) -> None:
    assert run(host, script(host, snapshot)) == 0
    stored = asyncio.run(BackupDirectory(host.root / "backups").list_backups("prod-1"))
    assert [backup.good for backup in stored] == [True]
    assert [f"{backup.name}.db" for backup in stored] == backups(host)


def test_damaged_snapshot_is_discarded(host: FakeHost, snapshot: Path, tmp_path: Path) -> None:
    damaged = tmp_path / "damaged.db"
    damaged.write_bytes(snapshot.read_bytes()[:-40] + bytes(40))
    assert run(host, script(host, damaged)) == 1
    assert backups(host) == []
    assert list((host.root / "backups").glob("*.json")) == []
    assert "failed the safety snapshot is damaged" in read_status(host, ".last")
    assert read_status(host, ".good") == ""


@pytest.mark.parametrize("name", ["claim", "hold"])
def test_backup_is_skipped_while_run_holds_host(host: FakeHost, snapshot: Path, name: str) -> None:
    (host.state / name).write_text("x")
    assert run(host, script(host, snapshot)) == 0
    assert backups(host) == []
    assert "skipped" in read_status(host, ".last")


@pytest.mark.parametrize(("keep", "keep_days"), [(3, None), (None, 4)])
def test_retention_removes_excess_and_old_backups_only(
    host: FakeHost, snapshot: Path, keep: int | None, keep_days: int | None
) -> None:
    directory = host.root / "backups"
    oldest, *_ = [write_backup(directory, time.time() - days * 86400) for days in (5, 3, 1)]
    for name in ("prod-10-20200101t000000z", "mine"):
        for suffix in (".db", ".json"):
            (directory / f"{name}{suffix}").write_bytes(oldest.with_suffix(suffix).read_bytes())
    Path(f"{oldest}.mine.db").write_text("x")
    before = set(directory.iterdir())
    assert run(host, script(host, snapshot, keep=keep, keep_days=keep_days)) == 0
    assert before - set(directory.iterdir()) == {oldest, oldest.with_suffix(".json")}


def test_backups_of_empty_cluster_do_not_evict_those_of_real_cluster(host: FakeHost, snapshot: Path) -> None:
    """The data disk was not mounted, so etcd started a new cluster. One backup has no known cluster."""
    for day, uid in enumerate(("real", "real", "", UID, UID), 1):
        write_backup(host.root / "backups", day * 86400, uid)
    with serving(host, ApiServerFacts()) as (all_facts, _):
        assert run(host, script(host, snapshot, all_facts, keep=1)) == 0
    assert [name[7:15] for name in backups(host)[:-1]] == ["19700102", "19700103"]


def test_last_backup_is_kept_regardless_of_age(host: FakeHost, snapshot: Path) -> None:
    path = script(host, snapshot, keep=1, keep_days=1)
    assert run(host, path) == 0
    assert len(backups(host)) == 1
    assert read_metadata(host).snapshot.size_bytes == snapshot.stat().st_size


def test_future_dated_backups_evict_nothing(host: FakeHost, snapshot: Path) -> None:
    for days in (-1, 1, 2):
        write_backup(host.root / "backups", time.time() + days * 86400)
    assert run(host, script(host, snapshot, keep=2)) == 0
    assert len(backups(host)) == 4


def test_backup_is_discarded_if_run_claims_host_meanwhile(host: FakeHost, snapshot: Path) -> None:
    path = script(host, snapshot)
    host.program("kublr", f'cp {snapshot} "$4"; touch {host.state}/claim')
    assert run(host, path) == 0
    assert backups(host) == []
    assert "skipped" in read_status(host, ".last")


def test_backup_waits_for_an_etcd_that_is_yet_to_start(host: FakeHost, snapshot: Path) -> None:
    path = script(host, snapshot)
    path.write_text(f"sleep() {{ touch {host.root}/up; }}\n{path.read_text()}")
    host.program("curl", "exit 7")
    host.program("kublr", f'[ -e {host.root}/up ] && cp {snapshot} "$4"')
    assert run(host, path) == 0
    assert len(backups(host)) == 1
    host.program("kublr", "echo refused; exit 1")
    path.write_text(path.read_text().replace("wait_s=300", "wait_s=1"))
    assert run(host, path) == 1
    assert "failed refused" in read_status(host, ".last")


@pytest.mark.every_shell
@pytest.mark.parametrize(("is_sharing", "count"), [(True, 4), (False, 2)])
def test_retention_leaves_the_backups_of_a_master_that_shares_the_directory(
    host: FakeHost, snapshot: Path, is_sharing: bool, count: int
) -> None:
    """Without the peer's record, its backups are copies that nobody else would delete."""
    path = script(host, snapshot, keep=2)
    path.write_text(path.read_text().replace("peers=''", "peers='master-2'"))
    for hours in range(1, 5):
        metadata = write_backup(host.root / "backups", time.time() - hours * 3600).with_suffix(".json")
        metadata.write_text(metadata.read_text().replace('"host":"master-1"', f'"host": "master-{hours % 2 + 1}"'))
    if is_sharing:
        (host.root / "backups/.last.prod-1.master-2").touch()
        for number in range(2500):  # more names than one argument can hold
            (host.root / f"backups/prod-1-20200101t{number:06}z.json").write_text('"host": "master-2"')
    assert run(host, path) == 0
    assert len(backups(host)) == count


def test_mount_point_of_the_installation_must_stay_mounted(host: FakeHost, snapshot: Path) -> None:
    mounted = host.look("backup/is_ready.sh", folder=host.root / "backups").stdout.strip()
    assert Path(mounted).is_mount()
    text = script(host, snapshot).read_text()
    path = host.root / "backup-prod-1.sh"
    for recorded, unmounted in ((mounted, []), (host.root, [str(host.root)])):
        path.write_text(text.replace("# mount: /", f"# mount: {recorded}"))
        assert host.facts("observe/timer.sh", files=[path])["unmounted"].splitlines() == unmounted


def test_only_own_files_are_removed(host: FakeHost, snapshot: Path) -> None:
    mine, theirs = script(host, snapshot), host.root / "other.timer"
    theirs.write_text("[Timer]\n")
    host.program("systemctl", "exit 0")
    assert host.act("commit/end-timer.sh", files=(theirs, mine)).returncode == 3
    assert theirs.exists()
    assert host.act("commit/end-timer.sh", files=(mine,)).returncode == 0
    assert not mine.exists()


def test_concurrent_runs_take_one_backup(host: FakeHost, snapshot: Path) -> None:
    path = script(host, snapshot)
    host.program("kublr", f'sleep 1; cp {snapshot} "$4"')
    running = [subprocess.Popen((*host.shell, str(path)), stdout=subprocess.PIPE) for _ in range(2)]
    outputs = [process.communicate(timeout=30)[0].decode() for process in running]
    assert sorted("another" in text for text in outputs) == [False, True]
    assert len(backups(host)) == 1


def test_backup_is_flushed_with_gnu_sync_beside_uutils(host: FakeHost, snapshot: Path) -> None:
    host.program("gnusync", "")
    host.program("sync", "")
    assert run(host, script(host, snapshot)) == 0
    assert {call.split()[0] for call in host.calls} == {"kublr", "curl", "gnusync"}
