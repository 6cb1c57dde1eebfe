"""The choices and defaults of options. Help and completion read this module, so it imports nothing."""

OVERRIDABLE = (
    "alarm-auth",
    "api-endpoint",
    "api-server",
    "certificate-expiry",
    "certificate-names",
    "certificate-unread",
    "client-ca",
    "clock",
    "corrupt-alarm",
    "data-unused",
    "data-volume",
    "encryption-differs",
    "encryption-key",
    "etcd-servers",
    "join-refused",
    "join-votes",
    "kubeadm-config",
    "kubeadm-preflight",
    "kubelet-down",
    "kubelet-newer",
    "kubernetes-version",
    "leader-changed",
    "member-healthy",
    "member-refuses",
    "missing-file",
    "missing-image",
    "newer-version",
    "old-cluster",
    "old-quorum",
    "other-ca",
    "other-cluster",
    "other-machines",
    "quorum-healthy",
    "quorum-unknown",
    "quota",
    "refused-version",
    "role-binding",
    "runtime",
    "runtime-down",
    "service-account-keys",
    "settings-differ",
    "split-cluster",
    "state-in-memory",
    "static-pod-port",
    "static-pod-twice",
    "superseded",
    "tools",
    "unhashed",
    "unknown-api-server",
    "volumes-hook",
    "worker-api",
    "worker-api-unknown",
)
"""The check names that `--override` accepts. Any other name is rejected before this tool connects to a host."""


DEFAULT_INVENTORY = "orchestrator.yml"
"""The inventory file that is used if neither `-i` nor the environment specifies one."""

OUTPUT_FORMATS = ("yaml", "json", "raw")
"""The formats in which `snapshot get` prints objects."""
