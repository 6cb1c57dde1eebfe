"""Build the host facts of a master that kubespray has set up."""

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.distros import KUBEADM
from tests.unit.distros.pods import part, pod_facts

SSL = "/etc/ssl/etcd/ssl"


ENV = f"""ETCD_DATA_DIR=/var/lib/etcd
ETCD_ADVERTISE_CLIENT_URLS=https://10.50.0.11:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.50.0.11:2380
ETCD_INITIAL_CLUSTER_STATE=existing
ETCD_LISTEN_CLIENT_URLS=https://10.50.0.11:2379,https://127.0.0.1:2379
ETCD_ELECTION_TIMEOUT=5000
ETCD_HEARTBEAT_INTERVAL=250
ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
ETCD_LISTEN_PEER_URLS=https://10.50.0.11:2380
ETCD_NAME=etcd1
ETCD_PROXY=off
ETCD_INITIAL_CLUSTER=etcd1=https://10.50.0.11:2380,etcd2=https://10.50.0.12:2380,etcd3=https://10.50.0.13:2380

# TLS settings
ETCD_TRUSTED_CA_FILE={SSL}/ca.pem
ETCD_CERT_FILE={SSL}/member-node1.pem
ETCD_KEY_FILE={SSL}/member-node1-key.pem
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_TRUSTED_CA_FILE={SSL}/ca.pem
ETCD_PEER_CERT_FILE={SSL}/member-node1.pem
ETCD_PEER_KEY_FILE={SSL}/member-node1-key.pem
"""
"""The content that kubespray writes to /etc/etcd.env."""


WRAPPER = f"""#!/bin/bash
/usr/bin/docker run \\
  --restart=on-failure:5 \\
  --env-file=/etc/etcd.env \\
  --net=host \\
  -v /etc/ssl/certs:/etc/ssl/certs:ro \\
  -v /srv/ssl:{SSL}:ro \\
  -v /srv/etcd:/var/lib/etcd:rw \\
    --memory=0 \\
  --name=etcd1 \\
  quay.io/coreos/etcd:v3.5.25 \\
  /usr/local/bin/etcd \\
  "$@"
"""
"""The script that kubespray's deployment type `docker` installs as /usr/local/bin/etcd."""


CONTROL = {f"{name}.yaml": part(name) for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler")}


def unit(*words: str) -> str:
    """Return busctl's output for a unit with this command line and kubespray's environment file."""
    argv = " ".join(f'"{word}"' for word in words)
    start = f'a(sasbttttuii) 1 "{words[0]}" {len(words)} {argv} false 1795 12 0 0 4711 0 0'
    return "\n".join((start, "as 0", 'a(sb) 1 "/etc/etcd.env" true', 's "root"', 's ""', 's ""'))


def read(
    role: Role = Role.MASTER,
    units: tuple[str, ...] = ("etcd", "kubelet"),
    files: dict[str, str] = CONTROL,
    **extra_facts: str,
) -> HostFacts:
    host = Host(name="node1", role=role, address="10.50.0.11", node="node1")
    states = "\n\n".join(f"Id={name}.service\nLoadState=loaded\nActiveState=active" for name in units)
    unit_facts = {"etcd_unit": unit("/usr/local/bin/etcd"), "etcd_environment_1": ENV, "units": states}
    return KUBEADM.read_host(host, pod_facts(files) | unit_facts | extra_facts, 0.0)
