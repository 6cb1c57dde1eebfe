"""The state of a cluster, as far as it was observed."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto

from orchestrator.core.diagnosis.data_summary import DataSummary
from orchestrator.core.diagnosis.observations.wal_trial import WalTrial
from orchestrator.core.hosts.new_cluster import NEW_CLUSTER_S
from orchestrator.core.model.finding import Finding
from orchestrator.core.replay.copies import CopyOffer
from orchestrator.core.timeouts import LONGEST_OUTAGE_S
from orchestrator.errors import NextStep

Answer = bool | None
"""Yes, no, or not known."""
PEM_SUFFIXES = (".crt", ".key", ".pub", ".pem")
_WEEK_S = 7 * 86400
_ONE_RESTORE_S = 60


class Outlook(Enum):
    """What is needed to fix a cause."""

    STOPPED = auto()  # it only needs to be started, which a restore also does
    REPAIRABLE = auto()
    UNKNOWN = auto()
    REJECTED = auto()  # etcd cannot start on the data, but the database may be readable
    LOST = auto()  # the database is missing or damaged


@dataclass(frozen=True, slots=True)
class Cause:
    """Why a component does not work on one host.

    Attributes:
        summary: The cause, as a clause.
        remedy: Empty if the member's data must be replaced, because the way to do that depends on the other members.
        commands: What root runs on that host to repair the cause, or to see what to repair. Each depends on
            the success of the one before.
        quote: The line of the log that shows the cause.
        files: The configuration files that are confirmed to be wrong.
        is_elsewhere: Whether it lies outside the control plane, whose recent changes would only mislead.
    """

    summary: str
    remedy: str = ""
    commands: tuple[str, ...] = ()
    outlook: Outlook = Outlook.REPAIRABLE
    quote: str = ""
    files: tuple[str, ...] = ()
    is_elsewhere: bool = False

    @property
    def what(self) -> str:
        return f'{self.summary}; the log says "{self.quote}"' if self.quote else self.summary

    @property
    def has_repair(self) -> bool:
        return self.outlook in (Outlook.STOPPED, Outlook.REPAIRABLE)


@dataclass(frozen=True, slots=True)
class Misplacement:
    """A master's manifests or data are not where etcd's next start needs them.

    Attributes:
        risks_data: Whether that start would open other data than the current.
        needs_backup: Whether the repair discards data that a running member serves.
        stops_etcd: Whether the repair interrupts a running member.
    """

    host: str
    cause: Cause
    risks_data: bool = False
    needs_backup: bool = False
    stops_etcd: bool = False


@dataclass(frozen=True, slots=True)
class FileFault:
    """A host's files are the fault, so an earlier version of them would repair it.

    Attributes:
        cause: Its remedy is the repair without an archive.
        paths: The files that are missing, unusable or rejected.
        lacks_manifest: Whether a component has no valid manifest. Only an archive knows the name of that file.
        is_lost: Whether ``paths`` are missing or unusable, which explains the host's other faults.
    """

    host: str
    cause: Cause
    paths: tuple[str, ...] = ()
    lacks_manifest: bool = False
    is_lost: bool = False

    @property
    def rejected_paths(self) -> list[str]:
        """The files whose settings are wrong. An editor cannot correct a certificate or a key."""
        if self.is_lost:
            return []
        return [path for path in dict.fromkeys(self.paths) if path and not path.endswith(PEM_SUFFIXES)]


@dataclass(frozen=True, slots=True)
class StaleMount:
    """A host's pods mount a directory that was deleted, or have read a file that `put-back` has replaced."""

    host: str
    cause: Cause


@dataclass(frozen=True, slots=True)
class Indication:
    """Something that differs or has changed, and may or may not be the cause.

    Attributes:
        what: A whole sentence.
        undo: A command for the laptop that reverts the change.
        commands: What root runs on ``host`` to revert it, if there is no ``undo``.
    """

    what: str
    undo: NextStep | None = None
    host: str = ""
    commands: tuple[str, ...] = ()


class Data(StrEnum):
    """A member's data. `foreign` data is not part of this cluster; `diverged` data differs from the majority's."""

    SOUND = "sound"
    UNKNOWN = "unknown"
    ABSENT = "absent"
    DAMAGED = "damaged"
    DIVERGED = "diverged"
    FOREIGN = "foreign"


@dataclass(frozen=True, slots=True)
class Member:
    """A master of the inventory, or a member that only etcd lists. Null means that something is not known.

    Attributes:
        host: The name in the inventory, or else in etcd's list.
        reachable: Whether the host could be examined. Null if it responded, but was too slow or refused the login.
        is_lost: The operator has declared the machine lost, now or in a run, and nothing contradicts that.
        excluded_by: The run that has excluded it, if it has not joined since. It must not start on its old disk.
        votes: Whether it counts towards this cluster's quorum.
        has_started: False if it was added to the cluster, but has never run.
        serves: Whether it is part of this cluster's working quorum.
        reaches_peers: Whether it and the other running members reach each other's peer ports.
        written_s: When its data was last written, in seconds since 1970; 0 if that is unknown.
    """

    host: str
    id: str = ""
    in_inventory: bool = True
    reachable: Answer = None
    is_lost: bool = False
    configured: Answer = None
    running: Answer = None
    cluster_id: str = ""
    votes: bool = True
    is_learner: bool = False
    has_started: bool = True
    serves: Answer = None
    reaches_peers: Answer = None
    data: Data = Data.UNKNOWN
    revision: int = 0
    written_s: int = 0
    fault: Cause | None = None
    excluded_by: str | None = None

    @property
    def needs_new_data(self) -> bool:
        """Whether there is evidence that justifies replacing its data."""
        return self.is_lost or self.data not in (Data.SOUND, Data.UNKNOWN)

    @property
    def skips_writes(self) -> bool:
        return bool(self.serves) and self.data is Data.DAMAGED

    @property
    def is_empty(self) -> bool:
        """Whether its machine has neither settings nor data of etcd."""
        return self.configured is False and self.data is Data.ABSENT

    @property
    def is_listed(self) -> bool:
        return self.votes or self.is_learner

    @property
    def is_unseen(self) -> bool:
        """Whether it could not be examined, but may still exist."""
        return not (self.reachable or self.is_lost)

    @property
    def can_be_restored(self) -> bool:
        return bool(self.configured) and not self.is_lost

    @property
    def is_stopped(self) -> bool:
        """Whether it only needs a start."""
        return self.fault is not None and self.fault.outlook is Outlook.STOPPED

    @property
    def is_silent(self) -> bool:
        """Whether it is unreachable from both the laptop and its peers, so it may be powered off."""
        return self.reachable is False and not self.running and not self.is_lost


class ServiceKind(StrEnum):
    """What a cluster needs besides etcd. Each depends on those before it."""

    CERTIFICATES = "certificates"
    KUBELET = "kubelet"
    DISK = "disk"
    API_SERVER = "api-server"
    READS = "reads"
    WRITES = "writes"
    ENDPOINT = "endpoint"
    CONTROLLER_MANAGER = "controller-manager"
    SCHEDULER = "scheduler"
    NODE = "node"
    PODS = "pods"
    API_SERVICES = "api-services"


@dataclass(frozen=True, slots=True)
class Service:
    """Whether a service works, as seen on one host. It has no ``fault`` if it only waits for another one."""

    kind: ServiceKind
    host: str
    works: Answer
    fault: Cause | None = None


class Weight(Enum):
    """How strongly a defect points to the cause of an outage."""

    HARMFUL = auto()  # it needs a repair, even while everything responds
    ISOLATING = auto()  # it is the cause if the host's member is running but unhealthy
    SUSPECT = auto()  # healthy clusters have it too, so it is only evidence


@dataclass(frozen=True, slots=True)
class Defect:
    """A finding of the checks that can explain a fault."""

    finding: Finding
    hosts: tuple[str, ...]
    cause: Cause
    weight: Weight
    breaks_etcd: bool
    breaks_kubernetes: bool

    def bears_on(self, part: Member | Service) -> bool:
        can_break = self.breaks_etcd if isinstance(part, Member) else self.breaks_kubernetes
        return can_break and part.host in self.hosts


def is_upgrade_copy(directory: str) -> bool:
    return "/kubeadm-backup-etcd" in directory


def may_have_more(directory: str, written_s: float, taken_s: float, now_s: float) -> bool:
    """Go by the dates alone. A snapshot from soon after a directory was left may be of a restore that lacks writes."""
    if is_upgrade_copy(directory):
        return written_s > (taken_s or now_s - NEW_CLUSTER_S)
    return written_s > (taken_s or now_s - LONGEST_OUTAGE_S) - NEW_CLUSTER_S  # a snapshot may lack a date


class SourceKind(StrEnum):
    """A `copy` is a data directory that no etcd uses. A `wal` begins with the cluster, and so needs no database."""

    MEMBER = "member"
    COPY = "copy"
    BACKUP = "backup"
    WAL = "wal"


class Flaw(StrEnum):
    """Why data cannot be used for a restore.

    `new` data is from a cluster that started empty. `detached` data is only in the deleted files of a running etcd.
    """

    ABSENT = "absent"
    DAMAGED = "damaged"
    DETACHED = "detached"
    EMPTY = "empty"
    NEW = "new"


@dataclass(frozen=True, slots=True)
class Source:
    """Data from which the cluster could be restored. Times are in seconds since 1970.

    Attributes:
        address: The value of `--snapshot` for a backup, and otherwise `HOST:DIRECTORY`.
        is_ours: Whether it is confirmed to belong to this cluster.
        written_s: When its database was written; 0 if only its contents can tell.
        wal_until_s: When the WAL that continues it was last written; 0 if there is none.
        precedes_upgrade: Whether an upgrade has begun since this backup, so that it is not rolled forward.
        needs_settings: Whether it is to be restored with `--with-settings`.
        way_back: For a copy, the repair that moves it to its host's data directory, if that is vacant.
        data_summary: What its database holds, if that was read.
        seems_foreign: Whether a restore would take it for another cluster's, as after a member has started empty.
        is_in_volume: For a copy, whether it is inside its host's data volume.
        may_hold_more: Whether its WAL may have writes that ``data_summary`` lacks.
        created_s: When the directory was created; ``restored_s`` is set too if a restore is known to have done that.
        wal_base: For a copy whose database is damaged, the backup that its WAL continues, if it needs one.
        is_forked: For a copy, whether the members run on a later restore, which may lack some of its writes.
        doubt: Why only the operator may choose it.
        is_stranded: For a copy, whether it would count, but its host lacks the settings that a salvage needs.
        continued_in: For a copy, the addresses of the members to which an undo has returned the same data.
    """

    kind: SourceKind
    address: str
    is_ours: Answer
    written_s: float
    wal_until_s: float = 0
    precedes_upgrade: bool = False
    needs_settings: bool = False
    way_back: Cause | None = None
    data_summary: DataSummary | None = None
    flaw: Flaw | None = None
    seems_foreign: bool = False
    is_in_volume: bool = False
    may_hold_more: bool = False
    created_s: float = 0
    restored_s: float = 0
    wal_base: str | None = None
    is_forked: bool = False
    doubt: str | None = None
    is_stranded: bool = False
    continued_in: tuple[str, ...] = ()

    @property
    def host(self) -> str:
        return self.address.partition(":")[0]

    @property
    def directory(self) -> str:
        return self.address.partition(":")[2]

    @property
    def has_only_wal(self) -> bool:
        return self.kind is SourceKind.WAL or (self.kind is SourceKind.COPY and self.wal_until_s > 0)

    @property
    def is_examined(self) -> bool:
        return self.data_summary is not None or self.has_only_wal

    def writes_missing_from(self, other: Source) -> list[str] | None:
        """Return the objects whose last write or deletion the other data may lack, or None unless both were read.

        The objects alone cannot tell a write that a restore has dropped from one that was overwritten since. So the
        origin of the directories decides how to read a difference:

            this data                                              result
            a copy that the other data continues, with no restore  nothing
            a copy that a member continues, after a rollback       nothing
            a copy from before the other's restore                 its writes; without any, what it may have deleted
            anything else                                          its writes
        """
        own = self.data_summary
        theirs = other.data_summary
        if not (own and own.versions and theirs):
            return None
        if self.kind is not SourceKind.COPY:
            return own.writes_missing_from(theirs)
        was_returned = other.address in self.continued_in and own.facts.revision <= theirs.facts.revision
        if was_returned and own.differs_only_by_later_writes(theirs):
            return []
        # People copy the data before a restore. Only after an upgrade is a missing object more likely to be deleted.
        by_deletion = is_upgrade_copy(self.address)
        if not self._may_have_restore_before(other) and own.leads_to(theirs, by_deletion=by_deletion):
            return []
        missing = own.writes_missing_from(theirs)
        may_precede = not self.restored_s or self.restored_s < other.restored_s
        if may_precede and not missing:
            return own.possible_deletions(theirs)
        return missing

    def _may_have_restore_before(self, other: Source) -> bool:
        """Return whether a restore may lie between this copy and the other data."""
        if self.restored_s or other.created_s > self.created_s:
            return True
        # etcd itself wrote here until recently, so a restore has replaced this directory. A snapshot cannot show that.
        has_served = 0 < self.created_s < self.written_s - _ONE_RESTORE_S
        return has_served and other.date_s < self.written_s + _WEEK_S

    def is_of_same_restore(self, other: Source) -> bool:
        """Return whether one restore, or none, has created both directories."""
        if self.host == other.host:
            return (self.restored_s, self.created_s) == (other.restored_s, other.created_s)
        # etcd purges the trace of a restore within hours, and members that have joined one by one differ in age too.
        # Then only the path is left: an operator moves the data of one history to the same place on each master.
        is_untraced = not (self.restored_s or other.restored_s)
        first_s, second_s = sorted((self.created_s, other.created_s))
        if is_untraced and 0 < first_s < second_s:
            return self.directory == other.directory
        return abs(self.restored_s - other.restored_s) <= _ONE_RESTORE_S

    @property
    def is_of_member(self) -> bool:
        return self.kind in (SourceKind.MEMBER, SourceKind.WAL)

    @property
    def is_encrypted(self) -> bool:
        return self.address.endswith(".age")

    @property
    def date_s(self) -> float:
        """The time of its database's last write. The contents are more reliable for this than the file's mtime."""
        date_s = self.data_summary.date_s if self.data_summary else 0
        return date_s or self.written_s

    @property
    def reach_s(self) -> float:
        return max(self.date_s, self.wal_until_s)

    def has_same_objects(self, other: Source) -> bool:
        is_partly_read = self.may_hold_more or other.may_hold_more
        if self.data_summary and other.data_summary and not is_partly_read:
            return self.data_summary.digest == other.data_summary.digest
        return self.address == other.address

    @property
    def newness(self) -> tuple[float, bool, float]:
        """Of two sources that reach equally far, prefer the trusted one, and then the one that needs less WAL."""
        return max(self.written_s, self.wal_until_s), not self.doubt, self.written_s


@dataclass(frozen=True, slots=True)
class DataLoss:
    """The evidence that a healthy etcd no longer has the cluster's data.

    Attributes:
        at: The value of `--at` for the last moment before a deletion; empty if the data was not deleted through etcd.
        repair: How to recover the data without a restore, on the host of ``finding``.
    """

    finding: Finding
    at: str = ""
    repair: Cause | None = None


@dataclass(frozen=True, slots=True)
class ClusterState:
    """Everything from which the verdict follows.

    Attributes:
        sources: Empty unless they may be needed. After a ``loss``, only those from before it.
        candidates: The data to compare before a restore, if the times of the files do not settle the choice.
        named: The snapshot given with `--snapshot`.
        split_sides: The masters on each side of a split brain, if the right side cannot be determined.
        alarms: None if they could not be read.
        data_agrees: Whether the healthy members have the same data.
        has_fresh_backup: Whether the running cluster was backed up a moment ago.
        young_s: The cluster's age, if it is so young that it may have started empty by mistake.
        lacks_kube_system: Whether an etcd that an API server uses has no such namespace.
        blockers: The findings that block a restore of all masters.
        can_set_up_masters: Whether `join` can make a master of an empty machine.
        auth_blocks_join: Whether etcd's authentication is on, and would refuse the requests of `join`.
        has_tried_comparison: Whether comparing the members' data was considered. Only `check` does that.
        has_working_schedule: Whether a master's timer runs, and its last backup was good.
        needs_manual_strategy: Whether too few masters can be restored for the distribution's agent to get a quorum.
        doubts: Why only the operator may choose the data at each of these addresses.
        search_notes: What the search for data has passed over, and where it was cut short.
        moved: The masters that etcd lists at an address which they no longer have.
        maybe_rejoined: The excluded masters of which nothing can show whether an installer has joined them again.
        archives: For each host with a known secrets archive, the value of `put-back --from` that finds it.
        wal_trial: None unless the WALs after the advised backup were read.
        copy_offer: None unless the WAL beside ``named`` was tried.
    """

    members: tuple[Member, ...]
    services: tuple[Service, ...] = ()
    sources: tuple[Source, ...] = ()
    named: Source | None = None
    open_run: str = ""
    split_sides: tuple[tuple[str, ...], ...] = ()
    alarms: frozenset[str] | None = None
    data_agrees: Answer = None
    loss: DataLoss | None = None
    has_fresh_backup: bool = False
    young_s: float = 0
    lacks_kube_system: bool = False
    defects: tuple[Defect, ...] = ()
    blockers: tuple[Finding, ...] = ()
    can_set_up_masters: bool = False
    auth_blocks_join: bool = False
    candidates: tuple[Source, ...] = ()
    has_tried_comparison: bool = False
    has_working_schedule: bool = False
    may_hide_quorum: bool = False
    needs_manual_strategy: bool = False
    misplacements: tuple[Misplacement, ...] = ()
    now_s: float = 0
    doubts: Mapping[str, str] = field(default_factory=dict)
    search_notes: tuple[str, ...] = ()
    searched: tuple[str, ...] = ()
    file_faults: tuple[FileFault, ...] = ()
    archives: Mapping[str, str] = field(default_factory=dict)
    stale_mounts: tuple[StaleMount, ...] = ()
    wal_trial: WalTrial | None = None
    copy_offer: CopyOffer | None = None
    moved: tuple[str, ...] = ()
    maybe_rejoined: tuple[str, ...] = ()

    @property
    def repairable_file_faults(self) -> list[FileFault]:
        """The faults without those of empty machines, which `join` or a rebuild sets up."""
        empty = {member.host for member in self.members if member.is_empty}
        return [fault for fault in self.file_faults if fault.host not in empty]

    @property
    def voters(self) -> list[Member]:
        return [member for member in self.members if member.votes]

    @property
    def serving(self) -> list[Member]:
        return [member for member in self.members if member.serves]

    @property
    def takes_no_writes(self) -> bool:
        return bool(self.serving) and all(member.skips_writes for member in self.serving)

    @property
    def own_services(self) -> list[Service]:
        """The services, without those of masters that belong to another cluster."""
        foreign = {member.host for member in self.members if member.data is Data.FOREIGN}
        return [service for service in self.services if service.host not in foreign]

    @property
    def majority(self) -> int:
        return len(self.voters) // 2 + 1

    @property
    def has_quorum(self) -> Answer:
        """Members that could not be examined might have a quorum among themselves."""
        if self.serving:
            return True
        return None if sum(member.serves is None for member in self.voters) >= self.majority else False

    @property
    def newest_source(self) -> Source | None:
        ours = (source for source in self.sources if source.is_ours)
        return max(ours, key=lambda source: source.newness, default=None)

    @property
    def possible_backup(self) -> Source | None:
        """The newest backup that may be this cluster's, but is not confirmed."""
        backups = (source for source in self.sources if source.kind is SourceKind.BACKUP)
        possible = (source for source in backups if source.is_ours is None)
        return max(possible, key=lambda source: source.written_s, default=None)

    def has_alarm(self, name: str) -> bool:
        return name in (self.alarms or ())

    def offer_for(self, source: Source) -> CopyOffer | None:
        return self.copy_offer if self.named and source.address == self.named.address else None

    def member(self, host: str) -> Member:
        return next(member for member in self.members if member.host == host)
