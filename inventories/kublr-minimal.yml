# The minimum for a Kublr cluster. kublr.yml, next to it, shows every setting.
format: 1
cluster: prod-1
distribution: kublr

policies:
  volumes: pause
  workers:
    restart: reboot   # each machine, without a drain

masters:
  hosts:
    master-1: {address: 10.20.0.11}
    master-2: {address: 10.20.0.12}
    master-3: {address: 10.20.0.13}
