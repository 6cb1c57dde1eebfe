"""The facts of a master whose etcd is a systemd unit."""

from __future__ import annotations

from pathlib import Path

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.distros import SYSTEMD

LAB = Path(__file__).parents[2] / "e2e/lab/systemd"


CLUSTER = {f"master-{number}": f"https://10.40.0.1{number}:2380" for number in (1, 2, 3)}


LISTED = ",".join(f"{name}={url}" for name, url in CLUSTER.items())


HERE = ("etcd.service", "kube-apiserver.service", "kube-scheduler.service")


def text(name: str) -> str:
    """A file of the lab's, as on its first master."""
    found = (LAB / name).read_text()
    for key, value in (("HOST", "master-1"), ("ADDRESS", "10.40.0.11"), ("INITIAL_CLUSTER", LISTED)):
        found = found.replace(f"@{key}@", value)
    return found


def told(*words: str, environment: str = "as 0", user: str = "etcd", root: str = "") -> str:
    """What busctl prints for a unit with this command line."""
    argv = " ".join(f'"{word}"' for word in words)
    start = f'a(sasbttttuii) 1 "{words[0]}" {len(words)} {argv} false 1795 12 0 0 4711 0 0'
    lines = (start, environment, 'a(sb) 1 "/etc/default/etcd" true', f's "{user}"', 's ""', f's "{root}"')
    return "\n".join(lines)


DEBIAN = told(
    "/usr/bin/etcd",
    "$DAEMON_ARGS",
    environment='as 3 "DAEMON_ARGS=" "ETCD_NAME=master-1" "ETCD_DATA_DIR=/var/lib/etcd/default"',
)


def host(role: Role = Role.MASTER) -> Host:
    return Host(name="master-1", role=role, address="10.40.0.11", node="master-1")


def read(
    role: Role = Role.MASTER, there: tuple[str, ...] = HERE, facts: dict[str, str] | None = None, **more: str
) -> HostFacts:
    states = "\n\n".join(f"Id={unit}\nLoadState=loaded\nActiveState=active" for unit in there)
    given = {"etcd_unit": DEBIAN, "etcd_environment_1": text("etcd.default"), "owner": "101:102\n", "units": states}
    return SYSTEMD.read_host(host(role), given | (facts or {}) | more, 0.0)


def fault(view: HostFacts) -> str:
    (found,) = view.faults
    return found.what
