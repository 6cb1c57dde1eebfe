"""The sponsor packs the shared keys, and the new master installs them."""

import shutil
from pathlib import Path

import pytest

from tests.integration.templates.host import FakeHost


def install_keys(host: FakeHost) -> tuple[Path, Path]:
    pki = host.root / "pki"
    encryption = host.root / "enc/keys.yaml"
    for path in (pki / "ca.crt", encryption):
        path.parent.mkdir()
        path.write_text(path.name)
    encryption.chmod(0o640)
    shared = {"pki": pki, "encryption": encryption, "files": ("ca.crt",)}
    assert host.act("stage/credentials.sh", **shared).returncode == 0

    for directory in (pki, encryption.parent, host.folder / "credentials"):
        shutil.rmtree(directory)
    (host.folder / "credentials.settings").write_text("kubeadm.json {}\npatches/etcd.json []\n")
    host.program("kubeadm", "")
    installed = host.act("stage/kubeadm.sh", endpoint="cp:6443", token_id="abcdef", **shared)
    assert installed.returncode == 0, installed.stderr
    return pki, encryption


def test_new_master_gets_the_ca_and_the_encryption_configuration(host: FakeHost) -> None:
    pki, encryption = install_keys(host)
    assert (pki / "ca.crt").read_text() == "ca.crt"
    assert encryption.read_text() == "keys.yaml"
    assert encryption.stat().st_mode & 0o777 == 0o640


@pytest.mark.parametrize(
    ("written", "left"),
    [
        ("pki/own.key", {"own.key"}),
        ("enc/keys.yaml", {"keys.yaml"}),
        ("pki/apiserver.crt", {"apiserver.crt", "ca.crt", "keys.yaml"}),
    ],
)
def test_cancelled_join_deletes_only_its_own_unused_keys(host: FakeHost, written: str, left: set[str]) -> None:
    pki, encryption = install_keys(host)
    (host.root / written).write_text("the operator's")
    assert host.act("release/uninstall.sh", undone=host.run, pki=pki).returncode == 0
    assert {path.name for path in (*pki.iterdir(), *encryption.parent.iterdir()) if path.is_file()} == left
