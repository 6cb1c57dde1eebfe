# A kubeadm cluster: three control plane nodes with stacked etcd, and two workers.
# kublr.yml explains every key. This file explains only the keys that differ.

format: 1
cluster: prod-2
distribution: kubeadm

policies:
  volumes: none
  workers:
    restart: if-needed     # restarts kubelet if its state is stale; `reboot` reboots each machine, without a drain

defaults:
  user: ops
  key: ~/.ssh/prod-2

masters:
  settings:
    # These are the defaults. Set a key only if a host differs.
    units:
      kubelet: kubelet
    paths:
      manifests: /etc/kubernetes/manifests
      # data: /var/lib/etcd                    # default: the host path of --data-dir in etcd's manifest
  hosts:
    cp-1: {address: 10.30.0.11}
    cp-2: {address: 10.30.0.12}
    cp-3:
      address: 10.30.0.13
      # advertise_address: 10.31.0.13          # for `join` of an empty machine; default: from its route to the masters

workers:
  hosts:
    node-1: {address: 10.30.0.21}
    node-2: {address: 10.30.0.22}
