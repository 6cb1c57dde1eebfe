"""Read a log's message as a hypothesis, and test it against the host before it becomes a cause.

The messages are from etcd 3.4 to 3.6 (server/etcdmain, server/etcdserver, server/storage), bbolt, raft and Kubernetes
1.34 (cmd/kube-apiserver).
"""

import re
from dataclasses import replace

from orchestrator.core.checks.trust import invalid_certificates
from orchestrator.core.diagnosis.data_faults import evaluate_blamed_data
from orchestrator.core.diagnosis.host_faults import (
    address_cause,
    file_remedy,
    full_disk,
    out_of_memory,
    read_only,
)
from orchestrator.core.diagnosis.second_etcd import second_etcd_fault
from orchestrator.core.diagnosis.state import Cause, Outlook
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.distro import pod_of
from orchestrator.core.hosts.etcd_urls import leads_to
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS
from orchestrator.core.hosts.network import url_host, url_port, url_ports
from orchestrator.core.text import shell_line


def explain_message(subject: Subject, message: str) -> Cause | None:
    """Explain a message.

    A rejected flag comes first, because its name can contain any word. The host's faults come next, because etcd
    reports them as a failure to open its data.
    """
    readers = (_flag_fault, _host_fault, _data_fault, _file_fault, _connection_fault, _settings_fault)
    cause = next(filter(None, (read(subject, message) for read in readers)), None)
    return cause and replace(cause, quote=message)


def _refuted(subject: Subject, past: str, otherwise: str) -> Cause:
    """Advise a restart. The test may have missed something, so also say where to look if that does not help."""
    summary = f"{subject.component} failed because {past}, which is no longer the case"
    return subject.restart(summary, f"wait, or restart it; if it fails in the same way, {otherwise}")


def _says(message: str, pattern: str) -> bool:
    return re.search(pattern, message, re.IGNORECASE) is not None


_REJECTED_FLAG = (
    'unknown (shorthand )?flag|flag provided but|flag needs an|invalid (argument|(boolean )?value) "|'
    "verify(ing)? flags|feature gate|conflicting environment"
)


def _flag_fault(subject: Subject, message: str) -> Cause | None:
    if not _says(message, _REJECTED_FLAG):
        return None
    remedy = f"correct them in {subject.settings}"
    return subject.blame_settings(f"{subject.component} rejects its flags", remedy)


def _host_fault(subject: Subject, message: str) -> Cause | None:
    name = subject.component
    if _says(message, "no space left|disk quota exceeded"):
        otherwise = "look for a quota, or for another full disk"
        return full_disk(subject, is_logged=True) or _refuted(subject, "the disk was full", otherwise)
    if _says(message, "read-only file system"):
        return read_only(subject)
    if _says(message, "out of memory|cannot allocate memory|OOM killer|oom-kill"):
        return out_of_memory(subject)
    if _says(message, "cannot assign requested address"):
        address = re.search(r"listen tcp\d? \[?([0-9a-f.:]+?)\]?:\d+: ", message)
        if address and address[1] in subject.facts.machine.own_addresses:
            return _refuted(subject, f"the host lacked {address[1]}", f"review {subject.settings}")
        return address_cause(subject, address[1] if address else "an address")
    if _says(message, "address already in use|file already locked|flocked by another"):
        return _occupied(subject, message)
    if _says(message, "permission denied|operation not permitted|error listing data dir"):
        if subject.is_etcd and subject.facts.machine.selinux_enforces:
            remedy = "give its data the owner and the label that etcd needs, with `chown` and `restorecon -R`"
            command = shell_line(("ls", "-lRZ", subject.directory))
            return subject.repair("etcd lacks a permission, and SELinux is enforcing", remedy, command)
        remedy = "fix that path's permissions with `chown` and `chmod`, or with `restorecon` under SELinux"
        command = shell_line(("ls", "-lR", subject.directory)) if subject.is_etcd else subject.show_settings
        return subject.repair(f"{name} lacks a permission", remedy, command)
    if _says(message, "too many open files"):
        return subject.repair(f"{name} has reached its open file limit", "raise LimitNOFILE", subject.show_settings)
    if _says(message, "input/output error|structure needs cleaning"):
        remedy = "copy what is readable, then repair or replace the disk"
        return Cause(f"the disk of {name} is failing", remedy, ("dmesg | tail -n 40",), Outlook.UNKNOWN)
    return None


def _occupied(subject: Subject, message: str) -> Cause:
    etcd = subject.facts.member.config
    own = [url_port(etcd.peer_url), url_port(etcd.client_url)] if etcd and subject.is_etcd else [subject.facts.api.port]
    ports = [*map(int, re.findall(r":(\d{1,5}): bind", message))] or own
    if subject.facts.machine.listens.isdisjoint(ports) and not subject.symptoms.is_locked:
        return _refuted(subject, "another process was using its port or files", "look for a second manifest or unit")
    command = shell_line(("ss", "-ltnp", " or ".join(f"sport = :{port}" for port in ports)))
    return subject.repair(
        f"another process is using the port or files of {subject.component}", "stop that process", command
    )


_REJECTED_BY_PEERS = (
    ("permanently removed", "the member was removed from the cluster"),
    ("already been bootstrapped|tocommit.*out of range", "the member has lost data that its peers know it had"),
    ("data inconsistency|corruption check", "the member's data differs from that of its peers"),
)
_BLAMED_FILES = (
    r"recover v3 backend|database snapshot file|snapshot file doesn't exist|does not match with snapshot|"
    r"of the backend is missing|older than snapshot|\bsnap: |"
    r"\bwal(pb)?: |(read|open|repair) wal|crc mismatch|state\.commit.*out of range|"
    r"invalid database|checksum error|open (database|backend)|freepages|invalid (freelist )?page|page \d+|"
    r"page expected|file size too small|fatal error: fault|unmarshal mvccpb|restore mvcc|keyIndex|revision pair|bbolt"
)


def _data_fault(subject: Subject, message: str) -> Cause | None:
    etcd = subject.facts.member.config
    if etcd is None or not subject.is_etcd:
        return None
    for pattern, summary in _REJECTED_BY_PEERS:
        if _says(message, pattern):
            return Cause(summary, outlook=Outlook.REJECTED)
    return evaluate_blamed_data(subject) if _says(message, _BLAMED_FILES) else None


def _file_fault(subject: Subject, message: str) -> Cause | None:
    """If the file exists, assume that the pod cannot see it. A file created later would make the log outdated."""
    name = subject.component
    if not _says(message, "no such file|Failed (at step|to locate|to exec)"):
        return None
    path = next((path for path in subject.symptoms.existing_files if path in message), None)
    if path:
        way = "add a hostPath volume and its volumeMount" if pod_of(subject.facts, name) else "make it visible"
        summary = f"{path} exists on the host, but is not mounted for {name}"
        return subject.blame_settings(summary, f"{way} in {subject.settings}")
    remedy = file_remedy(subject, is_certificate=_says(message, r"\.(crt|key)\b"))
    return subject.repair(f"a file of {name} is missing", remedy, subject.show_settings)


def _connection_fault(subject: Subject, message: str) -> Cause | None:
    name = subject.component
    if name in CONTROLLERS and _says(message, "Unauthorized|provide credentials"):
        remedy = "restart it, so that it reads its kubeconfig again; if that does not help, renew that file"
        return subject.restart(f"the API server rejects the credentials that {name} loaded at startup", remedy)
    if _says(message, "has expired|expired certificate|not yet valid"):
        if invalid_certificates(subject.facts) or "openssl" in subject.facts.machine.missing_tools:
            return subject.repair("a certificate is not valid", "check the clock, or renew it", subject.show_settings)
        return _refuted(subject, "a certificate was not valid", "check the clocks, and the certificates of its peers")
    if name in CONTROLLERS and _says(message, "leaderelection lost|connection refused"):
        return _refuted(subject, "the API server was unreachable", "check the address in its kubeconfig")
    if subject.is_etcd:
        return None
    if _says(message, "storage factory|creating leases|storage backend|^(Error: )?context deadline exceeded$"):
        if any(_says(error_message, "x509: |tls: ") for error_message in (message, *subject.log.error_messages)):
            remedy = f"correct its certificates for etcd in {subject.settings}"
            return subject.repair(f"etcd and {name} do not trust each other", remedy, subject.show_settings)
        if _names_serving_etcd(subject.facts):
            refuted = _refuted(subject, "etcd was unreachable", "look for a firewall between them")
            return second_etcd_fault(subject) or refuted
        remedy = f"correct its --etcd-servers in {subject.settings}"
        return subject.blame_settings(f"{name} cannot reach etcd", remedy)
    return None


def _names_serving_etcd(facts: HostFacts) -> bool:
    """On a host without a member, the check `etcd-servers` compares the API server's flag with the masters."""
    etcd = facts.member.config
    if etcd is None or facts.member.live is None:
        return True
    own_hosts = {"localhost", url_host(etcd.client_url), *facts.machine.own_addresses}
    own_ports = etcd.client_ports | {url_port(etcd.client_url)}
    for url in facts.api.etcd_servers:
        is_local = any(f"/{host}:" in url for host in own_hosts)
        if is_local and url_ports(url) & own_ports:
            return True
        if leads_to(url, facts, facts):
            return True
    return any(url in facts.member.live.client_urls for url in facts.api.etcd_servers)


_REJECTED_SETTINGS = (
    r"(?<![\w-])--[a-z]+|admission|authorization-mode|(unsupported|invalid) value|local name|"
    "validating peerURLs|config(uration)? file|policy file"
)


def _version_to_install(message: str) -> str:
    """Tell a master that has missed an upgrade from one that was upgraded too early."""
    if _says(message, "lower than determined cluster version|cannot be downgraded|downgrade storage"):
        needed = re.search(r"determined.cluster.version\W+([0-9]+\.[0-9]+)", message)
        return f"upgrade it to {needed[1] if needed else 'the version that wrote the data'}"
    if _says(message, "v2store content|missing confstate|downgrade is enabled"):
        return "revert to the previous version"
    return "use the version that the cluster last ran"


def _settings_fault(subject: Subject, message: str) -> Cause | None:
    name = subject.component
    settings = subject.settings
    if _says(message, "downgrade|storage schema|v2store content|incompatible with current"):
        remedy = f"{_version_to_install(message)}, in {settings}"
        return subject.blame_settings(f"this version of {name} cannot run on the data", remedy)
    if _says(message, "out the range of cluster cidr"):
        remedy = f"widen --cluster-cidr in {settings} to include it, or delete that Node if its machine is gone"
        return subject.repair(f"a Node's podCIDR is outside the range of {name}", remedy, subject.show_settings)
    if _says(message, r"encryption|transformer|\.providers\["):
        remedy = f"correct the file named in {settings}"
        cause = subject.repair(f"{name} cannot use its encryption keys", remedy, subject.show_settings)
        return replace(cause, files=(subject.facts.api.encryption,))
    if _says(message, r"x509: |tls: |\bPEM\b|valid RSA or ECDSA"):
        remedy = file_remedy(subject, is_certificate=True)
        return subject.repair("a certificate or key is unusable", remedy, subject.show_settings)
    if _says(message, _REJECTED_SETTINGS):
        return subject.blame_settings(f"{name} rejects its settings", f"correct them in {settings}")
    return None
