"""`init` writes a complete inventory from the address of one master."""

import shutil

from harness.lab.hosts import MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from orchestrator.adapters.config.inventory_file import load_inventory


def test_init_finds_every_host(fresh: Lab, laptop: Laptop) -> None:
    """`check` accepts the generated inventory unchanged and reports no problem."""
    declared = load_inventory(fresh.inventory)
    (laptop.home / ".ssh").mkdir(parents=True)
    shutil.copy(fresh.folder / "known_hosts", laptop.home / ".ssh")
    address = declared.host(MASTERS[1].name).address

    written = laptop.run("init", f"root@{address}", "--key", fresh.folder / "id_ed25519", "--name", "lab")

    assert written.code == 0, written
    generated = load_inventory(laptop.home / "orchestrator.yml")
    assert (generated.cluster, generated.distribution) == ("lab", "kublr")
    assert {(host.name, host.address, host.role) for host in generated.hosts} == {
        (host.name, host.address, host.role) for host in declared.hosts
    }
    checked = laptop.run("check")
    assert checked.code == 0, checked
