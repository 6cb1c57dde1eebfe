"""The faults that can be detected from a host's state, without a log."""

import shlex
from dataclasses import replace

from orchestrator.core.checks.volume import WAL_BYTES
from orchestrator.core.diagnosis.observations.symptoms import stopped_runtime
from orchestrator.core.diagnosis.state import Cause, Outlook
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.distro import pod_of, service_name
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.hosts.network import is_address, is_loopback, url_host
from orchestrator.core.text import format_size, join_names, shell_line

_COMM_CHARS = 15
"""The kernel truncates the name of a process to this length."""


def slow_disk(subject: Subject, sync_s: float = 0) -> Cause:
    etcd = subject.facts.member.config
    directory = etcd.wal_dir if etcd and etcd.wal_dir else subject.directory
    summary = f"the disk under {directory} is too slow for etcd"
    if sync_s:
        summary += f": each fdatasync takes {sync_s:.1f} s"
    return Cause(summary, "stop other I/O on that disk, or move etcd to a faster disk", ("vmstat 1 5",))


def read_only(subject: Subject) -> Cause:
    remedy = "look for disk errors in `dmesg`, repair the filesystem with `fsck`, and mount it read-write"
    where = subject.symptoms.read_only
    if not where:  # the host can write there, but the container or the unit cannot
        remedy = f"give it a writable directory in {subject.settings}, or mount the disk read-write"
    command = "dmesg | tail -n 40" if where else subject.show_settings
    return subject.repair(f"{where or f'the filesystem of {subject.component}'} is read-only", remedy, command)


def lost_address(subject: Subject) -> Cause | None:
    etcd, own = subject.facts.member.config, subject.facts.machine.own_addresses
    if etcd is None or not own:
        return None
    # The inventory's address may be that of a NAT gateway, which a member can advertise but not listen on.
    used = (etcd.address, etcd.client_address, *({url_host(etcd.peer_url)} - {subject.host.address}))
    external = [address for address in filter(is_address, used) if not is_loopback(address)]
    lost = [address for address in external if address not in own]
    return address_cause(subject, lost[0]) if lost else None


def address_cause(subject: Subject, address: str) -> Cause:
    own = join_names(sorted(other for other in subject.facts.machine.own_addresses if not is_loopback(other)))
    remedy = f"give the host {address} again; or else change it in {subject.settings} and in the certificates"
    if subject.facts.renewal:
        remedy += " (`kubeadm init phase certs`)"
    remedy += ", and run `check` again for the command that updates the member list"
    summary = f"the host no longer has {address}, which {subject.component} uses" + (f" (it has {own})" if own else "")
    return subject.repair(summary, remedy, subject.show_settings)


def full_disk(subject: Subject, *, is_logged: bool = False) -> Cause | None:
    """Report a full disk even if no log does, because there is often no space left to log the error."""
    volume, etcd = subject.facts.volume, subject.facts.member.config
    disks = [(subject.host.paths.state, subject.facts.machine.state_disk)]
    if etcd and subject.is_etcd:
        disks = [(etcd.data, volume.data_disk), (etcd.wal_dir, volume.wal_disk)]
    needed = WAL_BYTES if is_logged else 1 << 20
    for path, disk in disks:
        if disk and disk.free_bytes < needed:
            mount_point = shlex.quote(disk.device.partition(" ")[2] or path)
            summary = f"the disk is full: {path} has {format_size(disk.free_bytes)} free"
            remedy = f"free at least {format_size(WAL_BYTES)} there, but do not delete etcd's files"
            return subject.repair(summary, remedy, f"du -xk -d 3 {mount_point} | sort -n | tail -n 20")
    needed_inodes = 100 if is_logged else 1
    lacks_inodes = volume.free_inodes is not None and volume.free_inodes < needed_inodes
    if subject.is_etcd and lacks_inodes:
        summary = f"the disk is out of inodes: {subject.directory} has {volume.free_inodes} free"
        command = shell_line(("df", "-i", subject.directory))
        return subject.repair(summary, "delete unneeded files there, but not etcd's files", command)
    return None


def missing_file(subject: Subject) -> Cause | None:
    facts = subject.facts
    pod = pod_of(facts, subject.component) or StaticPod("")  # a unit lists neither files nor images
    missing = [path for path in facts.needs.missing_files if path in pod.files]
    if subject.is_etcd:
        missing += [path for path in facts.member.missing_certificates if path]
    if missing:
        remedy = file_remedy(subject, is_certificate=missing[0].endswith((".crt", ".key")))
        return subject.repair(f"{missing[0]} is missing", remedy, subject.show_settings)
    images = [image for image in facts.needs.missing_images if image in pod.images]
    if images:
        remedy = f"pull it, or correct its name in {subject.settings}"
        return subject.blame_settings(f"the image {images[0]} is not on the host", remedy)
    return None


def file_remedy(subject: Subject, *, is_certificate: bool) -> str:
    tool = "; `kubeadm init phase certs` creates new certificates" if subject.facts.renewal and is_certificate else ""
    return f"correct the path in {subject.settings}, or restore the file, for example with `put-back`{tool}"


def oom_kill(subject: Subject) -> Cause | None:
    kills = [line for line in subject.symptoms.oom_kills if f"({subject.component[:_COMM_CHARS]})" in line]
    return replace(out_of_memory(subject), quote=kills[-1]) if kills and not subject.log.was_stopped else None


def out_of_memory(subject: Subject) -> Cause:
    remedy = f"free or add memory, or raise the limit in {subject.settings}"
    return subject.repair(f"{subject.component} runs out of memory", remedy, "free -m")


def not_started(subject: Subject, *, any_pod: bool = False) -> Cause | None:
    """Blame the runtime, kubelet or the component's own unit, if that is down. ``any_pod`` ignores the component."""
    is_pod = any_pod or pod_of(subject.facts, subject.component) is not None
    if is_pod and (unit := stopped_runtime(subject.host, subject.facts)):
        state, log = subject.facts.machine.runtimes.get(unit, "active"), subject.symptoms.runtime_log
        state = "hung" if state == "active" else state
    else:
        unit = service_name(subject.host.units.kubelet) if is_pod else subject.unit
        log = subject.symptoms.kubelet_log if is_pod else subject.log
        state = subject.facts.machine.units.get(unit, "active")
    if state in ("active", "not-found"):
        return None
    if log.fatal or state == "activating":
        command = shell_line(("journalctl", "--no-pager", "-n", "50", "-u", unit))
        outlook = Outlook.REPAIRABLE if is_pod else Outlook.UNKNOWN
        if subject.awaits_peers and not (is_pod or log.fatal):
            remedy = "check again in a minute; if that persists, read its log"
            return Cause(f"{unit} is still starting", remedy, (command,), outlook, log.last)
        return Cause(f"{unit} does not stay up", "fix the error in its log", (command,), outlook, log.fatal or log.last)
    commands = [subject.restart_command(unit)]
    if state == "masked":
        commands.insert(0, shell_line(("systemctl", "unmask", unit)))
    quote = "".join(log.error_messages[:1]) if state == "failed" else ""
    return Cause(f"{unit} is {state}", f"start {unit}", tuple(commands), Outlook.STOPPED, quote)
