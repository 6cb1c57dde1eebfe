"""Four guides to a manual restore, and the states in which an operator can leave each."""

import os
import random
from dataclasses import dataclass, replace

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
    twists: frozenset = frozenset()

    @property
    def script(self):
        """Like an operator, it continues after a step that fails."""
        commands = dict(PROCEDURES[self.procedure])
        if "other-pod" in self.twists:
            commands["stop"] = PARK
        if "damaged" in self.twists:
            commands["rename"] += f" && {DAMAGE}"
        lines = [commands[step] for step in self.steps]
        if "leftover" in self.twists:
            lines.insert(0, LEFTOVER)
        return "\n".join((*lines, "true"))


def _states():
    for procedure, commands in PROCEDURES.items():
        steps = tuple(commands)
        for scope in SCOPES:
            for index, step in enumerate(steps):
                yield f"{procedure}/{scope}/after-{step}", State(procedure, steps[: index + 1], scope)
            for index, step in enumerate(steps[:-1]):  # omitting the last step is stopping before it
                yield f"{procedure}/{scope}/without-{step}", State(procedure, steps[:index] + steps[index + 1 :], scope)


SECOND_ATTEMPT = (
    f"{RESTORE} /var/lib/etcd-again && sed s/etcd-restored/etcd-again/ {MANIFESTS}/etcd.yaml >/run/edited{_SAVE}"
)
LEFTOVER = f"cp {MANIFESTS}/etcd.yaml {MANIFESTS}/etcd.yaml.bak"
PARK = f"mkdir /root/parked && mv {MANIFESTS}/*.yaml* /root/parked && {_ETCD_STOPS}"
DAMAGE = "dd if=/dev/zero of=/var/lib/etcd.old/member/snap/db bs=4096 count=64 conv=notrunc"
RESET = (
    f"rm {MANIFESTS}/* && {_ETCD_STOPS} && systemctl stop kubelet docker && rm -r /var/lib/etcd/* /etc/kubernetes/pki"
)
"""What `kubeadm reset` leaves if it cannot reach the API."""
_BASES = dict(_states())
_SAMPLE_SIZE = int(os.environ.get("SAMPLE_SIZE") or 16)


def _possible_twists(state):
    is_finished = state.steps == tuple(PROCEDURES[state.procedure])
    has_pods = state.procedure in ("kubernetes", "new-directory")
    conditions = {
        "again": state.procedure == "new-directory" and is_finished,
        "damaged": state.steps[:2] == ("stop", "rename"),
        "leftover": has_pods,
        "other-pod": state.procedure == "kubernetes" and "stop" in state.steps and "start" not in state.steps,
        "reset": has_pods and state.scope == "1-of-3",
        "snapshot": True,
    }
    return [twist for twist, is_possible in conditions.items() if is_possible]


def parse_state(name):
    """Parse `PROCEDURE/SCOPE/STEP+TWIST+TWIST`."""
    base, *twists = name.split("+")
    return replace(_BASES[base], twists=frozenset(twists))


def sample_states(seed):
    """Return the names of the states to try. Each guide and each twist is in at least one."""
    generator = random.Random(seed)
    while True:
        names = []
        for base in sorted(generator.sample(list(_BASES), _SAMPLE_SIZE)):
            twists = [twist for twist in _possible_twists(_BASES[base]) if generator.random() < 0.5]
            names.append("+".join((base, *twists)))
        seen = {twist for name in names for twist in parse_state(name).twists}
        seen |= {parse_state(name).procedure for name in names}
        if all(seen.issuperset((state.procedure, *_possible_twists(state))) for state in _BASES.values()):
            return names


_ONLY_SALVAGE_HELPS = "kubernetes/1-of-3/after-start+reset"
_SAMPLE = sorted({*sample_states(int(os.environ.get("SEED", "0"))), _ONLY_SALVAGE_HELPS})
STATES = os.environ.get("STATES", "").split() or _SAMPLE
