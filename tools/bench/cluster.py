"""The cluster that the outage benchmark restores: the lab, its logins and one large snapshot."""

from __future__ import annotations

import hashlib
import os
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from tests.e2e.lab.commands import each, run
from tests.e2e.lab.hosts import DATA, MASTERS
from tests.e2e.lab.lab import REPOSITORY, Lab
from tests.support.snapshots import make_snapshot, status

SNAPSHOTS = REPOSITORY / ".lab" / "snapshots"
STAGED = "/root/snapshot.db"
KEYS, VALUE_BYTES = 100_000, 3900  # two pages of bbolt hold two such values: 412 MB


@dataclass(frozen=True, slots=True)
class Login:
    """How the inventory logs in to a master. ``become`` is the command prefix that makes it root."""

    user: str
    address: str
    become: str
    password: str


@dataclass(frozen=True, slots=True)
class Cluster:
    """The lab, and the revision and HashKV that each member must report after a restore from ``snapshot``."""

    lab: Lab
    inventory: Path
    logins: dict[str, Login]
    snapshot: Path
    sha256: str
    revision: int
    hash_kv: int

    @property
    def password_file(self) -> Path:
        return self.lab.folder / "sudo-password"

    @property
    def ssh_options(self) -> tuple[str, ...]:
        return (
            "-F", "none", "-i", str(self.lab.folder / "id_ed25519"), "-o", "IdentitiesOnly=yes",
            "-o", f"UserKnownHostsFile={self.lab.folder / 'known_hosts'}",
        )  # fmt: skip

    def reset(self) -> None:
        """Reset every master to the same data and files, and flush them to disk."""
        self.lab.reset()
        os.sync()

    def expecting_current_data(self) -> Cluster:
        """Return a copy that expects the cluster's current data instead of the snapshot's."""
        current = self.lab.hashkv(MASTERS[0].name)
        return replace(self, revision=current.revision, hash_kv=current.hash)


def seed_cluster(lab: Lab, data: Path | None = None) -> Cluster:
    """Seed the lab with ``data`` or a large generated snapshot, take a backup, and copy it to every master."""
    lab.seed(data or make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES))
    snapshot = lab.backup(MASTERS[0].name, lab.folder / "backup.db")
    each(MASTERS, lambda host: run(["docker", "cp", str(snapshot), f"{lab.container(host.name)}:{STAGED}"]))
    revision = int(status(snapshot)["revision"])
    with snapshot.open("rb") as file:
        sha256 = hashlib.file_digest(file, "sha256").hexdigest()
    inventory = yaml.safe_load(lab.inventory.read_text())
    return Cluster(
        lab=lab,
        inventory=masters_only(lab, inventory),
        logins=_logins(lab, inventory["masters"]["hosts"]),
        snapshot=snapshot,
        sha256=sha256,
        revision=revision,
        # The expected hash comes from etcd itself, before the restore and independently of the product.
        hash_kv=lab.hashkv(MASTERS[0].name, revision).hash,
    )


def masters_only(lab: Lab, inventory: dict[str, Any]) -> Path:
    """Write an inventory without workers, which are not part of the outage and would only prolong the rounds."""
    masters = {key: value for key, value in inventory.items() if key != "workers"}
    masters["policies"] = {"volumes": "none"}
    masters["defaults"] = {
        "key": str(lab.folder / "id_ed25519"),
        "known_hosts": [str(lab.folder / "known_hosts")],
        "config": "none",
    }
    path = lab.folder / "masters.yml"
    path.write_text(yaml.safe_dump(masters))
    return path


def _logins(lab: Lab, hosts: dict[str, dict[str, str]]) -> dict[str, Login]:
    password = (lab.folder / "sudo-password").read_text().strip()
    logins = {}
    for name, settings in hosts.items():
        wants_password = settings.get("sudo") == "password"
        become = "" if settings["user"] == "root" else "sudo -k -S -p '' " if wants_password else "sudo -n "
        logins[name] = Login(settings["user"], settings["address"], become, password if wants_password else "")
    return logins


def old_data_path() -> str:
    """Return the path at which the scripted steps and the playbook keep the old data."""
    return f"{DATA}.before"
