"""The real `age` encrypts scheduled backups to the keys that the command line accepts."""

import subprocess
from pathlib import Path

import pytest

from orchestrator.adapters.stores.age import read_public_keys
from orchestrator.adapters.stores.codec import decrypt
from tests.integration.templates.host import SHELLS, FakeHost
from tests.integration.templates.scheduled import run, script
from tests.support.age_keys import CORPUS


@pytest.fixture
def host(tmp_path: Path) -> FakeHost:
    return FakeHost(tmp_path / "host", SHELLS["dash"]).prepare()


def test_each_recipient_can_decrypt_scheduled_backup(host: FakeHost, tmp_path: Path) -> None:
    ssh_key, key = tmp_path / "id_ed25519", tmp_path / "key.txt"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "it's me", "-f", ssh_key], check=True)
    public = subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True, text=True).stderr.split()[-1]
    keys = read_public_keys([public, f"{ssh_key}.pub"])
    age_args = tuple(word for public_key in keys for word in ("-r", public_key))
    assert host.look("backup/is_ready.sh", folder="/var/backups", recipients=age_args).returncode == 0
    assert run(host, script(host, CORPUS, encrypt_to=keys)) == 0
    (path,) = (host.root / "backups").glob("*.db.age")
    for identity in (ssh_key, key):
        decrypt(path, tmp_path / "decrypted", identity, path.name)
        assert (tmp_path / "decrypted").read_bytes() == CORPUS.read_bytes()
        (tmp_path / "decrypted").unlink()


def test_key_that_age_refuses_is_reported(host: FakeHost) -> None:
    refused = host.look("backup/is_ready.sh", folder="/var/backups", recipients=("-r", "age1wrong"))
    assert refused.returncode == 1
    assert "age1wrong" in refused.stdout
