# The lab that `make lab-up` starts. Each master becomes root in a different way.
format: 1
cluster: lab
distribution: kublr

policies:
  volumes: none
  workers: {batch: 1, restart: reboot}

defaults:
  key: ../.lab/id_ed25519
  known_hosts: [../.lab/known_hosts]
  config: none

masters:
  hosts:
    master-1: {address: 172.30.77.11, user: ops}                    # sudo without a password
    master-2: {address: 172.30.77.12, user: root}
    master-3: {address: 172.30.77.13, user: admin, sudo: password}

workers:
  settings: {user: root}
  hosts:
    worker-1: {address: 172.30.77.21}
    worker-2: {address: 172.30.77.22}
