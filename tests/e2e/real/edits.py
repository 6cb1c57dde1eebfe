"""Change kubeadm's masters as operators do, without telling kubeadm, and judge whether a new master has it all."""

import json
from base64 import b64encode

import yaml

from harness.real.cluster import RealCluster

_FLAGS = {
    "etcd": {"quota-backend-bytes": str(4 << 30)},
    "kube-apiserver": {
        "enable-admission-plugins": "NodeRestriction,ExtendedResourceToleration",
        "audit-log-path": "/var/log/edited/audit.log",
    },
}
ENCRYPTION = "/etc/kubernetes/pki/encryption.yaml"
_ENCRYPTION_FLAG = f"--encryption-provider-config={ENCRYPTION}"
_TAINT = {"key": "rack", "value": "old", "effect": "PreferNoSchedule"}


def edit_settings(real: RealCluster, host: str) -> None:
    """Edit the manifests, which restarts their pods. kubelet takes its new flags when it next starts."""
    machines = real.machines
    for component, flags in _FLAGS.items():
        path = f"/etc/kubernetes/manifests/{component}.yaml"
        pod = yaml.safe_load(machines.read(host, path))
        (container,) = pod["spec"]["containers"]
        kept = [word for word in container["command"] if word[2:].partition("=")[0] not in flags]
        container["command"] = kept + [f"--{name}={value}" for name, value in flags.items()]
        mount = {"name": "edited", "mountPath": "/var/log/edited"}
        if mount not in container["volumeMounts"]:
            container["volumeMounts"].append(mount)
            source = {"path": "/var/log/edited", "type": "DirectoryOrCreate"}
            pod["spec"]["volumes"].append({"name": "edited", "hostPath": source})
        machines.write(host, path, yaml.safe_dump(pod))
    # On cgroup v1, the flag that is already there keeps the host's pods inside its container's cgroup.
    own = machines.shell(host, "cat /etc/default/kubelet || echo KUBELET_EXTRA_ARGS=").strip()
    machines.write(host, "/etc/default/kubelet", " ".join((own, *_kubelet_flags(real, host))) + "\n")


def encrypt(real: RealCluster, host: str, resource: str, key: bytes) -> None:
    """Make the host's API server encrypt the objects of this resource that it writes from its next start on."""
    providers = [{"aescbc": {"keys": [{"name": "one", "secret": b64encode(key).decode()}]}}, {"identity": {}}]
    configuration = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": [resource], "providers": providers}],
    }
    real.machines.write(host, ENCRYPTION, yaml.safe_dump(configuration))
    path = "/etc/kubernetes/manifests/kube-apiserver.yaml"
    pod = yaml.safe_load(real.machines.read(host, path))
    pod["spec"]["containers"][0]["command"].append(_ENCRYPTION_FLAG)
    real.machines.write(host, path, yaml.safe_dump(pod))


def name_kubelet_certificate(real: RealCluster, host: str) -> None:
    """Name kubelet's serving certificate in its configuration, as hardening guides ask. kubelet then makes none."""
    path = "/var/lib/kubelet/config.yaml"
    configuration = yaml.safe_load(real.machines.read(host, path))
    configuration["tlsCertFile"] = "/var/lib/kubelet/pki/kubelet.crt"
    configuration["tlsPrivateKeyFile"] = "/var/lib/kubelet/pki/kubelet.key"
    real.machines.write(host, path, yaml.safe_dump(configuration))


def shorten_certificates(real: RealCluster, host: str, validity_s: int) -> None:
    """Let kubeadm renew the host's certificates for only this long."""
    configuration = yaml.safe_load(
        real.objects("configmaps")["kube-system/kubeadm-config"]["data"]["ClusterConfiguration"]
    )
    configuration["certificateValidityPeriod"] = f"{validity_s}s"
    real.machines.write(host, "/root/short.yaml", yaml.safe_dump(configuration))
    real.machines.exec(host, ["kubeadm", "certs", "renew", "all", "--config", "/root/short.yaml"])


def is_encrypting(real: RealCluster, host: str) -> bool:
    return _ENCRYPTION_FLAG in _command_line(real, host, "kube-apiserver")


def edit_node(real: RealCluster, host: str) -> None:
    labels = {"node-role.kubernetes.io/ingress": "", "node.kubernetes.io/exclude-from-external-load-balancers": None}
    patch = {"metadata": {"labels": labels}, "spec": {"taints": [_TAINT]}}
    real.kubectl("patch", "node", host, "--type=merge", "--patch", json.dumps(patch))


def assert_has_edits(real: RealCluster, host: str) -> None:
    for component, flags in _FLAGS.items():
        assert {f"--{name}={value}" for name, value in flags.items()} <= _command_line(real, host, component)
    assert set(_kubelet_flags(real, host)) <= _command_line(real, host, "kubelet")
    assert real.machines.succeeds(host, ["test", "-e", "/var/log/edited/audit.log"])
    node = json.loads(real.kubectl("get", "node", host, "--output=json"))
    assert "node-role.kubernetes.io/ingress" in node["metadata"]["labels"]
    assert "node.kubernetes.io/exclude-from-external-load-balancers" not in node["metadata"]["labels"]
    assert [taint for taint in node["spec"]["taints"] if taint["key"] != "node.kubernetes.io/not-ready"] == [_TAINT]


def _kubelet_flags(real: RealCluster, host: str) -> list[str]:
    return ["--max-pods=77", f"--node-ip={real.machines.addresses[host]}"]


def _command_line(real: RealCluster, host: str, program: str) -> set[str]:
    return set(real.machines.exec(host, ["pgrep", "--list-full", "--exact", program]).split())
