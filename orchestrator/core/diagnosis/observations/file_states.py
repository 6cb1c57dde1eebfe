"""The query for the state and age of the control plane's files, and its parser."""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import service_name, unit_of
from orchestrator.core.hosts.flags import input_files
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.settings.value import KUBELET, MasterSettings, host_settings
from orchestrator.core.text import printable, to_int

RECENT_S = 7 * 24 * 3600
"""A changed file does no harm until its reader restarts, which may be days later."""
_KEY_FLAGS = {
    "cert-file": "key-file",
    "peer-cert-file": "peer-key-file",
    "tls-cert-file": "tls-private-key-file",
    "etcd-certfile": "etcd-keyfile",
    "kubelet-client-certificate": "kubelet-client-key",
    "proxy-client-cert-file": "proxy-client-key-file",
    "cluster-signing-cert-file": "cluster-signing-key-file",
}
"""Maps each certificate flag to the flag for its key."""
_MAX_FILES = 300
_MAX_STEPS = 2000
_SETUP_S = 30
"""For this long after kubelet's first start, the installer still writes files."""


class Condition(StrEnum):
    PRESENT = "present"
    DIRECTORY = "directory"
    MISSING = "missing"
    EMPTY = "empty"
    MALFORMED = "malformed"  # a certificate or key that openssl cannot read


_TIMES = "([0-9]{1,11}) ([0-9]{1,11})"
_ROW = re.compile(rf"^({'|'.join(Condition)}) {_TIMES} (?:-|([0-9a-f]{{64}})) (/.{{0,300}})$", re.MULTILINE)
_PAIR = re.compile(r"^(/[!-~]{1,300}) (/[!-~]{1,300})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class FileOnHost:
    """A missing file has the time of its directory. ``sha256`` is empty for a large file."""

    condition: Condition
    changed_s: int
    sha256: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class FileStates:
    """The files of one host, by path. Times are in seconds since 1970 by that host's clock, or 0 if unknown.

    Attributes:
        mismatches: Each certificate that does not match its key, with that key.
        set_up_s: When the host's installation ended.
    """

    files: Mapping[str, FileOnHost] = field(default_factory=dict)
    mismatches: tuple[tuple[str, str], ...] = ()
    now_s: int = 0
    set_up_s: int = 0
    uptime_s: float = math.inf

    def age_s(self, path: str) -> float:
        """Return how long ago a file changed. That is infinite if it is unknown, or was part of the installation."""
        file = self.files.get(path)
        if file is None or file.changed_s <= self.set_up_s:
            return math.inf
        return max(0, self.now_s - file.changed_s)

    def sha256(self, path: str) -> str:
        return self.files[path].sha256 if path in self.files else ""


def flag_files(settings: MasterSettings) -> set[str]:
    """Return the files that a host's flags refer to. Skip kubelet's, because one is needed only for bootstrap."""
    components = [component for name, component in settings.components.items() if name != KUBELET]
    return {*input_files(component.flags or ()) for component in components}


def _key_pairs(settings: MasterSettings) -> Iterator[tuple[str, str]]:
    for component in settings.components.values():
        for certificate_flag, key_flag in _KEY_FLAGS.items():
            yield from zip(component.values(certificate_flag), component.values(key_flag), strict=False)


def file_states_query(host: Host, facts: HostFacts) -> Script:
    settings = host_settings(facts)
    logins = {path for path, problem in facts.needs.logins if not problem}
    if facts.needs.logins and not logins:
        logins = {host.paths.kubeconfig}
    files = flag_files(settings) | logins
    units = [unit_of(host, component) for component in ControlPlaneComponent]
    units.append(service_name(runtime_unit(host, facts)))
    values: dict[str, str | tuple[str, ...]] = {
        "state": host.paths.state,
        "manifests": host.paths.manifests,
        "kubelet": service_name(host.units.kubelet),
        "units": "\n".join(units),
        "pairs": "\n".join(f"{certificate} {key}" for certificate, key in _key_pairs(settings)),
        "files": (host.paths.hosts, *sorted(files)[:_MAX_FILES]),
    }
    return Script(file="observe/file_states.sh", values=values, timeout_s=timeouts.QUERY_S)


def read_file_states(facts: Mapping[str, str]) -> FileStates:
    step_times = re.findall(_TIMES, facts.get("step_times", ""))[:_MAX_STEPS]
    steps = [range(int(started), int(ended) + 1) for started, ended in step_times]
    files = {}
    for condition, changed, written, sha256, path in _ROW.findall(facts.get("file_states", ""))[:_MAX_FILES]:
        changed_s = _last_foreign_change_s(int(changed), int(written), steps)
        files[printable(path)] = FileOnHost(Condition(condition), changed_s, sha256)
    return FileStates(
        files,
        mismatches=tuple(_PAIR.findall(facts.get("mismatched_pairs", ""))[:_MAX_FILES]),
        now_s=to_int(facts.get("files_read_at", "").strip()[:11]),
        set_up_s=to_int(facts.get("first_pod_at", "").strip()[:11]) + _SETUP_S,
        uptime_s=to_int(facts.get("uptime", "").strip()[:11], math.inf),
    )


def _last_foreign_change_s(changed_s: int, written_s: int, steps: Sequence[range]) -> int:
    """Ignore a run's own steps. They move each manifest away and back, which preserves its mtime."""
    for time_s in (changed_s, written_s):
        if not any(time_s in step for step in steps):
            return time_s
    return 0
