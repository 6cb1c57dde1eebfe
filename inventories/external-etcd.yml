# kubeadm with an external etcd: etcd is a systemd unit, and the control plane runs as static pods.
# kubespray uses the same layout.
# kublr.yml explains every key. This file explains only the keys that differ.

format: 1
cluster: prod-4
distribution: kubeadm      # detects on each host whether etcd is a static pod or a unit

policies:
  volumes: none
  workers:
    restart: if-needed     # restarts kubelet if its state is stale; `reboot` reboots each machine, without a drain

defaults:
  user: ops
  key: ~/.ssh/prod-4

masters:                   # every host with an etcd member
  settings:
    # These are the defaults. Set a key only if a host differs. A unit that a host lacks is skipped on that host.
    units:
      etcd: etcd
      kubelet: kubelet
    paths:
      manifests: /etc/kubernetes/manifests
      # data: /var/lib/etcd                    # default: read from the unit and its environment files
      # certificates: /etc/ssl/etcd/ssl        # default: read from the same files
  hosts:
    etcd-1: {address: 10.50.0.11}
    etcd-2: {address: 10.50.0.12}
    etcd-3: {address: 10.50.0.13}

api_servers:               # hosts with an API server but no etcd member, if there are any
  hosts:
    cp-1: {address: 10.50.0.14}
    cp-2: {address: 10.50.0.15}

workers:
  hosts:
    node-1: {address: 10.50.0.21}
    node-2: {address: 10.50.0.22}
