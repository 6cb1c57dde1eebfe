"""Build the host facts of a master whose etcd is a systemd unit."""

from pathlib import Path

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.distros import SYSTEMD

LAB = Path(__file__).parents[2] / "e2e/lab/systemd"


CLUSTER = {f"master-{number}": f"https://10.40.0.1{number}:2380" for number in (1, 2, 3)}


INITIAL_CLUSTER = ",".join(f"{name}={url}" for name, url in CLUSTER.items())


MASTER_UNITS = ("etcd.service", "kube-apiserver.service", "kube-scheduler.service")


def text(name: str) -> str:
    """Return a configuration file of the lab, filled in for the first master."""
    content = (LAB / name).read_text()
    for key, value in (("HOST", "master-1"), ("ADDRESS", "10.40.0.11"), ("INITIAL_CLUSTER", INITIAL_CLUSTER)):
        content = content.replace(f"@{key}@", value)
    return content


def busctl_output(*words: str, environment: str = "as 0", user: str = "etcd", root: str = "") -> str:
    """Return busctl's output for a unit with this command line."""
    argv = " ".join(f'"{word}"' for word in words)
    start = f'a(sasbttttuii) 1 "{words[0]}" {len(words)} {argv} false 1795 12 0 0 4711 0 0'
    lines = (start, environment, 'a(sb) 1 "/etc/default/etcd" true', f's "{user}"', 's ""', f's "{root}"')
    return "\n".join(lines)


DEBIAN = busctl_output(
    "/usr/bin/etcd",
    "$DAEMON_ARGS",
    environment='as 3 "DAEMON_ARGS=" "ETCD_NAME=master-1" "ETCD_DATA_DIR=/var/lib/etcd/default"',
)


def host(role: Role = Role.MASTER) -> Host:
    return Host(name="master-1", role=role, address="10.40.0.11", node="master-1")


def read(
    role: Role = Role.MASTER,
    installed: tuple[str, ...] = MASTER_UNITS,
    facts: dict[str, str] | None = None,
    **extra_facts: str,
) -> HostFacts:
    states = "\n\n".join(f"Id={unit}\nLoadState=loaded\nActiveState=active" for unit in installed)
    defaults = {"etcd_unit": DEBIAN, "etcd_environment_1": text("etcd.default"), "owner": "101:102\n", "units": states}
    return SYSTEMD.read_host(host(role), defaults | (facts or {}) | extra_facts, 0.0)


def fault(facts: HostFacts) -> str:
    (finding,) = facts.faults
    return finding.what
