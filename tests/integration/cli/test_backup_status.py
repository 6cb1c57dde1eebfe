"""`backup status` with a master that does not respond, and with nothing but a copy."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import yaml

from harness.ports import free_ports
from harness.s3 import serving_this_process
from orchestrator.app.backups.listing import list_backups
from orchestrator.app.backups.status import StatusRequest, show_copy_status
from orchestrator.app.session.session import Session
from orchestrator.core.backups.wal_archive import merge_coverages
from tests.integration.cli.command import run_forked
from tests.integration.templates.scheduled import write_backup


def run_without_hosts(tmp_path: Path, *words: str) -> subprocess.CompletedProcess[str]:
    inventory = tmp_path / "prod-1.yml"
    masters = {"master-1": {"address": "127.0.0.1", "port": free_ports(1)[0]}}
    workers = {"worker-1": {"address": "127.0.0.1", "port": free_ports(1)[0]}}
    declared = {
        "format": 1,
        "cluster": "prod-1",
        "distribution": "kubeadm",
        "masters": {"hosts": masters},
        "workers": {"hosts": workers},
    }
    inventory.write_text(yaml.safe_dump({**declared, "policies": {"volumes": "none"}}))
    environment = {"HOME": str(tmp_path), "PATH": os.environ["PATH"]}
    argv = [sys.executable, "-m", "orchestrator", *words, "-i", str(inventory)]
    return subprocess.run(argv, env=environment, capture_output=True, text=True, check=False, umask=0o027)


def test_unreachable_master_is_reported_to_prometheus_and_nagios(tmp_path: Path) -> None:
    metrics = tmp_path / "prod-1.prom"
    result = run_without_hosts(tmp_path, "backup", "status", "--nagios", "--prometheus", str(metrics))
    assert result.returncode == 3, result
    assert "no response from master-1" in result.stdout
    assert metrics.stat().st_mode & 0o777 == 0o644
    assert 'etcd_backup_master_up{cluster="prod-1",host="master-1"} 0\n' in metrics.read_text()


def test_latest_blames_the_connection_if_no_master_answers(tmp_path: Path) -> None:
    result = run_without_hosts(tmp_path, "plan", "--snapshot", "latest")
    assert (result.returncode, "no good backup" in result.stderr) == (4, False), result


async def test_copy_shows_the_same_window_and_archives_in_a_directory_and_in_a_bucket(tmp_path: Path) -> None:
    copy, now_s = tmp_path / "copy", int(time.time())
    series, segment = f"000001-20200101t000000z-{0:016x}", f"{0:016x}-{0:016x}"
    backup = write_backup(copy, now_s - 600, base=(series, f"{segment}.wal"))
    secrets = copy / f"{backup.stem}.master-1.secrets.tar.age"
    secrets.write_text("x")
    piece = f"000001-0-1-{time.strftime('%Y%m%dt%H%M%Sz', time.gmtime(now_s - 56))}.gz.age"
    (copy / "wal/pieces" / series / segment).mkdir(parents=True)
    (copy / "wal/pieces" / series / segment / piece).write_text("x")
    with serving_this_process() as s3:
        s3.objects = {f"prod/{path.relative_to(copy)}": path.read_bytes() for path in copy.rglob("*") if path.is_file()}
        for place in (str(copy), "s3://b/prod/"):
            status = (await show_copy_status(StatusRequest("12h", "1d", None, place), Session())).document()
            assert [(each.from_s, each.until_s) for each in status.windows] == [(now_s - 600, now_s - 60)]
            assert (status.verdict, status.secrets_archives) == ("ok", (secrets.name,))
            listing = await list_backups(place, Session())
            assert merge_coverages(listing.coverages.values()) == (status.windows, ())
            assert listing.document().secrets_archives == (secrets.name,)

        s3.policy = lambda action, key: "AccessDenied"
        metrics = tmp_path / "copy.prom"
        await show_copy_status(StatusRequest("12h", "1d", metrics, "s3://b/prod/"), Session())
        assert 'etcd_backup_copy_status{cluster="",location="s3://b/prod/"} 3\n' in metrics.read_text()


def test_empty_copy_is_critical_and_needs_no_inventory(tmp_path: Path) -> None:
    assert run_forked(("backup", "status", tmp_path, "--nagios")).code == 2
    result = run_forked(("backup", "status", tmp_path, "--json"))
    assert result.code == 3
    assert json.loads(result.out)["problems"][0]["next"] == f"orchestrator backup list {tmp_path}"
