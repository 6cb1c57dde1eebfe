"""`fleet` on two real clusters that have one name."""

import json
from contextlib import ExitStack

import pytest

from harness.laptop import Laptop
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane, master_inventory
from harness.sshd import Sshd

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def inventories(tmp_path_factory):
    """The second cluster is created after the first has a backup in `older`."""
    with ExitStack() as stack:
        paths = []
        for name in ("first", "second"):
            folder = tmp_path_factory.mktemp(name)
            plane = stack.enter_context(ControlPlane(folder, build_kubernetes(Versions())))
            server = Sshd.make(folder / "sshd")
            stack.callback(server.stop)
            paths.append(master_inventory(plane, server, folder))
            fleet(folder, "backup", [paths[-1]], "older")
        yield paths


def fleet(folder, action, inventories, backups):
    group = {"inventories": list(map(str, inventories)), "backups": str(backups)}
    (folder / "fleet.yml").write_text(json.dumps({"format": 1, "clusters": [group]}))
    home = folder / f"home-{len(list(folder.glob('home-*')))}"
    return json.loads(Laptop(home, None).run("fleet", action, folder / "fleet.yml", "--json").out)["clusters"]


def test_both_are_backed_up_and_called_bad(inventories, tmp_path):
    assert [row["verdict"] for row in fleet(tmp_path, "backup", inventories, "shared")] == ["bad", "bad"]
    stored = [json.loads(path.read_text()) for path in tmp_path.glob("shared/*.json")]
    assert len({metadata["snapshot"]["kube_system_uid"] for metadata in stored}) == 2


def test_second_way_to_one_cluster_is_no_conflict(inventories, tmp_path):
    twin = json.loads(inventories[0].read_text())
    (tmp_path / "ssh_config").write_text("")
    twin["masters"]["hosts"]["m1"]["config"] = str(tmp_path / "ssh_config")
    (tmp_path / "twin.yml").write_text(json.dumps(twin))
    rows = fleet(tmp_path, "backup", [inventories[0], tmp_path / "twin.yml"], "shared")
    assert [row["verdict"] for row in rows] == ["good", "good"]


def test_check_finds_in_the_store_that_the_data_was_lost(inventories, tmp_path):
    first, second = inventories
    (emptied,) = fleet(tmp_path, "check", [second], first.parent / "older")
    (unread,) = fleet(tmp_path, "check", [second], tmp_path / "missing")
    assert "No restore is needed" not in emptied["what"]
    assert "No restore is needed" in unread["what"]
    assert "were not read" in unread["what"]
