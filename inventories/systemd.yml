# A cluster with etcd as a systemd unit on dedicated hosts, and API servers on other hosts.
# kublr.yml explains every key. This file explains only the keys that differ.

format: 1
cluster: prod-3
distribution: systemd

policies:
  volumes: none
  workers:
    restart: if-needed     # restarts kubelet if its state is stale; `reboot` reboots each machine, without a drain

defaults:
  user: ops
  key: ~/.ssh/prod-3

masters:                   # every host with an etcd member
  settings:
    # These are the defaults. Set a key only if a host differs. A unit that a host lacks is skipped on that host.
    units:
      etcd: etcd
      api_server: kube-apiserver
      controller_manager: kube-controller-manager
      scheduler: kube-scheduler
    paths:
      units: /etc/systemd/system
      # data: /var/lib/etcd                    # default: from --data-dir, ETCD_DATA_DIR or the configuration file
      # certificates: /etc/etcd/pki            # default: from the same sources
      # kubeconfig: /etc/kubernetes/admin.conf   # used to verify the API servers
  hosts:
    etcd-1: {address: 10.40.0.11}
    etcd-2: {address: 10.40.0.12}
    etcd-3: {address: 10.40.0.13}

api_servers:               # hosts with an API server but no etcd member, if there are any
  hosts:
    api-1: {address: 10.40.0.14}
    api-2: {address: 10.40.0.15}

workers:
  settings:
    units: {kubelet: kubelet}
  hosts:
    node-1: {address: 10.40.0.21}
    node-2: {address: 10.40.0.22}
