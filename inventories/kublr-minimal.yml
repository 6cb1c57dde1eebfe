# A minimal inventory for a Kublr cluster. kublr.yml, in the same directory, shows every setting.
format: 1
cluster: prod-1
distribution: kublr

masters: [10.20.0.11, 10.20.0.12, 10.20.0.13]
workers: [10.20.0.21, 10.20.0.22]
