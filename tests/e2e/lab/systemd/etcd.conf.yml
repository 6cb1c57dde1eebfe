# etcd's configuration file. When it is used, etcd ignores the unit's other settings.
name: @HOST@
data-dir: /mnt/master-pd/etcd/default
wal-dir: /mnt/master-pd/etcd/wal
listen-peer-urls: https://@ADDRESS@:2380
listen-client-urls: https://@ADDRESS@:2379,https://127.0.0.1:2379
initial-advertise-peer-urls: https://@ADDRESS@:2380
advertise-client-urls: https://@ADDRESS@:2379
initial-cluster: "@INITIAL_CLUSTER@"
initial-cluster-token: systemd-lab
initial-cluster-state: new
# With a configuration file, etcd 3.4 disables its gateway unless the file enables it.
enable-grpc-gateway: true
heartbeat-interval: 200
election-timeout: 1500
client-transport-security:
  cert-file: /etc/etcd/pki/server.crt
  key-file: /etc/etcd/pki/server.key
  client-cert-auth: true
  trusted-ca-file: /etc/etcd/pki/ca.crt
peer-transport-security:
  cert-file: /etc/etcd/pki/peer.crt
  key-file: /etc/etcd/pki/peer.key
  client-cert-auth: true
  trusted-ca-file: /etc/etcd/pki/ca.crt
