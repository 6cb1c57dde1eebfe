"""Say why a host's etcd or API server is down, and how to repair that with the least loss.

What the host shows now outranks a log, which may be old. A log outranks circumstances that need not be fatal, such as
a nearly full disk. The messages are from etcd 3.4 to 3.6 (server/etcdmain, server/etcdserver, server/storage), bbolt,
raft and Kubernetes 1.34 (cmd/kube-apiserver).
"""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass, replace
from enum import Enum, auto

from orchestrator.core.checks.volume import WAL_BYTES
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.logs import LogEnd
from orchestrator.core.hosts.network import is_address, is_loopback, url_host, url_port
from orchestrator.core.hosts.symptoms import EarlierData, Symptoms, pod_of, stopped_runtime, unit_of
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.text import format_size, format_utc, join_names, shell_line


class Outlook(Enum):
    """What a cause means for a member's data."""

    REPAIRABLE = auto()
    UNKNOWN = auto()
    REJECTED = auto()  # etcd cannot start on the data, but the database may be readable
    LOST = auto()  # the database is missing or damaged


@dataclass(frozen=True, slots=True)
class Cause:
    """Why a component is down on one host.

    Attributes:
        summary: The cause, as a clause.
        remedy: Empty if the member's data must be replaced, because the way to do that depends on the other members.
        command: A shell line for that host, which repairs the cause or shows what to repair; empty if none is known.
        quote: The line of the log that shows the cause.
    """

    summary: str
    remedy: str = ""
    command: str = ""
    outlook: Outlook = Outlook.REPAIRABLE
    quote: str = ""

    @property
    def what(self) -> str:
        return f'{self.summary}; the log says "{self.quote}"' if self.quote else self.summary


@dataclass(frozen=True, slots=True)
class _Subject:
    """The component that is down, with everything that its host has reported."""

    component: ControlPlaneComponent
    host: Host
    facts: HostFacts
    symptoms: Symptoms
    log: LogEnd

    @property
    def is_etcd(self) -> bool:
        return self.component is ControlPlaneComponent.ETCD

    @property
    def unit(self) -> str:
        """The unit that starts the component: its own, or kubelet."""
        is_pod = pod_of(self.facts, self.component)
        return service_name(self.host.units.kubelet) if is_pod else unit_of(self.host, self.component)

    @property
    def settings(self) -> str:
        pod = pod_of(self.facts, self.component)
        return pod.path if pod else f"the unit {self.unit}"

    @property
    def show_settings(self) -> str:
        pod = pod_of(self.facts, self.component)
        return shell_line(("cat", "-n", pod.path) if pod else ("systemctl", "--no-pager", "cat", self.unit))

    @property
    def then_start(self) -> str:
        if pod_of(self.facts, self.component) and self.facts.machine.units.get(self.unit) == "active":
            return "kubelet then restarts it within 5 minutes"
        return f"then run `{shell_line(('systemctl', 'restart', self.unit))}`"

    @property
    def directory(self) -> str:
        etcd = self.facts.member.config
        return etcd.data if etcd and self.is_etcd else "/var/log"

    def repair(self, summary: str, remedy: str, command: str) -> Cause:
        return Cause(summary, f"{remedy}; {self.then_start}", command)


def find_etcd_cause(host: Host, facts: HostFacts, symptoms: Symptoms, earlier: EarlierData) -> Cause | None:
    """Return why a member has no quorum. Return None for one that runs and merely lacks its peers."""
    subject = _Subject(ControlPlaneComponent.ETCD, host, facts, symptoms, symptoms.etcd_log)
    if facts.member.live:
        return _lost_address(subject) or _from_complaints(subject)
    certain = _missing_data(subject, earlier) or _unusable_storage(subject) or _lost_address(subject)
    return replace(certain, quote=subject.log.fatal) if certain else _find_cause(subject)


def find_api_cause(host: Host, facts: HostFacts, symptoms: Symptoms) -> Cause:
    return _find_cause(_Subject(ControlPlaneComponent.API_SERVER, host, facts, symptoms, symptoms.api_log))


def _find_cause(subject: _Subject) -> Cause:
    fatal = subject.log.fatal
    if known := _from_message(subject, fatal):
        return replace(known, quote=fatal)
    if circumstance := _full_disk(subject) or _missing_file(subject):
        return replace(circumstance, quote=fatal)
    if fatal:
        remedy = f"no remedy is known; review the last change of {subject.settings}"
        return Cause(f"{subject.component} exits", remedy, subject.show_settings, Outlook.UNKNOWN, fatal)
    return _oom_kill(subject) or _not_started(subject) or _from_complaints(subject) or _unknown(subject)


def _missing_data(subject: _Subject, earlier: EarlierData) -> Cause | None:
    etcd = subject.facts.member.config
    if etcd is None or subject.facts.volume.members_on_disk:
        return None
    if earlier.unmounted:
        mount = shell_line(("mount", earlier.unmounted))
        return subject.repair(f"etcd's disk {earlier.unmounted} is not mounted", f"run `{mount}`", mount)
    if subject.symptoms.has_wal and not earlier.directory:
        return Cause(f"etcd's database {etcd.member_path}/snap/db is missing", outlook=Outlook.LOST)
    if earlier.directory and "member" not in subject.facts.volume.data_entries:
        parent, move = etcd.member_path.rpartition("/")[0], ("mv", "-T", earlier.directory, etcd.member_path)
        summary = (
            f"etcd has no data in {etcd.member_path}, but {earlier.directory} has some, last written at "
            f"{format_utc(earlier.written_s)}"
        )
        command = f"{shell_line(('mkdir', '-p', parent))} && {shell_line(move)}"
        return subject.repair(summary, "if that is this member's data, move it back", command)
    return Cause(f"etcd has no data in {etcd.member_path}", outlook=Outlook.LOST)


def _unusable_storage(subject: _Subject) -> Cause | None:
    if subject.symptoms.is_headless:
        return _damaged_database(subject)
    return _read_only(subject) if subject.symptoms.read_only else None


def _damaged_database(subject: _Subject) -> Cause:
    assert subject.facts.member.config is not None
    return Cause(f"etcd's database {subject.facts.member.config.member_path}/snap/db is damaged", outlook=Outlook.LOST)


def _read_only(subject: _Subject) -> Cause:
    remedy = "look for disk errors in `dmesg`, repair the filesystem with `fsck`, and mount it read-write"
    where = subject.symptoms.read_only
    if not where:  # the host can write there, but the container or the unit cannot
        remedy = f"give it a writable directory in {subject.settings}, or mount the disk read-write"
    command = "dmesg | tail -n 40" if where else subject.show_settings
    return subject.repair(f"{where or f'the filesystem of {subject.component}'} is read-only", remedy, command)


def _lost_address(subject: _Subject) -> Cause | None:
    etcd, own = subject.facts.member.config, subject.facts.machine.own_addresses
    if etcd is None or not own:
        return None
    # The inventory's address may be that of a NAT gateway, which a member can advertise but not listen on.
    used = (etcd.address, etcd.client_address, *({url_host(etcd.peer_url)} - {subject.host.address}))
    lost = [address for address in used if is_address(address) and not is_loopback(address) and address not in own]
    return _address_cause(subject, lost[0]) if lost else None


def _address_cause(subject: _Subject, address: str) -> Cause:
    own = join_names(sorted(other for other in subject.facts.machine.own_addresses if not is_loopback(other)))
    remedy = (
        f"give the host {address} again; or else change it in {subject.settings}, in the certificates"
        f"{' (`kubeadm init phase certs`)' if subject.facts.renewal else ''} and with `etcdctl member update`"
    )
    summary = f"the host no longer has {address}, which {subject.component} uses" + (f" (it has {own})" if own else "")
    return subject.repair(summary, remedy, subject.show_settings)


def _full_disk(subject: _Subject, *, is_logged: bool = False) -> Cause | None:
    """Report a full disk, even if no log does: the fatal line often finds no space either."""
    volume, etcd = subject.facts.volume, subject.facts.member.config
    disks = [(subject.host.paths.state, subject.facts.machine.state_disk)]
    if etcd and subject.is_etcd:
        disks = [(etcd.data, volume.data_disk), (etcd.wal_dir, volume.wal_disk)]
    needed = WAL_BYTES if is_logged else 1 << 20
    for path, disk in disks:
        if disk and disk.free_bytes < needed:
            mount_point = shlex.quote(disk.device.partition(" ")[2] or path)
            summary = f"the disk is full: {path} has {format_size(disk.free_bytes)} free"
            remedy = f"free at least {format_size(WAL_BYTES)} there, but delete none of etcd's files"
            return subject.repair(summary, remedy, f"du -xk -d 3 {mount_point} | sort -n | tail -n 20")
    if subject.is_etcd and volume.free_inodes is not None and volume.free_inodes < (100 if is_logged else 1):
        summary = f"the disk is out of inodes: {subject.directory} has {volume.free_inodes} free"
        command = shell_line(("df", "-i", subject.directory))
        return subject.repair(summary, "delete unneeded files there, but none of etcd's", command)
    return None


def _missing_file(subject: _Subject) -> Cause | None:
    pod, facts = pod_of(subject.facts, subject.component), subject.facts
    missing = [path for path in facts.needs.missing_files if pod and path in pod.files]
    if subject.is_etcd:
        missing += [path for path in facts.member.missing_certificates if path]
    if missing:
        return subject.repair(f"{missing[0]} is missing", _file_remedy(subject), subject.show_settings)
    if images := [image for image in facts.needs.missing_images if pod and image in pod.images]:
        remedy = f"pull it, or correct its name in {subject.settings}"
        return subject.repair(f"the image {images[0]} is not on the host", remedy, subject.show_settings)
    return None


def _file_remedy(subject: _Subject) -> str:
    tool = "; `kubeadm init phase certs` makes new certificates" if subject.facts.renewal else ""
    return f"correct the path in {subject.settings}, or bring the file back, for example with `put-back`{tool}"


def _oom_kill(subject: _Subject) -> Cause | None:
    kills = [line for line in subject.symptoms.oom_kills if f"({subject.component})" in line]
    return replace(_out_of_memory(subject), quote=kills[-1]) if kills and not subject.log.was_stopped else None


def _out_of_memory(subject: _Subject) -> Cause:
    remedy = f"free or add memory, or raise the limit in {subject.settings}"
    return subject.repair(f"{subject.component} runs out of memory", remedy, "free -m")


def _not_started(subject: _Subject) -> Cause | None:
    """Blame the runtime, kubelet or the component's own unit, if that is down."""
    is_pod = pod_of(subject.facts, subject.component) is not None
    if is_pod and (unit := stopped_runtime(subject.host, subject.facts)):
        state, log = subject.facts.machine.runtimes.get(unit, "active"), subject.symptoms.runtime_log
        state = "hung" if state == "active" else state
    else:
        unit, log = subject.unit, subject.symptoms.kubelet_log if is_pod else subject.log
        state = subject.facts.machine.units.get(unit, "active")
    if state in ("active", "not-found"):
        return None
    if log.fatal or state == "activating":
        command = shell_line(("journalctl", "--no-pager", "-n", "50", "-u", unit))
        outlook = Outlook.REPAIRABLE if is_pod else Outlook.UNKNOWN
        return Cause(f"{unit} does not stay up", "correct what its log names", command, outlook, log.fatal or log.last)
    command = shell_line(("systemctl", "restart", unit))
    if state == "masked":
        command = f"{shell_line(('systemctl', 'unmask', unit))} && {command}"
    quote = "".join(log.complaints[:1]) if state == "failed" else ""
    return Cause(f"{unit} is {state}, so {subject.component} does not run", f"run `{command}`", command, quote=quote)


def _from_complaints(subject: _Subject) -> Cause | None:
    """Explain a process that runs or hangs. Most warnings are harmless, so only a few count."""
    for message in subject.log.complaints[:30]:
        if re.search(r"cluster ID mismatch|x509: |flocked by another", message, re.IGNORECASE):
            cause = _from_message(subject, message)
            return cause and replace(cause, quote=message)
    return None


def _unknown(subject: _Subject) -> Cause:
    name, pod = subject.component, pod_of(subject.facts, subject.component)
    refusals = [line for line in subject.symptoms.kubelet_log.complaints if pod and f"/{pod.name}-" in line]
    if pod and refusals and not subject.log.last:
        remedy = f"correct what kubelet names, in {subject.settings} or on the host"
        return Cause(f"kubelet cannot start {name}", remedy, subject.show_settings, quote=refusals[0])
    quote = next(iter((*subject.log.complaints, subject.log.last)))
    if not subject.is_etcd and subject.symptoms.api_unready:
        summary = f'{name} runs, but is not ready: "{subject.symptoms.api_unready}"'
    elif subject.log.was_stopped:
        summary, quote = f"{name} was told to stop, and has not started again", ""
    else:
        summary = f"{name} is down, and " + ("has logged no fatal error" if subject.log.last else "no log was found")
    command = shell_line(("journalctl", "--no-pager", "-n", "50", "-u", subject.unit))
    return Cause(summary, f"no remedy is known; read `{command}`", command, Outlook.UNKNOWN, quote)


def _from_message(subject: _Subject, message: str) -> Cause | None:
    """Explain a message. The host's faults come first, because etcd reports them as a failure to open its data."""
    return _host_fault(subject, message) or _data_fault(subject, message) or _settings_fault(subject, message)


def _says(message: str, pattern: str) -> bool:
    return re.search(pattern, message, re.IGNORECASE) is not None


def _host_fault(subject: _Subject, message: str) -> Cause | None:
    name, directory = subject.component, subject.directory
    if _says(message, "no space left|disk quota exceeded"):
        remedy, command = "make sure that it can write there", shell_line(("df", "-h", directory))
        return _full_disk(subject, is_logged=True) or subject.repair(f"the disk was full for {name}", remedy, command)
    if _says(message, "read-only file system"):
        return _read_only(subject)
    if _says(message, "out of memory|cannot allocate memory|OOM killer|oom-kill"):
        return _out_of_memory(subject)
    if _says(message, "cannot assign requested address"):
        address = re.search(r"listen tcp\d? \[?([0-9a-f.:]+?)\]?:\d+: ", message)
        return _address_cause(subject, address[1] if address else "an address")
    if _says(message, "address already in use|file already locked|flocked by another"):
        etcd = subject.facts.member.config
        ports = [url_port(etcd.peer_url), url_port(etcd.client_url)] if etcd and subject.is_etcd else []
        ports = [*map(int, re.findall(r":(\d{1,5}): bind", message))] or ports or [subject.facts.api.port]
        command = shell_line(("ss", "-ltnp", " or ".join(f"sport = :{port}" for port in ports)))
        return subject.repair(f"another process has the port or the files of {name}", "stop that process", command)
    if _says(message, "permission denied|operation not permitted|error listing data dir"):
        remedy = "give that path back to its user with `chown` and `chmod`, or with `restorecon` under SELinux"
        command = shell_line(("ls", "-lR", directory)) if subject.is_etcd else subject.show_settings
        return subject.repair(f"{name} lacks a permission", remedy, command)
    if _says(message, "too many open files"):
        return subject.repair(f"{name} may open too few files", "raise LimitNOFILE", subject.show_settings)
    if _says(message, "input/output error|structure needs cleaning"):
        remedy = "copy what is readable, then repair or replace the disk"
        return Cause(f"the disk of {name} is failing", remedy, "dmesg | tail -n 40", Outlook.UNKNOWN)
    return None


_REJECTED_DATA = (
    ("permanently removed", "the member was removed from the cluster"),
    ("cluster ID mismatch", "the member and its peers belong to different clusters"),
    ("already been bootstrapped|tocommit.*out of range", "the member has lost data that its peers know it had"),
    ("data inconsistency|corruption check", "the member's data differs from that of its peers"),
    (
        r"recover v3 backend|database snapshot file|snapshot file doesn't exist|does not match with snapshot|"
        r"of the backend is missing|older than snapshot|\bsnap: ",
        "etcd's database or snapshot file in {member} does not match its WAL",
    ),
    (r"\bwal(pb)?: |(read|open|repair) wal|crc mismatch|state\.commit.*out of range", "etcd's WAL is damaged"),
)
_DAMAGED_DATABASE = (
    r"invalid database|checksum error|open (database|backend)|freepages|invalid (freelist )?page|page \d+|"
    r"page expected|file size too small|fatal error: fault|unmarshal mvccpb|restore mvcc|keyIndex|revision pair|bbolt"
)


def _data_fault(subject: _Subject, message: str) -> Cause | None:
    etcd = subject.facts.member.config
    if etcd is None or not subject.is_etcd:
        return None
    if summary := next((summary for pattern, summary in _REJECTED_DATA if _says(message, pattern)), ""):
        return Cause(summary.format(member=etcd.member_path), outlook=Outlook.REJECTED)
    return _damaged_database(subject) if _says(message, _DAMAGED_DATABASE) else None


def _settings_fault(subject: _Subject, message: str) -> Cause | None:
    name, settings = subject.component, subject.settings
    renewal = f"`{shell_line(subject.facts.renewal)}`" if subject.facts.renewal else "the tool that issued it"
    faults = (
        (
            "downgrade|storage schema|v2store content|incompatible with current",
            f"this version of {name} cannot run on the data",
            f"go back to the version that ran before, in {settings}",
        ),
        (
            'unknown (shorthand )?flag|flag provided but|flag needs an|invalid (argument|(boolean )?value) "|'
            "verify(ing)? flags|feature gate|conflicting environment",
            f"{name} rejects its flags",
            f"correct them in {settings}",
        ),
        ("has expired|not yet valid", "a certificate is not valid now", f"check the clock, or renew it with {renewal}"),
        (
            r"encryption|transformer|\.providers\[",
            f"{name} cannot use its encryption keys",
            f"correct the file named in {settings}",
        ),
        ("no such file|Failed (at step|to locate|to exec)", f"a file of {name} is missing", _file_remedy(subject)),
        (r"x509: |tls: |\bPEM\b|valid RSA or ECDSA", "a certificate or key is unusable", _file_remedy(subject)),
        (
            "storage factory|creating leases|storage backend|^(Error: )?context deadline exceeded$",
            f"{name} cannot reach etcd",
            f"correct its --etcd-servers and its certificates for etcd in {settings}",
        ),
        (
            r"(?<![\w-])--[a-z]+|admission|authorization-mode|(unsupported|invalid) value|local name|"
            "validating peerURLs|config(uration)? file|policy file",
            f"{name} rejects its settings",
            f"correct them in {settings}",
        ),
    )
    for pattern, summary, remedy in faults:
        if _says(message, pattern):
            return subject.repair(summary, remedy, subject.show_settings)
    return None
