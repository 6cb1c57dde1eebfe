# A minimal inventory for a Kublr cluster. kublr.yml, in the same directory, shows every setting.
format: 1
cluster: prod-1
distribution: kublr

policies:
  volumes: pause
  workers:
    restart: services   # restarts kubelet; `reboot` reboots each machine, without a drain

masters:
  hosts:
    master-1: {address: 10.20.0.11}
    master-2: {address: 10.20.0.12}
    master-3: {address: 10.20.0.13}
