"""The host query detects etcd in a systemd unit, including kubespray's wrapper around `docker run`."""

import pytest

from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.distros import KUBEADM
from tests.integration.templates.host import FakeHost
from tests.unit.distros.kubespray_host import ENV, WRAPPER, unit

BINARY = "\x7fELF\x02\x01"


def declare(host: FakeHost) -> Host:
    paths = Paths(state=f"{host.root}/state", manifests=f"{host.root}/manifests", hosts=f"{host.root}/hosts")
    return Host(name="node1", role=Role.MASTER, address="10.50.0.11", node="node1", paths=paths)


def read_host(host: FakeHost, text: str, environment: str):
    """Return the facts of a host whose etcd unit runs a file with this text, and has this environment file."""
    (host.root / "etcd.env").write_text(environment)
    (host.root / "etcd").write_text(text.replace("/etc/etcd.env", f"{host.root}/etcd.env"))
    properties = unit(f"{host.root}/etcd").replace("/etc/etcd.env", f"{host.root}/etcd.env")
    host.program("busctl", f"case $1 in call) echo 'o \"/unit\"' ;; *) cat <<'EOF'\n{properties}\nEOF\nesac")
    host.program(
        "systemctl",
        f"""case "$*" in
*LoadState,User*) printf "LoadState=loaded\nEnvironmentFiles={host.root}/etcd.env (ignore_errors=yes)\n" ;;
*Id*) printf 'Id=etcd.service\\nLoadState=loaded\\nActiveState=active\\n' ;;
esac""",
    )
    declared = declare(host)
    query = KUBEADM.host_query(declared)
    return KUBEADM.read_host(declared, host.facts(query.file, **query.values), 0.0)


def test_commented_out_configuration_file_is_ignored(host: FakeHost) -> None:
    (host.root / "new.yml").write_text("name: new\ndata-dir: /srv/new\n")
    facts = read_host(host, BINARY, f"# ETCD_CONFIG_FILE=/etc/old.yml\nETCD_CONFIG_FILE={host.root}/new.yml\n")
    assert facts.faults == ()
    assert facts.member.config.data == "/srv/new"


@pytest.mark.parametrize("text", [WRAPPER, BINARY], ids=["script", "binary"])
def test_unit_may_run_wrapper_script_or_binary(host: FakeHost, text: str) -> None:
    facts = read_host(host, text, ENV)
    assert facts.faults == ()
    etcd = facts.member.config
    assert etcd is not None
    data = "/srv/etcd" if text == WRAPPER else "/var/lib/etcd"
    assert (etcd.member, etcd.data, bool(etcd.program)) == ("etcd1", data, text != WRAPPER)


def test_environment_files_are_read_from_a_pattern_with_a_space(host: FakeHost) -> None:
    (host.root / "my settings").mkdir()
    for name in ("a", "b"):
        (host.root / f"my settings/{name}.env").write_text(f"ETCD_NAME={name}")
    files = f"EnvironmentFiles={host.root}/my settings/*.env (ignore_errors=no)"
    host.program("systemctl", f"printf 'LoadState=loaded\\n{files}\\n'")
    host.program("busctl", "exit 1")
    query = KUBEADM.host_query(declare(host))
    facts = host.facts(query.file, **query.values)
    assert [facts[f"etcd_environment_{number}"].strip() for number in (1, 2)] == ["ETCD_NAME=a", "ETCD_NAME=b"]
