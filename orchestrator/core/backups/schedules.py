"""Scheduled backups: when each master takes one, and the systemd files that do it. Pure."""

from __future__ import annotations

import difflib
import json
import posixpath
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from jinja2 import DictLoader, Environment, StrictUndefined

from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.etcd_tools import ToolPlace, best_tool
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.header import assignments
from orchestrator.errors import RefusedError, UsageError

_SECONDS = {"m": 60, "h": 3600, "d": 86400}
_DAY_S = 86400
_WEEK_S = 7 * _DAY_S
_WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_UNITS = ("timer", "service")
_UNIT_TYPES = ("service", "target", "socket", "timer", "path", "mount", "automount", "swap", "slice")
UNITS = "units/"
SCHEDULE_FORMAT = 1
"""The format of a schedule's files and status files. The backup script states it; without a number it is 1."""


@dataclass(frozen=True, slots=True)
class Terms:
    """The terms of a schedule: interval, number of masters, folder, and how many backups to keep for how long.

    ``on_failure`` is a unit of systemd that starts if a backup fails; empty for none. ``encrypt_to`` are public keys;
    without any, backups are not encrypted. Every ``verify_s`` each master verifies its newest one; 0 for never.
    """

    period_s: int
    on: int
    folder: str
    keep: int | None = None
    keep_days: int | None = None
    on_failure: str = ""
    encrypt_to: tuple[str, ...] = ()
    verify_s: int = 0

    @property
    def recipients(self) -> tuple[str, ...]:
        """The options of the program `age` for these keys."""
        return tuple(word for key in self.encrypt_to for word in ("-r", key))


def parse_period(text: str, *, weekly: bool = False) -> int:
    """`15m`, `6h`, `1d` -> seconds; `7d` too if it may be ``weekly``. Raises UsageError if it divides neither an hour
    nor a day."""
    if weekly and text == "7d":
        return _WEEK_S
    found = re.fullmatch(r"([1-9][0-9]*)([mhd])", text)
    seconds = int(found[1]) * _SECONDS[found[2]] if found else 0
    whole = 3600 if seconds < 3600 else _DAY_S
    if not seconds or whole % seconds or (seconds > 3600 and seconds % 3600):
        examples = "6h, 1d, 7d" if weekly else "15m, 6h, 1d"
        raise UsageError(f"invalid period {text!r}: it must divide an hour or a day (expected for example {examples})")
    return seconds


def parse_unit(text: str) -> str:
    """Return a unit's full name. Raises UsageError.

    `alert` means `alert.service`, as for systemctl: in a unit file, systemd ignores a name without a type.
    """
    unit = text if text.rpartition(".")[2] in _UNIT_TYPES and "." in text else f"{text}.service"
    if not re.fullmatch(r"[A-Za-z0-9:_][A-Za-z0-9:_.-]*(@[A-Za-z0-9:_.@-]*)?\.[a-z]+", unit):
        raise UsageError(f"invalid unit {text!r} (expected for example alert@backup.service)")
    return unit


def started_unit(unit: str, cluster: str) -> str:
    """Return the unit that `OnFailure=` starts: systemd instantiates a template with the failed unit's name."""
    return re.sub(r"^([^@]+@)(\.[a-z]+)$", rf"\g<1>orchestrator-backup-{cluster}\2", unit)


def calendar(period_s: int, offset_s: int) -> str:
    """systemd's OnCalendar for a period, shifted by an offset that is shorter than it (systemd.time(7))."""
    hours, minutes, seconds = offset_s // 3600, offset_s // 60 % 60, offset_s % 60
    if period_s < 3600:
        return f"*-*-* *:{minutes:02}/{period_s // 60}:{seconds:02}"
    if period_s == _WEEK_S:
        return f"{_WEEKDAYS[offset_s // _DAY_S]} {calendar(_DAY_S, offset_s % _DAY_S)}"
    repeated = f"/{period_s // 3600}" if period_s < _DAY_S else ""
    return f"*-*-* {hours:02}{repeated}:{minutes:02}:{seconds:02}"


def folder_of(cluster: str, folder: str) -> str:
    """The folder of that cluster's backups on its masters: the given one, or else the default."""
    return folder or f"/var/backups/etcd-{cluster}"


def paths_of(host: Host, cluster: str) -> dict[str, str]:
    """The files of a schedule on that host, by their templates: the timers with their services and scripts, and what
    systemd removes after a power cut."""
    units, state = host.paths.units, host.paths.state
    paths = {"backup.conf": f"/etc/tmpfiles.d/orchestrator-backup-{cluster}.conf"}
    for kind in ("backup", "verify"):
        paths |= {f"{kind}.{end}": posixpath.join(units, f"orchestrator-{kind}-{cluster}.{end}") for end in _UNITS}
        paths[f"{kind}.sh"] = f"{state}/{kind}-{cluster}.sh"
    return paths


def _work_of(host: Host, cluster: str, terms: Terms) -> str:
    """The folder for a snapshot that is not a backup yet. If it must be encrypted first, that is not the backups'
    folder: others may read that, for example on a file server."""
    return f"{host.paths.state}/backup-{cluster}.work" if terms.encrypt_to else f"{terms.folder}/.work"


def wanted(
    inventory: Inventory,
    views: Mapping[str, HostFacts],
    distro: Distro,
    scripts: Mapping[str, str],
    templates: Mapping[str, str],
    terms: Terms,
) -> dict[str, dict[str, str]]:
    """The texts of the files by path, for each host; empty for masters that take no backups."""
    chosen = inventory.masters[: terms.on]
    found: dict[str, dict[str, str]] = {host.name: {} for host in inventory.masters}
    for number, host in enumerate(chosen):
        cluster, view, offset_s = inventory.cluster, views[host.name], number * terms.period_s // len(chosen)
        take = distro.take_snapshot(host, view)
        values = _values(host, cluster, terms) | {
            "calendar": calendar(terms.period_s, offset_s),
            "values": assignments(take.command(scripts[take.file]).values),
            "take": scripts[take.file],
            "facts": assignments(_facts_values(cluster, view)),
            "shared": shlex.join(_shared(view)),
        }
        if terms.verify_s:
            values |= _verify_values(view, terms, offset_s + number * terms.verify_s // len(chosen))
        paths = paths_of(host, cluster).items()
        files = {path: name for name, path in paths if terms.verify_s or not name.startswith("verify.")}
        found[host.name] = {path: _render(templates, name, values) for path, name in files.items()}
    return found


def _values(host: Host, cluster: str, terms: Terms) -> dict[str, object]:
    """What the terms say, for every file of that host."""
    paths = paths_of(host, cluster)
    return {
        "format": SCHEDULE_FORMAT,
        "cluster": cluster,
        "script": paths["backup.sh"],
        "verify_script": paths["verify.sh"],
        "state": host.paths.state,
        "folder": terms.folder,
        "work": _work_of(host, cluster, terms),
        "recipients": shlex.join(terms.recipients),
        "on_failure": terms.on_failure,
        "keep": "" if terms.keep is None else str(terms.keep),
        "days": "" if terms.keep_days is None else str(terms.keep_days),
        "verify_s": terms.verify_s,
    }


def _verify_values(view: HostFacts, terms: Terms, offset_s: int) -> dict[str, str]:
    """When that master verifies, between two backups, and with which tool of etcd. Raises RefusedError."""
    assert view.member.config is not None
    tools = (it for it in view.member.tools if it.place is not ToolPlace.IMAGE)  # a timer starts no container
    tool = best_tool(tools, view.member.version)
    if tool is None:
        raise RefusedError(f"{view.host} cannot verify backups: neither the host nor etcd's container has etcdutl")
    found = {"place": tool.place.value, "path": tool.path, "member": view.member.config.member_path}
    when = calendar(terms.verify_s, (offset_s + terms.period_s // 2) % terms.verify_s)
    return {"verify_calendar": when, "tool": assignments(found)}


def _facts_values(cluster: str, view: HostFacts) -> dict[str, str]:
    """The values of ``templates/units/facts.sh``: how to ask the member, and the facts that are known already."""
    assert view.member.config is not None
    known = json.dumps({"format": 1, "cluster": cluster, "host": view.host, "member": view.member.config.member})[1:-1]
    ask = {**peer_values(view.member.config), **client_values(view.member.config)}
    return {**ask, "known": known, "prefix": view.api.etcd_prefix, "encryption": view.api.encryption}


def _shared(view: HostFacts) -> tuple[str, ...]:
    """The list of ``templates/units/facts.sh``: each file that all masters must share, and its path as JSON."""
    return tuple(word for path in view.api.shared_files for word in (path, json.dumps(path)))


def _render(templates: Mapping[str, str], name: str, values: Mapping[str, object]) -> str:
    # No autoescape: these are units and shell texts. Values are either quoted words or from the inventory, whose
    # patterns allow no quotes.
    environment = Environment(loader=DictLoader(dict(templates)), undefined=StrictUndefined, keep_trailing_newline=True)  # noqa: S701
    return environment.get_template(f"{UNITS}{name}").render(values)


def diff(now: Mapping[str, str], then: Mapping[str, str], host: str) -> tuple[str, ...]:
    """The changes of a host's files as a unified diff; empty if there are none."""
    lines: list[str] = []
    for path in sorted(now.keys() | then.keys()):
        before, after = now.get(path, ""), then.get(path, "")
        if before != after:
            names = (
                f"{host}:{path}" if path in now else "/dev/null",
                f"{host}:{path}" if path in then else "/dev/null",
            )
            lines += difflib.unified_diff(before.splitlines(), after.splitlines(), *names, lineterm="", n=2)
    return tuple(lines)
