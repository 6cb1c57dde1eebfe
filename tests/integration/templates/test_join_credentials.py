"""The sponsor packs the shared keys, and the new master installs them."""

import shutil

from tests.integration.templates.host import FakeHost


def test_new_master_gets_the_ca_and_the_encryption_configuration(host: FakeHost) -> None:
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
    assert (pki / "ca.crt").read_text() == "ca.crt"
    assert encryption.read_text() == "keys.yaml"
    assert encryption.stat().st_mode & 0o777 == 0o640
