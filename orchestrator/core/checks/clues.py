"""What `check` knows beyond the hosts' facts, and the causes that follow from it for each host."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.checks.causes import Cause, find_api_cause, find_etcd_cause
from orchestrator.core.checks.health import serving_masters
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.symptoms import EarlierData, Symptoms
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, warn


@dataclass(frozen=True, slots=True)
class Clues:
    """The results of the queries that only `check` makes.

    Attributes:
        symptoms: By host.
        earlier: By master, for those whose member is empty or new.
        backups: The good backups that were found, by the value of `--snapshot` that names each.
    """

    symptoms: Mapping[str, Symptoms] = field(default_factory=dict)
    earlier: Mapping[str, EarlierData] = field(default_factory=dict)
    backups: Mapping[str, StoredBackup] = field(default_factory=dict)
    now_s: float = 0.0

    @property
    def newest_backups(self) -> list[tuple[str, StoredBackup]]:
        return sorted(self.backups.items(), key=lambda item: item[1].taken_at_s, reverse=True)


def etcd_causes(inventory: Inventory, masters: Mapping[str, HostFacts], clues: Clues) -> dict[str, Cause]:
    earlier = dict(clues.earlier)
    if serving_masters(masters):  # a copy of the others' data is safer than a directory of unknown origin
        earlier = {name: replace(traces, directory="") for name, traces in earlier.items()}
    causes = {
        name: find_etcd_cause(inventory.host(name), facts, symptoms, earlier.get(name, EarlierData()))
        for name, facts in masters.items()
        if (symptoms := clues.symptoms.get(name))
        and facts.member.config
        and not (facts.member.has_quorum or facts.member.started_new_cluster)
    }
    return {name: cause for name, cause in causes.items() if cause}


def api_causes(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], clues: Clues) -> dict[str, Cause]:
    return {
        name: find_api_cause(inventory.host(name), facts_by_host[name], symptoms)
        for name, symptoms in clues.symptoms.items()
        if symptoms.api_unready is not None
    }


def cause_findings(etcd: Mapping[str, Cause], api: Mapping[str, Cause]) -> Iterator[Finding]:
    yield from (warn("etcd-down", host, cause.what, cause.remedy) for host, cause in etcd.items())
    yield from (warn("api-down", host, cause.what, cause.remedy) for host, cause in api.items())
