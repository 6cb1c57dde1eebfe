"""Replace a kubeadm master by a machine that has only the packages, and judge its join."""

from dataclasses import replace

import asyncssh
import yaml

from harness.commands import run
from harness.lab.hosts import Host, Keys
from harness.real.build import programs
from harness.real.cluster import RealCluster
from harness.real.images import pod_images
from harness.real.kubeadm import import_images


def reinstall(real: RealCluster, host: Host) -> None:
    """Destroy the host, and boot an empty one with a new host key."""
    destroy(real, host)
    boot_empty(real, host)


def destroy(real: RealCluster, host: Host) -> None:
    run(["docker", "rm", "--force", "--volumes", real.machines.container(host.name)])


def wipe(real: RealCluster, host: Host) -> None:
    """Leave only the packages. Unlike a new container, this one has the cgroup that its kubelet's settings name."""
    lost = (
        *("/etc/kubernetes/*", "/etc/haproxy", "/etc/systemd/system/orchestrator-*", "/var/lib/orchestrator"),
        *("/var/lib/kubelet/*.yaml", "/var/lib/kubelet/*.env", "/var/lib/kubelet/pki"),
        *("/var/lib/etcd/member", "/var/lib/etcd/.kr-*", "/root/etcd.bak", "/srv/backups"),
    )
    real.machines.shell(host.name, f"systemctl stop kubelet && rm -rf {' '.join(lost)}")
    real.machines.kill(host.name)
    real.machines.wake(host.name)


def boot_empty(real: RealCluster, host: Host) -> None:
    machines = real.machines
    built = programs(real.versions)
    keys = Keys(
        login=asyncssh.read_private_key(real.folder / "id_ed25519"),
        host_keys={host.name: asyncssh.generate_private_key("ssh-ed25519")},
    )
    machines.create(host, keys, {f"/usr/bin/{name}": built[name] for name in ("kubelet", "kubeadm", "kubectl")})
    machines.wake(host.name)
    import_images(machines, host, pod_images(real.versions, built))


def trust_host_key(real: RealCluster, host: str) -> None:
    known_hosts = real.folder / "known_hosts"
    address = real.machines.addresses[host]
    others = [line for line in known_hosts.read_text().splitlines() if line.split()[0] != address]
    key = real.machines.read(host, "/etc/ssh/ssh_host_ed25519_key.pub").decode()
    known_hosts.write_text("\n".join((*others, f"{address} {key}")))


def assert_all_masters_vote(real: RealCluster) -> None:
    members = real.etcdctl("member", "list")["members"]
    assert sorted(member["name"] for member in members) == [host.name for host in real.hosts.masters]
    assert not any(member.get("isLearner") for member in members)
    real.wait_healthy()


def with_masters(old: RealCluster, masters: tuple[Host, ...]) -> RealCluster:
    """Name these masters in the inventory."""
    hosts = replace(old.hosts, masters=masters, servers=masters)
    new = replace(old, machines=replace(old.machines, hosts=hosts))
    inventory = yaml.safe_load(new.inventory.read_text())
    inventory["masters"]["hosts"] = {host.name: {"address": new.machines.addresses[host.name]} for host in masters}
    new.inventory.write_text(yaml.safe_dump(inventory))
    return new
