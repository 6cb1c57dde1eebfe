"""Kill a worker, and decide who wins the race that follows a restore."""

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import yaml

from harness.commands import each, run
from harness.real.addons.install import CNI_CONFIG, MASTER, OPERATOR_GATE, configure_cni
from harness.real.cluster import RealCluster

_CTR = ("ctr", "--namespace", "k8s.io")


def power_off(real: RealCluster, worker: str) -> None:
    """Cut the worker's power. Kubernetes notices after about 50 s, unless ``mark_unready`` tells it."""
    real.machines.kill(worker)


def power_on(real: RealCluster, worker: str) -> None:
    """Boot the worker, unless it is running. This does not need the API, and does not wait for any pod."""
    (container,) = json.loads(run(["docker", "inspect", real.machines.container(worker)]))
    if not container["State"]["Running"]:
        _remove_cgroups(container["Id"])
        real.machines.wake(worker)


def replace_worker(real: RealCluster, worker: str, node: str) -> None:
    """Drain and reset the worker, and join it as another Node: a stand-in for a new machine."""
    inventory = yaml.safe_load(real.inventory.read_text())
    entry = inventory["workers"]["hosts"][worker]
    old = entry.get("node", worker)
    real.kubectl("drain", old, "--ignore-daemonsets", "--delete-emptydir-data")
    real.machines.exec(worker, ["kubeadm", "reset", "--force"])
    real.machines.shell(worker, f"rm -rf {CNI_CONFIG} /var/lib/cni; ip link del cni0; ip link del flannel.1")
    real.kubectl("delete", "node", old)
    join = real.machines.shell(MASTER, "kubeadm token create --print-join-command").split()
    real.machines.exec(worker, [*join, "--node-name", node, "--ignore-preflight-errors=all"])
    real.wait(lambda: real.kubectl("get", "node", node, "--output=jsonpath={.spec.podCIDR}"), f"pod CIDR of {node}")
    configure_cni(real.machines, worker, node)
    real.kubectl("wait", f"node/{node}", "--for=condition=Ready", "--timeout=300s")
    entry["node"] = node
    real.inventory.write_text(yaml.safe_dump(inventory))


def _remove_cgroups(container_id: str) -> None:
    """On cgroup v1 the pods' empty groups outlive their host, and would delay its next kubelet by minutes."""
    for root in Path("/sys/fs/cgroup").glob(f"*/{container_id}"):
        for group in sorted(root.glob("**/"), reverse=True):
            with suppress(FileNotFoundError):
                group.rmdir()


def mark_unready(real: RealCluster, worker: str) -> None:
    """Mark a dead worker and its pods as not ready now, as the node controller would after its grace period."""
    _set_ready(real, "Unknown", "node", worker)
    pods = [pod["metadata"] for pod in real.objects("pods").values() if pod["spec"].get("nodeName") == worker]
    each(pods, lambda pod: _set_ready(real, "False", "pod", pod["name"], "--namespace", pod["namespace"]))


def _set_ready(real: RealCluster, status: str, *target: str) -> None:
    patch = {"status": {"conditions": [{"type": "Ready", "status": status}]}}
    real.kubectl("patch", *target, "--subresource=status", "--patch", json.dumps(patch))


@contextmanager
def operator_stopped(real: RealCluster) -> Iterator[None]:
    """Keep CloudNativePG's operator from running during the block, even across a restore. This does not need the API.

    Its webhooks are down too, so only the status of a Cluster can be changed. A restore waits five minutes for the
    operator, so leave the block while the restore is still running.
    """
    real.machines.write(MASTER, OPERATOR_GATE, "")
    try:
        _signal(real, MASTER, 'labels."io.kubernetes.pod.namespace"==cnpg-system', "SIGKILL")
        yield
    finally:
        real.machines.exec(MASTER, ["rm", OPERATOR_GATE])


@contextmanager
def pod_paused(real: RealCluster, host: str, pod: str) -> Iterator[None]:
    """Suspend the pod's processes during the block. This does not need the API.

    A restore waits two minutes for a worker's unready pods, so leave the block while the restore is still running.
    """
    selector = f'labels."io.kubernetes.pod.name"=={pod}'
    _signal(real, host, selector, "SIGSTOP")
    try:
        yield
    finally:
        _signal(real, host, selector, "SIGCONT")


def kill_pod(real: RealCluster, host: str, pod: str) -> None:
    """Kill the pod's containers, which kubelet then restarts. This does not need the API."""
    _signal(real, host, f'labels."io.kubernetes.pod.name"=={pod}', "SIGKILL")


@contextmanager
def pods_without_api(real: RealCluster, host: str) -> Iterator[None]:
    """Reject new connections from the host's pods to the API during the block."""
    rule = ("FORWARD", "-p", "tcp", "--syn", "--dport", "6443", "-j", "REJECT")
    real.machines.exec(host, ["iptables", "--insert", *rule])
    try:
        yield
    finally:
        real.machines.exec(host, ["iptables", "--delete", *rule])


def _signal(real: RealCluster, host: str, selector: str, signal: str) -> None:
    """Send a signal to all processes of the selected containers."""
    without_sandboxes = f'{selector},labels."io.cri-containerd.kind"==container'
    for container in real.machines.exec(host, [*_CTR, "containers", "list", "--quiet", without_sandboxes]).split():
        # This fails for a container that has already exited.
        real.machines.succeeds(host, [*_CTR, "tasks", "kill", "--all", "--signal", signal, container])
