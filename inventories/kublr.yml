# A Kublr cluster of three masters and two workers behind a bastion.
#
# For each key, the host's own setting wins, then its group's `settings`, then `defaults`. A key that is not set comes
# from your ssh_config, or has the default in its comment.
# Files on your laptop (key, known_hosts, config) may begin with ~ or be relative to the folder of this file.
# Put no password in this file: the program asks for it when it needs it.
#
# To let your editor explain and check each key, run `orchestrator schema inventory > inventory.schema.json` and make
# the first line of this file a comment with `yaml-language-server: $schema=inventory.schema.json`.

format: 1
cluster: prod-1            # you type this name to confirm a restore
distribution: kublr

policies:
  # A restore of etcd does not change persistent volumes. `none` leaves them as they are. `pause` waits for you while
  # all masters are down, so that you can put the volumes back. There is no default. A hook is a program that puts
  # the volumes back:
  #   volumes:
  #     hook: [/opt/storage/put-back, --all]  # program and arguments, no shell; the plan shows them: no secret here
  #     on: masters                           # on every master as root, all at once; or once, on: laptop
  #     undo: [/opt/storage/take-back]        # abort and rollback run it; without it they ask you
  #     timeout_s: 3600                       # after this time the program is ended
  #     rerunnable: false                     # true: it may run again after it was cut off
  volumes: pause
  # API servers and controllers end before etcd. One that hangs gets SIGTERM again after this many seconds.
  stop_timeout: 3
  # If one master does not answer while all are started: wait for it, or let the others serve if they are a quorum.
  late_master: wait        # or quorum; it counts for a manual restore
  # The run restarts the workers after the restore, because they remember the old etcd's state.
  workers:
    batch: 1               # how many at the same time, or a percentage such as 25%
    restart: reboot        # each machine, without a drain; or pods, services (kubelet), none
    max_failures: 0        # after more failures than this, no new batch begins
    ready_timeout_s: 600   # how long a worker may take until its Node is Ready
  # A manual restore raises the revision, so that every client that watches lists again: by 1000000000 if the etcd
  # tools of all masters can do that. Or a number, or off.
  bump_revision: auto
  # A program on your laptop, run when an attempt has ended; ORCHESTRATOR_REPORT is the path of its report:
  #   notify: [/opt/tell-the-team]

defaults:
  user: ops                # default: from ssh_config, else your own login name
  key: ~/.ssh/prod-1       # the keys of your agent are tried too
  jump: bastion-1          # a host of `bastions` below
  sudo: auto               # `sudo -n`, and a password if that fails. Also: never, password
  known_hosts: [prod-1.known_hosts]   # besides your own known_hosts; host keys are always checked

masters:
  settings:
    # These are the defaults. Set a key only if a host differs.
    units:
      kublr: kublr
      kubelet: kublr-kubelet
      runtime_socket: docker.socket
      # runtime: docker                        # found on the host; set it if Docker's unit has another name
    paths:
      state: /var/lib/orchestrator             # the orchestrator's own files; needs room for the snapshot
      kublr: /opt/kublr/bin/kublr
      manifests: /etc/kubernetes/manifests
      hosts: /etc/hosts
      units: /etc/systemd/system               # systemd's folder for units and drop-ins of the administrator
      # data: /mnt/master-pd/etcd              # looked up by `kublr validate` and in etcd's manifest
      # certificates: /etc/kubernetes/pki      # looked up in etcd's manifest
      # kubeconfig: /etc/kubernetes/admin.conf   # to prove the API servers, too
  hosts:
    master-1:
      address: 10.20.0.11
    master-2:
      address: 10.20.0.12
      port: 2222           # default: from ssh_config, else 22
      user: root           # wins over `ops` of the defaults
    master-3:
      address: master-3.prod-1.example
      node: ip-10-20-0-13  # its name in Kubernetes, if it is not `master-3`
      # Accept this host key and no other; `ssh-keygen -lf` prints it.
      host_key: ["SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"]

workers:
  settings:
    sudo: password         # asked for once, for all hosts that have this line
  hosts:
    worker-1: {address: 10.20.0.21}
    worker-2: {address: "fd00:20::22"}

bastions:
  settings:
    jump: none             # reached directly
    sudo: never            # nothing ever changes on a bastion
    config: none           # do not read ssh_config for these hosts
  hosts:
    bastion-1:
      address: bastion.prod-1.example
      user: jump
