"""Install the cluster and its add-ons. Their manifests come from kubeadm and Go's module cache."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from harness.commands import each
from harness.lab.hosts import Host
from harness.real import kubeadm
from harness.real.addons.images import (
    ADDONS_IMAGE,
    CNPG,
    CNPG_MODULE,
    FLANNEL,
    FLANNEL_MODULE,
    IMAGE_FILES,
    addon_images,
)
from harness.real.build import SOURCES, Versions, module_folder
from harness.real.hosts import TIMEOUT_S, Hosts, Machines, log_progress

Manifest = dict[str, Any]

HERE = Path(__file__).parent
MASTER = "master-1"
WORKERS = ("worker-1", "worker-2", "worker-3")
OPERATOR_GATE = "/var/lib/real/operator/closed"
"""While this file exists on the master, a new container of the operator waits."""
CNI_CONFIG = "/etc/cni/net.d/10-bridge.conflist"
_VXLAN_MTU = 1450
_COREFILE = """.:53 {
    errors
    health {
        lameduck 5s
    }
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        ttl 30
    }
    loadbalance
}
"""


def _bring_up(machines: Machines, versions: Versions, images: Path) -> None:
    archive = addon_images(versions)
    each(machines.hosts.all, lambda host: _isolate(machines, host.name))
    kubeadm.bring_up(machines, versions, images)
    log_progress("importing the add-ons' images on every host")
    each(machines.hosts.nodes, lambda host: kubeadm.import_images(machines, host, archive))
    _install_addons(machines)


def _install_addons(machines: Machines) -> None:
    configuration = _kubectl(
        machines,
        "get",
        "--namespace=kube-system",
        "configmap/kubeadm-config",
        "--output=jsonpath={.data.ClusterConfiguration}",
    )
    pod_subnet = yaml.safe_load(configuration)["networking"]["podSubnet"]
    log_progress("starting kube-proxy and flannel")
    _install(machines, _kube_proxy(machines, configuration) + _flannel(pod_subnet))
    each(machines.hosts.nodes, lambda host: configure_cni(machines, host.name, host.name))
    # Otherwise both CoreDNS pods would go to the first Node that is ready.
    _kubectl(machines, "wait", "nodes", "--all", "--for=condition=Ready", f"--timeout={TIMEOUT_S}s")
    log_progress("starting CoreDNS, CloudNativePG and the clients")
    clients = _parse((HERE / "clients.yml").read_text())
    _install(machines, _coredns(machines, configuration) + _operator() + clients)


def _isolate(machines: Machines, host: str) -> None:
    """Keep the host's traffic inside the lab, now and after every boot, and remove its default pod network."""
    machines.write(host, "/etc/real-subnet", f"{machines.subnet}.0/24\n")
    for name, folder in (("isolate.sh", "/usr/local/lib/real"), ("real-isolate.service", "/etc/systemd/system")):
        machines.write(host, f"{folder}/{name}", (HERE / "host" / name).read_bytes(), mode="644")
    machines.exec(host, ["systemctl", "enable", "--now", "real-isolate.service"])
    machines.exec(host, ["rm", CNI_CONFIG])
    machines.exec(host, ["systemctl", "restart", "containerd.service"])


def configure_cni(machines: Machines, host: str, node: str) -> None:
    """Set up the bridge plugin as flannel's CNI plugin would, which Debian does not have."""
    subnet = _kubectl(machines, "get", "node", node, "--output=jsonpath={.spec.podCIDR}")
    bridge = {
        "type": "bridge",
        "bridge": "cni0",
        "isDefaultGateway": True,
        "hairpinMode": True,
        "mtu": _VXLAN_MTU,
        "ipam": {"type": "host-local", "ranges": [[{"subnet": subnet}]]},
    }
    machines.write(host, CNI_CONFIG, json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}))


def _kube_proxy(machines: Machines, configuration: str) -> list[Manifest]:
    manifests = _kubeadm_addon(machines, "kube-proxy", configuration)
    data = _find(manifests, "ConfigMap")["data"]
    settings = yaml.safe_load(data["config.conf"])
    # With these settings kube-proxy does not write to /proc/sys, so it does not need to be privileged.
    settings["conntrack"] |= {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"}
    settings["iptables"]["localhostNodePorts"] = False
    data["config.conf"] = yaml.safe_dump(settings)
    container = _use_lab_image(_pod_spec(manifests, "DaemonSet"))
    container["securityContext"] = {"capabilities": {"add": ["NET_ADMIN"]}}
    return manifests


def _flannel(pod_subnet: str) -> list[Manifest]:
    manifests = _parse((module_folder(FLANNEL, FLANNEL_MODULE) / "Documentation" / "kube-flannel.yml").read_text())
    network = {"Network": pod_subnet, "Backend": {"Type": "vxlan"}}
    _find(manifests, "ConfigMap")["data"] = {"net-conf.json": json.dumps(network)}
    pod = _pod_spec(manifests, "DaemonSet")
    del pod["initContainers"]  # they install flannel's CNI plugin
    container = _use_lab_image(pod)
    container["command"] = ["flanneld"]
    return manifests


def _coredns(machines: Machines, configuration: str) -> list[Manifest]:
    manifests = _kubeadm_addon(machines, "coredns", configuration)
    _find(manifests, "ConfigMap")["data"]["Corefile"] = _COREFILE
    container = _use_lab_image(_pod_spec(manifests, "Deployment"))
    container["command"] = ["coredns"]
    return manifests


def _operator() -> list[Manifest]:
    """Return CloudNativePG's manifests. The operator runs on the master, so it outlives any worker."""
    manifests = _parse((module_folder(CNPG, CNPG_MODULE) / "releases" / f"cnpg-{CNPG.version}.yaml").read_text())
    pod = _pod_spec(manifests, "Deployment")
    pod["nodeSelector"] = {"kubernetes.io/hostname": MASTER}
    pod["tolerations"] = [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}]
    container = _use_lab_image(pod)
    del container["resources"]["limits"]
    container["readinessProbe"] |= {"periodSeconds": 2, "timeoutSeconds": 5}
    for variable in container["env"]:
        if variable["name"] == "OPERATOR_IMAGE_NAME":
            variable["value"] = ADDONS_IMAGE

    folder = str(Path(OPERATOR_GATE).parent)
    pod["volumes"].append({"name": "gate", "hostPath": {"path": folder, "type": "DirectoryOrCreate"}})
    container["volumeMounts"].append({"name": "gate", "mountPath": folder})
    container["command"] = ["sh", "-c", f'while [ -e {OPERATOR_GATE} ]; do sleep 1; done; exec /manager "$@"', "sh"]
    del container["startupProbe"], container["livenessProbe"]  # they would kill a container that waits
    return manifests


def _kubeadm_addon(machines: Machines, name: str, configuration: str) -> list[Manifest]:
    path = "/root/addons.yaml"
    machines.write(MASTER, path, configuration)
    return _parse(
        machines.exec(MASTER, ["kubeadm", "init", "phase", "addon", name, "--config", path, "--print-manifest"])
    )


def _parse(text: str) -> list[Manifest]:
    return [manifest for manifest in yaml.safe_load_all(text) if manifest]


def _find(manifests: list[Manifest], kind: str) -> Manifest:
    (found,) = (manifest for manifest in manifests if manifest["kind"] == kind)
    return found


def _pod_spec(manifests: list[Manifest], kind: str) -> Manifest:
    return _find(manifests, kind)["spec"]["template"]["spec"]


def _use_lab_image(pod: Manifest) -> Manifest:
    """Give the pod's only container the lab's image, and return that container."""
    (container,) = pod["containers"]
    container.update(image=ADDONS_IMAGE, imagePullPolicy="Never")
    return container


def _install(machines: Machines, manifests: list[Manifest]) -> None:
    """Apply the manifests, and wait until their pods are ready."""
    document = json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests})
    _kubectl(machines, "apply", "--server-side", "--filename=-", stdin=document.encode())
    for manifest in manifests:
        if manifest["kind"] in ("DaemonSet", "Deployment"):
            metadata = manifest["metadata"]
            _kubectl(
                machines, "rollout", "status", "--namespace", metadata["namespace"], manifest["kind"], metadata["name"]
            )


def _kubectl(machines: Machines, *arguments: str, stdin: bytes = b"") -> str:
    return machines.exec(MASTER, ["kubectl", "--kubeconfig", kubeadm.ADMIN, *arguments], stdin)


LAYOUT = replace(
    kubeadm.LAYOUT,
    name="addons",
    bring_up=_bring_up,
    hosts=replace(Hosts.stacked(1), workers=tuple(Host(name, number) for number, name in enumerate(WORKERS, 21))),
    sources=(
        Path(__file__),
        HERE / "images.py",
        HERE / "clients.yml",
        SOURCES / CNPG.module / f"{CNPG.version}.mod",
        SOURCES / "coredns" / "main.go",
        *IMAGE_FILES,
        *(HERE / "host").iterdir(),
    ),
)
