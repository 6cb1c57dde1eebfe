"""The first inventory: one master's address is enough."""

from __future__ import annotations

import shutil

from orchestrator.adapters.inventory_file import load_inventory
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop


def test_init_finds_every_host(fresh: Lab, laptop: Laptop) -> None:
    """`check` takes the new file as it is, and finds nothing wrong."""
    declared = load_inventory(fresh.inventory)
    (laptop.home / ".ssh").mkdir(parents=True)
    shutil.copy(fresh.folder / "known_hosts", laptop.home / ".ssh")
    address = declared.host(MASTERS[1].name).address

    written = laptop.run("init", f"root@{address}", "--key", fresh.folder / "id_ed25519", "--name", "lab")

    assert written.code == 0, written
    found = load_inventory(laptop.home / "orchestrator.yml")
    assert (found.cluster, found.distribution) == ("lab", "kublr")
    assert {(host.name, host.address, host.role) for host in found.hosts} == {
        (host.name, host.address, host.role) for host in declared.hosts
    }
    checked = laptop.run("check")
    assert checked.code == 0, checked
