"""Parse the facts that every distribution shares: machine, disks, units, data volume and run markers."""

import json
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.core.hosts.etcd_tools import parse_tools
from orchestrator.core.hosts.etcd_urls import read_etcd_answers
from orchestrator.core.hosts.host_facts import (
    Disk,
    HostFacts,
    MachineFacts,
    MemberFacts,
    RunLock,
    RunMarkers,
    VolumeFacts,
)
from orchestrator.core.hosts.kubelet import parse_kubelet
from orchestrator.core.hosts.network import parse_names, parse_own_addresses, parse_routed_addresses
from orchestrator.core.hosts.parse_member import parse_live_member, parse_trust
from orchestrator.core.hosts.start_requirements import read_start_requirements
from orchestrator.core.hosts.sudo_log import parse_sudo_logs
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.baseline import DirectoryId
from orchestrator.core.runs.markers import parse_attempts, parse_bumps, parse_changes, parse_hold, parse_run
from orchestrator.core.text import printable, to_int
from orchestrator.etcd import wire
from orchestrator.formats import NEWER_RELEASE_MESSAGE, NewerFormatError, check_format

_UNIT = re.compile(r"[\w:.\\@-]+", re.ASCII)
"""Restricts unit names to safe characters, because they appear in commands that the operator runs."""
_HEX_BYTE = re.compile(r"\b[0-9a-f]{2}\b")
_LOGGED_REVISION = re.compile(rb"0([\x80-\xff]{4,7}[\x01-\x7f])\x12\n")
_OWNER = re.compile(r"([0-9]{1,10}:[0-9]{1,10} [0-7]{1,4})(?: (\w{1,99}:[!-~]{1,400})| .*)?", re.ASCII)
"""Matches `UID:GID MODE LABEL` of a member's data.

The value is validated because it may be applied on another master, if that master has no data of its own.
"""
_RUNTIMES = ("docker", "containerd", "crio")
_SECONDS = re.compile(r"-?[0-9]{1,12}")


def parse_boot_s(text: str) -> float | None:
    """Return the time that the last boot spent in the firmware and in starting units, or None if it has not ended.

    systemd counts microseconds from the kernel's start, backwards for the firmware (org.freedesktop.systemd1(5)). The
    kernel's own share is left out, because in a container it is the uptime of the machine.
    """
    times = {name: int(value) for name, value in re.findall(r"(?m)^(\w+)TimestampMonotonic=([0-9]{1,18})$", text)}
    units_us = times.get("Finish", 0) - times.get("Userspace", 0)
    if units_us <= 0:
        return None
    return (times.get("Firmware", 0) + units_us) / 1e6


def read_basics(host: Host, facts: Mapping[str, str], clock_offset_s: float) -> HostFacts:
    """Parse the output of `templates/host/lib/facts/host_facts.sh`, for a host of any role."""
    kubectl = facts.get("kubectl", "").strip()
    machine = MachineFacts(
        hostname=facts.get("hostname", "").strip(),
        clock_offset_s=clock_offset_s,
        boot_s=parse_boot_s(facts.get("boot_times", "")),
        missing_tools=frozenset(facts.get("missing_tools", "").split()),
        kubectl=kubectl if is_host_path(kubectl) else "",
        systemd="systemd" in facts and facts["systemd"].strip() == "yes",
        kills_user_processes="=yes" in facts.get("kill_user_processes", ""),
        own_addresses=(own := parse_own_addresses(facts.get("fib_trie", ""), facts.get("if_inet6", ""))),
        routed_addresses=parse_routed_addresses(facts.get("routes", ""), own),
        units=parse_units(facts.get("kubelet_state", "")) | parse_units(facts.get("units", "")),
        listens=frozenset(to_int(number) for number in facts.get("listens", "").split()),
        units_sha256=facts.get("units_sha256", "").split(" ")[0],
        resolves=parse_names(facts.get("names", "")),
        hosts_file=facts.get("hosts", ""),
        state_disk=parse_disk(facts.get("state_disk", "")),
        unsafe_state_paths=parse_unsafe_paths(facts.get("open_to_state", "")),
        noexec="noexec" in facts.get("state_options", "").strip().rpartition("\n")[2].split(","),
        is_state_in_memory=_is_state_in_memory(facts),
        live_restore=bool(facts.get("live_restore", "").strip()),
        selinux_enforces=facts.get("selinux_enforces", "").strip() == "1",
        runtimes=parse_units(facts.get("runtime_units", "")),
        hung_runtimes=tuple(name for name in _RUNTIMES if name in facts.get("hung_runtimes", "").split()),
        kubelet_health=facts.get("kubelet_health", "").strip(),
        image_disk=parse_disk(facts.get("image_disk", "")),
        image_gc_percent=to_int(facts.get("image_gc_percent", ""), MachineFacts().image_gc_percent),
    )
    claimed = "claim" in facts and host.role is not Role.WORKER  # runs do not lock workers, so ignore a lock there
    markers = RunMarkers(
        run_lock=parse_run_lock(facts["claim"], facts.get("silent_s", "")) if claimed else None,
        hold=parse_hold(facts.get("hold", "")),
        bumped_to=parse_bumps(facts.get("bumped_to", "")) if host.role is not Role.WORKER else 0,
        attempts=parse_attempts(facts.get("attempts", "")),
        changes=parse_changes(facts.get("changes", "")),
    )
    kubelet = parse_kubelet(facts, machine.units.get(f"{host.units.kubelet}.service"))
    archivers = facts.get("wal_archivers", "")
    return HostFacts(host=host.name, machine=machine, kubelet=kubelet, markers=markers, wal_archivers=archivers)


def read_volume(host_facts: HostFacts, facts: dict[str, str]) -> HostFacts:
    """Return ``host_facts`` completed with the output of `templates/host/observe/volume.sh`."""
    stat = facts.get("data_stat", "").split()
    inodes = facts.get("data_inodes", "").split()
    counts_inodes = len(inodes) > 3 and inodes[1] != "0"  # btrfs has no inode limit, and reports 0 of 0
    kib = facts.get("data_kib", "").split()
    owner = _OWNER.fullmatch(facts.get("owner", "").strip())
    open_member = facts.get("open_members", "").strip()  # several lines are not printable
    volume = VolumeFacts(
        data_disk=parse_disk(facts.get("data_disk", "")),
        parent_disk=parse_disk(facts.get("parent_disk", "")),
        free_inodes=to_int(inodes[3], None) if counts_inodes else None,
        data_bytes=to_int(kib[0]) * 1024 if kib else 0,
        database_bytes=to_int(facts.get("database_bytes", "")),
        data_written_s=to_int(facts.get("data_written", "")),
        data_placed_s=to_int(facts.get("data_placed", "")),
        directory=parse_directory_id(facts.get("directory_id", "")),
        logged_revision=parse_logged_revision(facts.get("logged_revisions", "")),
        keeps_beside=bool(stat) and stat[0] == facts.get("parent_device", "").strip(),
        is_unused="database_unused" in facts,
        open_member=open_member if open_member.startswith("/") and open_member.isprintable() else None,
        is_unstarted_restore="unstarted_restore" in facts,
        members_on_disk=tuple(facts.get("members_on_disk", "").split()),
        data_entries=tuple(facts.get("data_entries", "").splitlines()),
        member_links=tuple(facts.get("member_links", "").splitlines()),
        wal_disk=parse_disk(facts.get("wal_disk", "")),
        owner=f"{owner[1]} {owner[2] or '?'}" if owner else "",
        mounts_within=tuple(facts.get("mounts_within", "").splitlines()),
    )
    member = replace(
        with_real_paths(host_facts.member, facts.get("real_paths", "")),
        missing_certificates=tuple(facts.get("missing_certificates", "").split()),
        tools=parse_tools(facts.get("tools", "")),
        tool_obstacles=tuple(map(printable, re.findall(r"(?m)^obstacle (.{1,2000})", facts.get("tools", "")))),
        trust=parse_trust(facts),
        installed=facts.get("etcd_version", "").strip(),
        live=parse_live_member(facts),
        refusal=printable(facts.get("refusal", "")[:300]),
        serves_only_api="serves_only_api" in facts,
        etcdctl=path if is_host_path(path := facts.get("etcdctl", "").strip()) else "",
    )
    machine = replace(
        host_facts.machine,
        sudo_logs=parse_sudo_logs(facts),
        versions=parse_versions(facts.get("versions", "")),
    )
    api = replace(host_facts.api, etcd_answers=read_etcd_answers(facts))
    needs = read_start_requirements(facts)
    return replace(host_facts, machine=machine, volume=volume, member=member, api=api, needs=needs)


def parse_logged_revision(text: str) -> int:
    """Return the highest revision in the output of `lib/facts/logged_revisions.sh`, or 0."""
    digits = "".join(_HEX_BYTE.findall(text))
    varints = _LOGGED_REVISION.findall(bytes.fromhex(digits))
    return max((wire.varint(memoryview(varint), 0)[0] for varint in varints), default=0)


def parse_directory_id(text: str) -> DirectoryId | None:
    inode, _, path = text.strip().partition(" ")
    return DirectoryId(path=path, inode=printable(inode[:64])) if is_host_path(path) else None


def with_real_paths(member: MemberFacts, text: str) -> MemberFacts:
    """Return the member with the symbolic links in its paths resolved, so that renames stay on the data's disk.

    ``text`` has `KIND PATH` lines with the resolved paths, where KIND is `data`, `member` or `wal`.
    """
    paths = dict(line.split(" ", 1) for line in text.splitlines() if " /" in line)
    if member.config is None or not paths:
        return member
    config = replace(
        member.config,
        data=paths.get("data", member.config.data),
        member_path=paths.get("member", member.config.member_path),
        wal_dir=paths.get("wal", member.config.wal_dir) if member.config.wal_dir else "",
    )
    other = config.data if member.other_data == member.config.data else member.other_data
    return replace(member, config=config, other_data=other)


def parse_versions(text: str) -> dict[str, tuple[int, int]]:
    """Parse `--version` lines such as `systemd 219`, `stat (GNU coreutils) 8.22` and `flock from util-linux 2.23.2`."""
    # uutils has its own version numbers.
    matches = re.findall(r"\b(systemd|(?<=GNU )coreutils|util-linux)\)? ([0-9]{1,6})(?:\.([0-9]{1,6}))?", text)
    return {name: (int(major), int(minor or 0)) for name, major, minor in matches}


def _is_state_in_memory(facts: Mapping[str, str]) -> bool:
    if facts.get("state_filesystem", "").strip() in ("tmpfs", "ramfs"):
        return True
    # A RAM disk has an ordinary filesystem, so only its device identifies it.
    disk = parse_disk(facts.get("state_disk", ""))
    return disk is not None and disk.device.startswith(("/dev/ram", "/dev/zram", "tmpfs "))


def parse_disk(text: str) -> Disk | None:
    """Parse the output of `df -P -k` for one directory, with or without the header. Return None for invalid output."""
    columns = text.strip().rpartition("\n")[2].split()
    free_kib = to_int(columns[3], None) if len(columns) > 5 else None
    if free_kib is None:
        return None
    return Disk(f"{columns[0]} {columns[5]}", free_kib * 1024, to_int(columns[1]) * 1024)


def parse_units(text: str) -> dict[str, str]:
    """Parse `systemctl show` blocks into the state of each unit, such as `active`, `inactive` or `not-found`."""
    units: dict[str, str] = {}
    for lines in text.strip().split("\n\n"):
        values = dict(line.partition("=")[::2] for line in lines.splitlines())
        if _UNIT.fullmatch(name := values.get("Id", "")):
            loaded = values.get("LoadState", "loaded")
            units[name] = values.get("ActiveState", "unknown") if loaded == "loaded" else loaded
    return units


def parse_run_lock(text: str, heartbeat_age: str) -> RunLock:
    """Parse a lock's JSON line. A line that cannot be read still means that somebody has locked the host.

    ``heartbeat_age`` is the number of seconds since the last heartbeat, or `ended` if the locking process has exited.
    """
    age_s: int | None = int(heartbeat_age) if _SECONDS.fullmatch(heartbeat_age.strip()) else 0
    if heartbeat_age.strip() == "ended":
        age_s = None
    try:
        run_lock = json.loads(text)
        check_format(run_lock.get("format", 1), newest=1)
        fields = (run_lock["attempt"], run_lock["laptop"], run_lock["taken_at_utc"])
        attempt, laptop, taken_at = (printable(str(value)[:99]) for value in fields)
        if run := parse_run(str(run_lock["run"])):
            return RunLock(run, attempt, laptop, taken_at, age_s)
    except NewerFormatError:
        return RunLock("unknown", "", f"unknown (its lock is {NEWER_RELEASE_MESSAGE})", "an unknown time", age_s)
    except ValueError, KeyError, AttributeError, RecursionError:
        pass
    return RunLock("unknown", "", "unknown (damaged lock)", "an unknown time", age_s)


_MAX_PATHS = 20
_MAX_PATH_LENGTH = 4096


def parse_unsafe_paths(text: str) -> tuple[str, ...]:
    """Parse the paths that users other than root can change, as `untrusted_parts` in `lib/run/is_trusted.sh` prints."""
    lines = text.split("\n", _MAX_PATHS)[:_MAX_PATHS]
    return tuple(dict.fromkeys(line[:_MAX_PATH_LENGTH] for line in lines if line.startswith("/")))


def restrict_to_root_command(paths: Sequence[str]) -> str:
    """Return the shell command that makes these paths owned by root and writable only by root."""
    return f"chown -h root {shlex.join(paths)} && chmod go-w,-t {shlex.join(paths)}"
