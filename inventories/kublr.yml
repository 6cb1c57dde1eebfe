# A Kublr cluster of three masters and two workers behind a bastion. Kublr is a commercial Kubernetes distribution;
# most of these keys apply to kubeadm and systemd too.
#
# For each key, the host's own setting wins, then its group's `settings`, then `defaults`. A key that is not set comes
# from your ssh_config, or has the default in its comment.
# Files on your laptop (key, known_hosts, config) may start with ~ or be relative to the directory of this file.
# Do not put passwords in this file. The orchestrator prompts for a password when it needs one.
#
# To let your editor explain and check each key, run `orchestrator schema inventory > inventory.schema.json` and make
# the first line of this file a comment with `yaml-language-server: $schema=inventory.schema.json`.

format: 1
cluster: prod-1            # you type this name to confirm a restore
distribution: kublr

policies:
  # A restore of etcd does not change persistent volumes. `none` leaves them as they are. `pause` waits for you while
  # all masters are down, so that you can restore the volumes. The default is `none`.
  # Alternatively, specify a hook, which is a program that restores the volumes:
  #   volumes:
  #     hook: [/opt/storage/put-back, --all]  # runs without a shell; shown in the plan, so include no secrets
  #     on: masters                           # `masters`: as root on all masters at once; `laptop`: once, locally
  #     undo: [/opt/storage/take-back]        # run by abort and rollback; if unset, they ask you to undo the hook
  #     timeout_s: 3600                       # the hook is killed after this many seconds
  #     rerunnable: false                     # whether the hook may run again after an interruption
  volumes: pause
  # API servers and controllers are stopped before etcd. One that hangs gets SIGTERM again after this many seconds.
  stop_timeout: 3
  # If a master is unreachable during the outage, `wait` waits for it, and `quorum` continues if the others form
  # a quorum.
  late_master: wait        # applies only to a manual restore, which uses etcd's own tool instead of Kublr's agent
  # The run restarts the workers after the restore, because they still cache state from the old etcd.
  workers:
    batch: 1               # the number of workers to restart at once, or a percentage such as 25%
    restart: services      # restarts kubelet; also: if-needed, pods, none, and reboot (without a drain)
    max_failures: 0        # after more failures than this, no new batch starts
    ready_timeout_s: 600   # how long a worker may take until its Node is Ready
  # Pods that are not in the snapshot are terminated, each with its grace period.
  pods:
    grace_limit_s: 600       # a stopping pod is killed after this many seconds, whatever its grace period
    ready_timeout_s: 120     # how long the next batch of workers waits for the pods of the previous batch
    park: true               # a restored pod stays Pending until its replacement pod terminates; with false, the
                             # snapshot's objects are not edited, and replacement pods stop during the outage
    stop_for_volumes: true   # stops every pod with a persistent volume before the volumes are restored
  # A restore raises the revision, so that every watching client relists. `auto` raises it by 1000000000, or past an
  # earlier bump. You can also set a number, or `off`.
  bump_revision: auto
  # A program to run on your laptop after each attempt of a run. ORCHESTRATOR_REPORT is the path of the report:
  #   notify: [/opt/tell-the-team]

defaults:
  user: ops                # default: from ssh_config, else your own login name
  key: ~/.ssh/prod-1       # the keys in your ssh-agent are tried too
  jump: bastion-1          # a host from `bastions` below
  sudo: auto               # tries `sudo -n`, then prompts for a password; also: never, password
  known_hosts: [prod-1.known_hosts]   # in addition to your own known_hosts; host keys are always checked

masters:
  settings:
    # These are the defaults. Set a key only if a host differs.
    units:
      kublr: kublr
      kubelet: kublr-kubelet
      runtime_socket: docker.socket
      # runtime: docker                        # default: detected on the host; set it if Docker's unit has another name
    paths:
      state: /var/lib/orchestrator             # the orchestrator's own files; needs disk space for the snapshot
      kublr: /opt/kublr/bin/kublr
      manifests: /etc/kubernetes/manifests
      hosts: /etc/hosts
      units: /etc/systemd/system               # systemd's directory for the administrator's units and drop-ins
      # data: /mnt/master-pd/etcd              # default: from `kublr validate` and etcd's manifest
      # certificates: /etc/kubernetes/pki      # default: from etcd's manifest
      # kubeconfig: /etc/kubernetes/admin.conf   # used to verify the API servers
  hosts:
    master-1:
      address: 10.20.0.11
    master-2:
      address: 10.20.0.12
      port: 2222           # default: from ssh_config, else 22
      user: root           # overrides `ops` from the defaults
    master-3:
      address: master-3.prod-1.example
      node: ip-10-20-0-13  # its name in Kubernetes, if it is not `master-3`
      # Accept this host key and no other; `ssh-keygen -lf` prints it.
      host_key: ["SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"]

workers:
  settings:
    sudo: password         # one password prompt for all hosts with this setting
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
