"""Upgrade the control plane with `kubeadm upgrade`, one master after another. The kubelets keep their version."""

import json
from collections.abc import Sequence

import yaml

from harness.commands import each
from harness.lab.hosts import Host
from harness.real.build import Versions, programs
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.images import pod_images
from harness.real.kubeadm import import_images

_KUBEADM = "/usr/local/bin/kubeadm"
"""The new kubeadm. It comes first in PATH, because the old one is mounted read-only."""
_CONFIG = "/root/upgrade.yaml"


def upgrade_masters(real: RealCluster, masters: Sequence[Host], target: Versions) -> None:
    built = programs(target)
    images = pod_images(target, built)
    each(masters, lambda host: import_images(real.machines, host, images))
    _choose_etcd(real, target.etcd)
    for host in masters:
        command = "apply" if host == masters[0] else "node"
        log_progress(f"kubeadm upgrade {command} on {host.name}")
        real.machines.write(host.name, _KUBEADM, built["kubeadm"].read_bytes(), mode="755")
        real.machines.write(host.name, _CONFIG, _configuration(target))
        real.machines.exec(host.name, [_KUBEADM, "upgrade", command, "--config", _CONFIG])
    real.wait_healthy()


def cluster_configuration(real: RealCluster) -> str:
    return str(real.objects("configmaps")["kube-system/kubeadm-config"]["data"]["ClusterConfiguration"])


def _choose_etcd(real: RealCluster, version: str) -> None:
    """Change the tag that the lab has pinned, or kubeadm would leave etcd on its version."""
    configuration = yaml.safe_load(cluster_configuration(real))
    configuration["etcd"]["local"]["imageTag"] = f"{version}-0"
    patch = json.dumps({"data": {"ClusterConfiguration": yaml.safe_dump(configuration)}})
    real.kubectl("patch", "configmap", "kubeadm-config", "--namespace=kube-system", "--patch", patch)


def _configuration(target: Versions) -> str:
    common = {"ignorePreflightErrors": ["all"], "imagePullPolicy": "Never", "skipPhases": ["addon"]}
    document = {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "UpgradeConfiguration",
        "apply": {**common, "kubernetesVersion": f"v{target.kubernetes}", "forceUpgrade": True},
        "node": common,
    }
    return json.dumps(document)
