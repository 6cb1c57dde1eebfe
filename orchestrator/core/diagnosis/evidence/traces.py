"""What is gathered for the evidence, and the leads that are found in it."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum, auto
from functools import cached_property
from typing import NamedTuple

from orchestrator.core.diagnosis.observations.file_states import RECENT_S, FileStates, flag_files
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import ClusterState, ServiceKind, Weight
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.settings.value import MasterSettings, host_settings
from orchestrator.errors import NextStep


class Rank(IntEnum):
    """How relevant a lead is, the most relevant first."""

    DIFFERENCE = auto()
    GATEKEEPER_CHANGE = auto()  # of what the API server consults on requests, such as a webhook
    CHANGE = auto()
    OLD_DIFFERENCE = auto()  # the cluster has probably worked with it
    MINOR_CHANGE = auto()  # such as that of a workload
    ERROR_MESSAGE = auto()


@dataclass(frozen=True, slots=True)
class Lead:
    """A candidate for the evidence.

    Attributes:
        what: A clause that does not mention ``host``, so that equal leads of several hosts can be merged.
        path: The file that it is about.
        age_s: How long ago it happened; infinite if that is unknown.
        advice: How to undo it, as a sentence, if no command does.
        setting: Identifies the flag or version that it is about.
    """

    rank: Rank
    host: str
    what: str
    path: str = ""
    age_s: float = math.inf
    advice: str = ""
    undo: NextStep | None = None
    setting: str = ""

    @property
    def is_difference(self) -> bool:
        """Whether it says how something differs, and not only that it has changed."""
        return bool(self.setting) or self.rank in (Rank.DIFFERENCE, Rank.OLD_DIFFERENCE)


class MirroredPod(NamedTuple):
    """``seen_s`` is when kubelet read the manifest, by the host's clock."""

    seen_s: float
    pod: StaticPod


@dataclass(frozen=True)
class Traces:
    """The responses to the queries for evidence, by host.

    Attributes:
        mirrored: The last versions of each master's mirror pods, the oldest first.
        backup: The settings in the named or the newest backup.
        actions: Recent changes that users made through the API.
        gaps: A sentence for each source that could not be read.
    """

    observations: Observations
    state: ClusterState
    files: Mapping[str, FileStates] = field(default_factory=dict)
    mirrored: Mapping[str, Sequence[MirroredPod]] = field(default_factory=dict)
    backup: SnapshotSettings | None = None
    actions: Sequence[Lead] = ()
    gaps: Sequence[str] = ()

    @cached_property
    def settings(self) -> dict[str, MasterSettings]:
        """The settings of each host of the control plane that has responded, except for empty machines."""
        names = [host.name for host in self.observations.inventory.hosts_to_stop]
        examined = self.observations.facts.keys() - {member.host for member in self.state.members if member.is_empty}
        return {name: host_settings(self.observations.facts[name]) for name in names if name in examined}

    @cached_property
    def suffering(self) -> list[str]:
        """The hosts to find leads on. Every other host in ``settings`` counts as ``working``, and can be a reference.

        They are the hosts with a failing member or service. Only if there is none do the weaker signs count: a harmful
        defect, or an unavailable APIService.
        """
        failing = [service for service in self.state.services if service.works is False]
        # All masters report the same APIService. Beside another fault, none would be left to compare with.
        broken = {service.host for service in failing if service.kind is not ServiceKind.API_SERVICES}
        broken |= {member.host for member in self.state.members if member.fault or not member.serves}
        if not broken:
            harmful = [defect for defect in self.state.defects if defect.weight is not Weight.SUSPECT]
            broken = {*defect.hosts for defect in harmful}
            broken |= {service.host for service in failing}
        return [host for host in self.settings if host in broken]

    @property
    def working(self) -> list[str]:
        return [host for host in self.settings if host not in self.suffering]

    def with_gap(self, sentence: str) -> Traces:
        return replace(self, gaps=(*self.gaps, sentence))

    def files_of(self, host: str) -> FileStates:
        return self.files.get(host, FileStates())

    def named_files(self, host: str) -> set[str]:
        return flag_files(self.settings[host])

    def peers_of(self, host: str) -> list[str]:
        """Return the other hosts with the same role."""
        role = self.observations.inventory.host(host).role
        alike = (name for name in self.settings if self.observations.inventory.host(name).role is role)
        return [name for name in alike if name != host]

    def reference_for(self, host: str) -> str | None:
        """Return the peer to compare a host with: one that works, or else one that has been unchanged for longer."""
        candidates = sorted((host, *self.peers_of(host)))
        best = max(candidates, key=lambda name: (name in self.working, self._untouched_s(name)))
        return None if best == host else best

    def _untouched_s(self, host: str) -> float:
        states = self.files_of(host)
        return min(map(states.age_s, states.files), default=math.inf)

    def manifest_of(self, host: str, component: str) -> str:
        """Return the path of a component's manifest, or an empty string if the host has none."""
        return next((pod.path for pod in self.observations.facts[host].pods if pod.component == component), "")

    def difference(self, host: str, what: str, path: str, advice: str = "") -> Lead:
        """Return the lead for a difference, which is as old as the file that has it."""
        states = self.files_of(host)
        age_s = states.age_s(path)
        is_old = path in states.files and age_s > RECENT_S
        return Lead(Rank.OLD_DIFFERENCE if is_old else Rank.DIFFERENCE, host, what, path, age_s, advice)
