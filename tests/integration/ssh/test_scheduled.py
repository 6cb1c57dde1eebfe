"""A scheduled backup that the real `age` encrypts, for the keys that the command line accepts."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from orchestrator.adapters.age import read_public_keys
from orchestrator.adapters.stores.packed import decrypt
from tests.integration.templates.host import SHELLS, FakeHost
from tests.integration.templates.scheduled import run, script
from tests.support.age_keys import CORPUS


@pytest.fixture
def host(tmp_path: Path) -> FakeHost:
    return FakeHost(tmp_path / "host", SHELLS["dash"]).prepare()


def test_each_recipient_reads_a_scheduled_backup(host: FakeHost, tmp_path: Path) -> None:
    ssh, key = tmp_path / "id_ed25519", tmp_path / "key.txt"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "it's me", "-f", ssh], check=True)
    public = subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True, text=True).stderr.split()[-1]
    keys = read_public_keys([public, f"{ssh}.pub"])
    words = tuple(word for each in keys for word in ("-r", each))
    assert host.look("backup/is_ready.sh", folder="/var/backups", recipients=words).returncode == 0
    assert run(host, script(host, CORPUS, encrypt_to=keys)) == 0
    (path,) = (host.root / "backups").glob("*.db.age")
    for identity in (ssh, key):
        decrypt(path, tmp_path / "decrypted", identity, path.name)
        assert (tmp_path / "decrypted").read_bytes() == CORPUS.read_bytes()
        (tmp_path / "decrypted").unlink()


def test_a_key_that_age_refuses_is_told(host: FakeHost) -> None:
    refused = host.look("backup/is_ready.sh", folder="/var/backups", recipients=("-r", "age1wrong"))
    assert refused.returncode == 1
    assert "age1wrong" in refused.stdout
