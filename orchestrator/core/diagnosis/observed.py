"""What the hosts have reported for a diagnosis."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.rollbacks import Rollback
from orchestrator.core.backups.schedule_status import JobOutcome, MasterSchedule
from orchestrator.core.diagnosis.data_summary import DataSummary
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observations.file_states import FileStates
from orchestrator.core.diagnosis.observations.host_health import HostHealth
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.observations.wal_trial import WalTrial
from orchestrator.core.diagnosis.state import Flaw
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.outcome import Output
from orchestrator.core.replay.copies import CopyOffer
from orchestrator.core.replay.forecast import snapshot_time_s
from orchestrator.core.runs.exclusions import Exclusion, find_exclusions
from orchestrator.core.runs.past import PastRun
from orchestrator.core.settings.upgrade import Versions
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True)
class Observations:
    """The responses to all queries, by host. A query that has failed leaves no entry.

    Attributes:
        unreachable: The failure of each host that has no facts.
        stray_data: The member directories on each bare machine, if no master knows where etcd keeps its data.
        comparison: What comparing the members' data has found; None if that was not tried.
        backups: The good backups that were found, by the value of `--snapshot` that names each.
        backup_doubts: Why only the operator may choose each of these backups.
        readings: What each candidate for a restore holds, by its address.
        wal_trial: None unless the WALs after the advised backup were read.
        copy_offer: None unless the WAL beside the typed snapshot was tried.
        snapshot: The value of `--snapshot` that the operator has typed, if any.
        snapshot_versions: The versions that this snapshot records.
        snapshot_facts: Its facts, which show whether a WAL can continue it.
        is_snapshot_ours: Whether it is confirmed to have been taken of these masters, with their present CA.
        can_restore_settings: Whether `--with-settings` works on the distribution.
        is_aided: Whether the distribution's agent restores by default.
        schedules: None if the masters were not queried for them.
        files: The state of the control plane's files, on the hosts where something does not work.
        archives: For each host with a secrets archive, the value of `put-back --from` that finds it.
        runs: The masters' records of past runs, newest first. Empty if all members serve a Kubernetes cluster.
    """

    inventory: Inventory
    facts: Mapping[str, HostFacts]
    unreachable: Mapping[str, Output] = field(default_factory=dict)
    host_health: Mapping[str, HostHealth] = field(default_factory=dict)
    symptoms: Mapping[tuple[str, ControlPlaneComponent], Symptoms] = field(default_factory=dict)
    earlier: Mapping[str, EarlierData] = field(default_factory=dict)
    stray_data: Mapping[str, Sequence[str]] = field(default_factory=dict)
    comparison: Sequence[Finding] | None = None
    backups: Mapping[str, StoredBackup] = field(default_factory=dict)
    backup_doubts: Mapping[str, str] = field(default_factory=dict)
    snapshot: str = ""
    snapshot_versions: Versions = field(default_factory=Versions)
    snapshot_facts: SnapshotFacts | None = None
    is_snapshot_ours: bool = False
    can_restore_settings: bool = False
    is_aided: bool = False
    now_s: float = 0.0
    readings: Mapping[str, DataSummary | Flaw] = field(default_factory=dict)
    wal_trial: WalTrial | None = None
    copy_offer: CopyOffer | None = None
    schedules: Mapping[str, MasterSchedule] | None = None
    files: Mapping[str, FileStates] = field(default_factory=dict)
    archives: Mapping[str, str] = field(default_factory=dict)
    runs: Sequence[PastRun] = ()
    rollbacks: Sequence[Rollback] = ()

    @cached_property
    def membership(self) -> Membership:
        return Membership(self.inventory, self.facts)

    @cached_property
    def exclusions(self) -> dict[str, Exclusion]:
        return find_exclusions(self.runs)

    @cached_property
    def doubts(self) -> dict[str, str]:
        """Why only the operator may choose the data at each of these addresses. `--snapshot` is such a choice."""
        doubts = dict(self.backup_doubts)
        for host, earlier in self.earlier.items():
            doubts |= {f"{host}:{path}": reason for path, reason in earlier.untrusted.items()}
        doubts.pop(self.snapshot, None)
        return doubts

    @property
    def snapshot_s(self) -> float:
        """When the typed snapshot was taken; 0 if that is unknown, or the clock of a kubelet has dated it ahead."""
        taken_s = (self.snapshot_facts and snapshot_time_s(self.snapshot_facts)) or 0
        return taken_s if taken_s <= self.now_s + MAX_CLOCK_AHEAD_S else 0

    @property
    def trusted_backups(self) -> list[StoredBackup]:
        return [backup for address, backup in self.backups.items() if address not in self.doubts]

    @property
    def master_hosts(self) -> list[Host]:
        return self.membership.hosts

    @property
    def masters(self) -> dict[str, HostFacts]:
        return self.membership.masters

    @property
    def open_run(self) -> str:
        return next((facts.markers.run_lock.run for facts in self.masters.values() if facts.markers.run_lock), "")

    @property
    def has_working_schedule(self) -> bool:
        schedules = (self.schedules or {}).values()
        return any(schedule.active and schedule.outcome is JobOutcome.GOOD for schedule in schedules)

    def may_have_backups(self, host: str) -> bool:
        earlier = self.earlier.get(host)
        if earlier is None or not earlier.places:
            return True
        return bool(earlier.files) or not all(earlier.places.values())

    def etcd_symptoms(self, host: str) -> Symptoms | None:
        return self.symptoms.get((host, ControlPlaneComponent.ETCD))

    @property
    def api_servers(self) -> list[HostFacts]:
        examined = (self.facts[host.name] for host in self.inventory.hosts_to_stop if host.name in self.facts)
        return [facts for facts in examined if facts.api.is_installed]

    @property
    def etcd_prefix(self) -> str:
        """The prefix of the cluster's keys. A member on a host of its own does not know it."""
        return next((facts.api.etcd_prefix for facts in self.api_servers), "/registry")

    def with_host_health(self, host_health: Mapping[str, HostHealth]) -> Observations:
        facts = dict(self.facts)
        for name, found in host_health.items():
            if found.etcdctl:
                facts[name] = replace(facts[name], member=replace(facts[name].member, etcdctl=found.etcdctl))
        return replace(self, facts=facts, host_health=host_health)
