"""Four guides to a manual restore, and the states in which an operator can leave each."""

from dataclasses import dataclass

RESTORE = "etcdutl snapshot restore /root/backup.db --data-dir"
AS_MEMBER = '--name "$MEMBER" --initial-cluster "$CLUSTER" --initial-advertise-peer-urls "$PEER_URL"'
MANIFESTS = "/etc/kubernetes/manifests"
_ETCD_STOPS = "while pgrep -x etcd >/dev/null; do sleep 0.5; done"


def _edit(key):
    return f"sed -E 's#({key})/var/lib/etcd$#\\1/var/lib/etcd-restored#' {MANIFESTS}/etcd.yaml >/run/edited"


_SAVE = f" && cat /run/edited >{MANIFESTS}/etcd.yaml"
PROCEDURES = {
    # Kubernetes, "Operating etcd clusters for Kubernetes": Restoring an etcd cluster
    "kubernetes": {
        "stop": f"mv {MANIFESTS} {MANIFESTS}.off && {_ETCD_STOPS}",
        "rename": "mv /var/lib/etcd /var/lib/etcd.old",
        "restore": f"{RESTORE} /var/lib/etcd",
        "start": f"mv {MANIFESTS}.off {MANIFESTS}",
    },
    "new-directory": {
        "restore": f"{RESTORE} /var/lib/etcd-restored",
        "data-dir": _edit("--data-dir=|value: ") + _SAVE,
        "host-path": _edit(" path: ") + _SAVE,
        "mount-path": _edit("mountPath: ") + _SAVE,
    },
    # etcd, "Disaster recovery"
    "systemd": {
        "stop": "systemctl stop kube-apiserver etcd",
        "rename": "mv /var/lib/etcd /var/lib/etcd.old",
        "restore": f"{RESTORE} /var/lib/etcd {AS_MEMBER} --initial-cluster-token restored",
        "start": "systemctl start etcd kube-apiserver",
    },
    # Kublr, "Backup and restore of etcd database": Aided restoration of a snapshot
    "kublr": {
        "stop-agent": "systemctl stop kublr",
        "stop-kubelet": "systemctl stop kublr-kubelet",
        "stop-docker": "systemctl stop docker",
        "restore": "/opt/kublr/bin/kublr etcd restore --file /root/backup.db",
        "start": "systemctl start kublr",
    },
}
SCOPES = {"1-of-1": (1, 1), "1-of-3": (1, 3), "3-of-3": (3, 3)}
"""On how many masters the operator works, and how many there are."""


@dataclass(frozen=True)
class State:
    procedure: str
    steps: tuple
    scope: str

    @property
    def script(self):
        """Like an operator, it continues after a step that fails."""
        return "\n".join((*(PROCEDURES[self.procedure][step] for step in self.steps), "true"))


def _states():
    for procedure, commands in PROCEDURES.items():
        steps = tuple(commands)
        for scope in SCOPES:
            for index, step in enumerate(steps):
                yield f"{procedure}/{scope}/after-{step}", State(procedure, steps[: index + 1], scope)
            for index, step in enumerate(steps[:-1]):  # omitting the last step is stopping before it
                yield f"{procedure}/{scope}/without-{step}", State(procedure, steps[:index] + steps[index + 1 :], scope)


STATES = dict(_states())
