"""The backups of a master that does not respond are unknown, not absent."""

import os
import subprocess
import sys
from pathlib import Path

import yaml

from harness.ports import free_ports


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
