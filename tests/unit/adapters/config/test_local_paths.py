"""Paths on the laptop, in inventories and fleet files."""

import pytest

from orchestrator.adapters.config.fleet_file import load_fleet
from orchestrator.adapters.config.inventory_file import load_inventory
from tests.unit.core.inventory.faults_table import GOOD


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("$HOME/file", "home/file"),
        ("${HOME}/file", "home/file"),
        ("~/$TEAM/file", "home/ops/file"),
        ("$TEAM/file", "ops/file"),
        ("$UNSET/file", "$UNSET/file"),
        ("real$TEAM", "real$TEAM"),
    ],
)
def test_variables_are_expanded_unless_the_name_exists(written, expected, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("TEAM", "ops")
    monkeypatch.delenv("UNSET", raising=False)
    (tmp_path / "real$TEAM").touch()
    settings = f"key: '{written}', known_hosts: '{written}', config: '{written}'"
    (tmp_path / "cluster.yml").write_text(GOOD.replace("user: ops", settings))
    (tmp_path / "fleet.yml").write_text(f"format: 1\nclusters: [{{inventories: '{written}', backups: '{written}'}}]")
    host = load_inventory(tmp_path / "cluster.yml").masters[0]
    (cluster,) = load_fleet(tmp_path / "fleet.yml")
    paths = {host.key, *host.known_hosts, host.config, cluster.inventory, cluster.policy.backups}
    assert paths == {str(tmp_path / expected)}
