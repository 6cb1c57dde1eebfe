"""Ground truth for the tests: the state of the cluster and its hosts, read without the product."""

from collections.abc import Iterable
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from harness.commands import LabError, each, wait
from harness.kubernetes_objects import object_bytes
from harness.lab.hosts import DATA, HOSTS, MASTERS
from harness.lab.lab import HashKV, Lab
from harness.snapshots import status
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.checks.bump import AUTO_REVISIONS
from orchestrator.etcd.details import predict_bump

STATE = "/var/lib/orchestrator"
_ETCD_RECORDS = (
    *("replaced", "attachments", "nodes", "node-names", "csi-nodes"),
    *("volumes", "jobs", "job-names", "cron-jobs", "written"),
)
"""What a run has read from etcd before it stopped. These files are compressed if the host has gzip."""
WITHOUT_OBJECT_FILES = " ".join(f"! -name {name}" for name in (*_ETCD_RECORDS, "carried"))
"""Options of `find`. Like a copy of the database, `carried` has whole objects, and is not text."""
_RUNS = f"cd {STATE} && find . -name plan.json"
SERVICES = ("kublr", "kublr-kubelet", "docker")
_REMAINS = f"""
find {STATE} -mindepth 1 '(' -name '*.db' -o -name '*.db.part*' ')' ! -name safety.db
find /mnt/master-pd -mindepth 1 -maxdepth 2 ! -path {DATA} ! -path {DATA}/member |
    grep -v -e '/member[.]old-[0-9]*$' -e '/restore[.]db[.]kr-.*-.*-'
"""
"""Find snapshots, partial files, and files next to the data. Ignore what the agent's stand-in has moved aside, and a
foreign restore.db that an attempt has renamed."""
_LEFTOVERS = f"""
find /etc/systemd/system -name '*orchestrator*'
for name in hold claim alive; do [ ! -e {STATE}/$name ] || echo {STATE}/$name; done
for name in restore.db command; do [ ! -e {DATA}/$name ] || echo {DATA}/$name; done
for file in /proc/[0-9]*/cmdline; do tr '\\0\\n' '  ' <"$file" | grep '{STATE[:-1]}[{STATE[-1]}]/'; done 2>/dev/null
find {STATE} /run -maxdepth 2 '(' -name 'relay*' -o -name 'orchestrator-*' ')' 2>/dev/null
grep -l orchestrator /root/.ssh/authorized_keys /home/*/.ssh/authorized_keys
find /root/.ssh /home -name '*.kr-*'
systemctl list-units --no-legend --plain 'orchestrator*' 'kr-*' 'run-*.service'
"""


@dataclass(frozen=True, slots=True)
class Backup:
    """A snapshot of the lab, and the HashKV of its cluster at that revision."""

    path: Path
    revision: int
    hash: int


def create_kube_system(lab: Lab) -> None:
    """The stand-ins create no namespace, and a new schedule takes no backup of an etcd that seems empty."""
    namespace = object_bytes("v1", "Namespace", "", "kube-system", "uid-of-the-lab")
    lab.etcdctl("put", "/registry/namespaces/kube-system", stdin=namespace)


def back_up(lab: Lab, path: Path) -> Backup:
    """Take a backup with the agent's own command, and read it with etcd's own tool."""
    lab.backup(MASTERS[0].name, path)
    revision = int(status(path)["revision"])
    return Backup(path, revision, lab.hashkv(MASTERS[0].name, revision).hash)


def as_restored(lab: Lab, backup: Backup, host: str = MASTERS[0].name) -> Backup:
    """Return the backup with the revision and HashKV that it has after the automatic bumps that the member shows.

    A bump in a copy of the snapshot gives the same hash as one by etcdutl, which ``predict_bump`` is tested against.
    """
    amount = (lab.hashkv(host).revision - backup.revision) // AUTO_REVISIONS * AUTO_REVISIONS
    if amount <= 0:
        return backup
    bump = predict_bump(open_snapshot(backup.path).keys, amount)
    return Backup(backup.path, bump.revision, bump.hash_kv)


def assert_hash_is_restored(lab: Lab, backup: Backup) -> None:
    restored = as_restored(lab, backup)
    assert [hashkv.hash for hashkv in hashes(lab, restored.revision)] == [restored.hash]


def digest(value: bytes) -> str:
    return sha256(value).hexdigest()


def value_digests(lab: Lab, prefix: str) -> dict[str, str]:
    """Return the sha256 of every value below the prefix, by key."""
    return {key: digest(value) for key, value in lab.walk(prefix)}


def hashes(lab: Lab, revision: int = 0) -> set[HashKV]:
    """Return the members' HashKV at one revision; 0 means the first member's newest revision."""
    revision = revision or lab.hashkv(MASTERS[0].name).revision
    responses = [_hash_once_applied(lab, master.name, revision) for master in MASTERS]
    return {HashKV(revision, response.compact_revision, response.hash, response.cluster_id) for response in responses}


def _hash_once_applied(lab: Lab, host: str, revision: int) -> HashKV:
    """Return the member's HashKV, first waiting for the revision if the member lags behind the others."""
    try:
        return lab.hashkv(host, revision)
    except LabError as error:
        if "future revision" not in str(error):
            raise
    wait(lambda: lab.hashkv(host).revision >= revision, f"revision {revision} on {host}")
    return lab.hashkv(host, revision)


def boots(lab: Lab) -> dict[str, str]:
    """Return the boot identity of each host: when its first process started, in ticks of this machine."""
    return {host.name: lab.exec(host.name, ["cut", "-d ", "-f22", "/proc/1/stat"]).strip() for host in HOSTS}


def kubelets(lab: Lab) -> dict[str, str]:
    """Return when each host's kubelet last started."""
    show = ["systemctl", "show", "--property=ActiveEnterTimestampMonotonic", "kublr-kubelet"]
    return {host.name: lab.exec(host.name, show).strip() for host in HOSTS}


def hosts_files(lab: Lab) -> dict[str, str]:
    return {host.name: lab.exec(host.name, ["cat", "/etc/hosts"]) for host in HOSTS}


def pod_hosts(lab: Lab, host: str) -> str:
    """Return the hosts file inside the etcd container of a master."""
    return lab.exec(host, ["sh", "-c", "docker exec $(docker ps -qf name=k8s_etcd_) cat /etc/hosts"])


def leftovers(lab: Lab, without: Iterable[str] = ()) -> list[str]:
    """Return `host: what` for everything that a finished run must not leave."""
    return [
        f"{host.name}: {line}"
        for host in HOSTS
        if host.name not in without
        for line in lab.exec(host.name, ["sh"], f"{_LEFTOVERS}true".encode()).splitlines()
    ]


def remaining_data(lab: Lab) -> list[str]:
    """List `master: path` for files that use space or could start a member, except the data and safety snapshot."""
    listings = {
        master.name: lab.exec(master.name, ["sh", "-c", f"{{{_REMAINS}}} 2>/dev/null; true"]) for master in MASTERS
    }
    return [f"{name}: {path}" for name, text in listings.items() for path in text.splitlines()]


def exit_statuses(lab: Lab, host: str, run: str, step: str) -> dict[str, str]:
    """Return the exit status of each attempt at a step on the host. The status is empty while the attempt runs."""
    show = f'cd {STATE}/{run}/steps/{step} && for it in *; do [ ! -e $it/started ] || echo "$it $(cat $it/exit)"; done'
    lines = lab.exec(host, ["sh", "-c", f"{show} 2>/dev/null; true"]).splitlines()
    return dict(line.partition(" ")[::2] for line in lines)


def runs(lab: Lab, host: str = MASTERS[0].name) -> list[str]:
    """Return the runs with files on a master, oldest first."""
    return sorted(line.split("/")[1] for line in lab.exec(host, ["sh", "-c", _RUNS]).splitlines())


def old_data(lab: Lab, host: str, run: str) -> set[str]:
    """Return the databases in the kept copy of a master's old data; empty if there is no copy."""
    listing = lab.exec(host, ["sh", "-c", f"find {DATA}.kr-{run} {DATA}/.kr-{run} -name db 2>/dev/null || true"])
    return set(listing.split())


def expire_heartbeat(lab: Lab) -> None:
    """Backdate the holder's heartbeat by two minutes on every running master, so that tests need not wait."""
    up = [master for master in MASTERS if lab.succeeds(master.name, ["true"])]
    touch = f"touch -d @$(($(date +%s) - 120)) {STATE}/alive"
    each(up, lambda master: lab.exec(master.name, ["sh", "-c", f"[ ! -e {STATE}/alive ] || {touch}"]))


def active(lab: Lab, host: str, units: Iterable[str] = SERVICES) -> list[str]:
    """Return the state of a host's services, in the order of the units."""
    return lab.exec(host, ["sh", "-c", f"systemctl is-active {' '.join(units)} || true"]).split()


def leaked_secrets(lab: Lab, homes: Iterable[Path], *more: str) -> list[str]:
    """Return the locations that expose a secret: the sudo password, a private key, or one of ``more``.

    The search covers what the product writes on laptops and hosts, the hosts' logs, and the command lines and
    environments of processes. It skips the hosts' database copies, which may contain secrets.
    """
    secrets = [(lab.folder / "sudo-password").read_text().strip(), "PRIVATE KEY", *more]
    leaks = [
        f"{path} has {secret!r}"
        for home in homes
        for path in home.rglob("*")
        if path.is_file()
        for secret in secrets
        if secret.encode() in path.read_bytes()
    ]
    texts = f"find {STATE} -type f ! -name '*.db' {WITHOUT_OBJECT_FILES} -exec cat {{}} +"
    records = " ".join(f"{STATE}/*/{name}" for name in _ETCD_RECORDS)
    texts += f'; for path in {records}; do gzip -dc "$path" || cat "$path"; done'
    texts += "; journalctl --no-pager -q; cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ"
    for host in HOSTS:
        text = lab.exec(host.name, ["sh", "-c", f"{{ {texts}; }} 2>/dev/null | tr '\\0' ' '; true"])
        leaks += [f"{host.name} shows {secret!r}" for secret in secrets if secret in text]
    return leaks
