format: 1
cluster: lab
distribution: kublr
policies:
  volumes: none
  workers:
    restart: none
defaults:
  key: id_ed25519
  known_hosts:
  - known_hosts
  config: none
masters:
  hosts:
    master-1:
      address: 172.30.77.11
      user: ops
    master-2:
      address: 172.30.77.12
      user: root
    master-3:
      address: 172.30.77.13
      user: admin
      sudo: password
workers:
  settings:
    user: root
  hosts:
    worker-1:
      address: 172.30.77.21
    worker-2:
      address: 172.30.77.22
