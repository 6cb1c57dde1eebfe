"""`backup status` reports masters that do not respond."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import yaml

from tests.support.ports import free_ports


def test_unreachable_master_is_reported_to_prometheus_and_nagios(tmp_path: Path) -> None:
    inventory, metrics = tmp_path / "prod-1.yml", tmp_path / "prod-1.prom"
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
    words = ("backup", "status", "-i", str(inventory), "--nagios", "--prometheus", str(metrics))
    environment = {"HOME": str(tmp_path), "PATH": os.environ["PATH"]}
    result = subprocess.run(
        [sys.executable, "-m", "orchestrator", *words], env=environment, capture_output=True, text=True, check=False
    )
    assert (result.returncode, "UNKNOWN - no response from master-1" in result.stdout) == (3, True), result
    assert 'etcd_backup_master_up{cluster="prod-1",host="master-1"} 0\n' in metrics.read_text()
