"""A master that survives a rebuild gets the new endpoint in its kubeconfigs, and an undo takes that back."""

from tests.integration.templates.host import SHELLS, FakeHost

SERVERS = {"admin": "10.0.0.1", "kubelet": "[fd00::1]", "scheduler": "10.0.0.11"}


def test_only_a_lost_server_is_replaced(tmp_path):
    host = FakeHost(tmp_path, SHELLS["dash"]).prepare()
    host.hold()
    folder = tmp_path / "kubernetes"
    folder.mkdir()
    for name, server in SERVERS.items():
        (folder / f"{name}.conf").write_text(f"    server: https://{server}:6443\n")
        (folder / f"{name}.conf").chmod(0o600)

    def texts():
        return {path.name: path.read_text().split()[1] for path in folder.glob("[a-z]*")}

    before = texts()
    for _ in range(2):
        result = host.act("commit/kubeconfigs.sh", folder=folder, heirs=("10.0.0.1=10.1.0.1", "[fd00::1]=[fd01::1]"))
        assert result.returncode == 0, result
    assert texts() == before | {"admin.conf": "https://10.1.0.1:6443", "kubelet.conf": "https://[fd01::1]:6443"}
    assert (folder / "admin.conf").stat().st_mode & 0o777 == 0o600

    host.program("systemctl", "true")
    assert host.act("commit/old-files.sh", undone=host.run, units=()).returncode == 0
    assert texts() == before
    assert len(list(folder.iterdir())) == len(SERVERS)
