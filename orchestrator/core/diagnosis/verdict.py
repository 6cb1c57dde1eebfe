"""Decide the next step from a cluster's state.

These rules hold for every state:

1. A cluster is healthy only if every observation confirms it, and there is no harmful defect.
2. Replacing data needs evidence that it is damaged, that it is not part of the cluster, or that its machine is lost.
3. The smallest remedy wins: a repair, then `join`, then a restore.
4. Data that may be newer is passed over only if it was read and has nothing of its own, is another cluster's, or is
   clearly old. The operator chooses only between usable data that differs.
5. Every step makes progress, towards a healthy cluster or a question that only the operator can answer.
6. Nothing starts etcd before it is known to open the cluster's data.
7. Only the operator chooses data that another user could have written, or older data in its place.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum, StrEnum, auto

from orchestrator.core.checks.settings import CURED_BY_SETTINGS
from orchestrator.core.diagnosis.offers import data_passed_over, data_to_offer, wals_without_base
from orchestrator.core.diagnosis.state import (
    Cause,
    ClusterState,
    Data,
    Defect,
    Flaw,
    Member,
    Outlook,
    Service,
    ServiceKind,
    Source,
    SourceKind,
    Weight,
    may_have_more,
)
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding

_STALE_S = 7 * 86400
"""Older data is more likely a leftover than the operator's newest backup."""


class Remedy(StrEnum):
    NONE = "none"
    CONTINUE_RUN = "continue-run"
    REPAIR = "repair"
    PUT_BACK = "put-back"
    FREE_SPACE = "free-space"
    DISARM = "disarm"
    COMPARE_DATA = "compare-data"
    BACK_UP = "back-up"
    REMOVE_MEMBER = "remove-member"
    JOIN = "join"
    RESTORE = "restore"


class Question(StrEnum):
    """What only the operator can find out or provide."""

    IS_MACHINE_LOST = "is-machine-lost"
    WHAT_IS_THE_CAUSE = "what-is-the-cause"
    WHICH_CLUSTER = "which-cluster"
    WHICH_HOST = "which-host"
    WHICH_NEW_MACHINE = "which-new-machine"
    WHERE_IS_A_BACKUP = "where-is-a-backup"
    HOW_TO_LOG_IN = "how-to-log-in"
    DOES_THE_REST_WORK = "does-the-rest-work"


class FollowUp(Enum):
    """What to run after a verdict that is not a command itself."""

    CHECK_AGAIN = auto()
    CHECK_ANEW = auto()  # without the options of the typed command
    JOIN = auto()
    PLAN = auto()
    BACK_UP = auto()
    SHOW_SCHEDULE = auto()
    SHOW_DELETIONS = auto()
    SEARCH_LAPTOP = auto()


@dataclass(frozen=True, slots=True)
class Restore:
    """A restore, with the options that it needs.

    Attributes:
        at: The point to which a backup is rolled forward, if it is.
        overrides: The checks to override, because the verdict has already taken their findings into account.
        blockers: The findings that would still block it.
        with_secrets: Whether the masters are empty, and get their files from the backup too.
        is_manual: Whether it must do without the distribution's agent.
        names_data: Whether a salvage must be told where the data is.
    """

    source: Source
    left_out: tuple[str, ...]
    at: str | None
    overrides: tuple[str, ...]
    blockers: tuple[Finding, ...]
    with_secrets: bool = False
    is_manual: bool = False
    names_data: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    """The next step.

    Attributes:
        hosts: The hosts that the step is about. For a restore, those that it excludes.
        if_lost: The verdict if the operator answers that the machines are lost.
        suspects: The defects that may be behind a fault whose cause is not known.
        replaces: The dead member, outside the inventory, whose place the host takes.
        disables_auth: Whether etcd's authentication must be turned off first.
        restore: The restore that is advised.
        on_request: The restore of the snapshot given with `--snapshot`, although none is advised.
        offers: The restores between which the operator must choose, each of different data.
        overrides: The checks to override for the advised `join`.
        instead: The restore that would make the advised repair unnecessary.
        stale: The restore of the best data, if that is so old, or in such doubt, that the operator is first asked.
    """

    step: Remedy | Question
    hosts: tuple[str, ...] = ()
    cause: Cause | None = None
    if_lost: Verdict | None = None
    suspects: tuple[Defect, ...] = ()
    replaces: str = ""
    disables_auth: bool = False
    restore: Restore | None = None
    on_request: Restore | None = None
    offers: tuple[Restore, ...] = ()
    overrides: tuple[str, ...] = ()
    follow_up: FollowUp | None = None
    instead: Restore | None = None
    stale: Restore | None = None
    trusted: Source | None = None  # the newest backup that is not in doubt, if ``stale`` is

    @property
    def can_start(self) -> bool:
        """Whether its command can succeed without another step before it."""
        return not (self.blockers or self.disables_auth)

    @property
    def chooses_data(self) -> bool:
        return (self.if_lost or self).step in (Remedy.RESTORE, Question.WHERE_IS_A_BACKUP, Question.WHICH_CLUSTER)

    @property
    def source(self) -> Source | None:
        return self.restore.source if self.restore else None

    @property
    def blockers(self) -> tuple[Finding, ...]:
        """The findings that block the advised restore."""
        final = self.if_lost or self
        if final.offers:
            return final.offers[0].blockers
        restore = final.restore or self.on_request
        if restore is None or self.step is Question.WHAT_IS_THE_CAUSE:
            return ()
        return restore.blockers


def decide(state: ClusterState) -> Verdict:
    if state.open_run:
        return Verdict(Remedy.CONTINUE_RUN)
    if state.misplacements:
        misplaced = state.misplacements[0]
        if misplaced.needs_backup and not state.has_fresh_backup:
            return Verdict(Remedy.BACK_UP, (misplaced.host,))
        return Verdict(Remedy.REPAIR, (misplaced.host,), misplaced.cause)
    if state.split_sides:
        return _reunite(state)
    # Lost files make an intact member look dead, and even `backup` and `join` need them.
    if repair := next(_return_files(state, _hosts(state.serving)), None):
        return repair
    # Every other step may restart a member, which then loses what it serves from deleted files.
    if (_detached(state) or state.takes_no_writes) and not state.has_fresh_backup:
        return Verdict(Remedy.BACK_UP, _detached(state))
    # Expired certificates make intact members look dead, and a restore does not renew them.
    certificates = [service for service in state.own_services if service.kind is ServiceKind.CERTIFICATES]
    if renewal := next(_repairs(certificates), None):
        return renewal
    if state.stale_mounts and not state.repairable_file_faults:
        return _remount(state)
    return next(_steps_with_quorum(state) if state.has_quorum else _steps_without_quorum(state))


def is_healthy(state: ClusterState) -> bool:
    """Return whether the cluster is healthy. The data comparison is optional, because large clusters skip it."""
    return decide(replace(state, data_agrees=state.data_agrees is not False)).step is Remedy.NONE


def _return_files(state: ClusterState, serving: Sequence[str] = ()) -> Iterator[Verdict]:
    """Without an archive, the repair is manual, so that of a host in ``serving`` can wait for more urgent steps."""
    faults = state.repairable_file_faults
    if archived := tuple(fault.host for fault in faults if fault.host in state.archives):
        yield Verdict(Remedy.PUT_BACK, archived)
    for fault in faults:
        if fault.is_lost and fault.host not in serving:
            yield Verdict(Remedy.REPAIR, (fault.host,), fault.cause)


def _remount(state: ClusterState) -> Verdict:
    """Begin with a master whose member is of least use, so that the quorum lasts as long as it can."""
    serving = _hosts(state.serving)
    stale = min(state.stale_mounts, key=lambda stale: stale.host in serving)
    return Verdict(Remedy.REPAIR, (stale.host,), stale.cause)


def _reunite(state: ClusterState) -> Verdict:
    if state.named and data_to_offer(state) == [state.named]:
        return Verdict(Question.WHICH_CLUSTER, on_request=_requested_restore(state), follow_up=FollowUp.PLAN)
    return next(_undo_loss(state), None) or _restore(state)


def _steps_with_quorum(state: ClusterState) -> Iterator[Verdict]:
    """Yield what there is to do, most urgent first."""
    if state.takes_no_writes or (_detached(state) and len(state.voters) == 1):
        yield _restore(state)
    yield from _undo_loss(state)
    yield from _return_files(state)
    kept = [member for member in state.members if not member.needs_new_data]
    yield from _repair_defects_behind(state, kept)
    yield from _repairs(kept)
    if state.has_alarm("NOSPACE"):
        yield Verdict(Remedy.FREE_SPACE)
    yield from _replace_members(state)
    yield from _resolve_corruption(state)
    yield from _repair_defects_behind(state, state.own_services)
    without_data = _hosts(member for member in state.members if member.data is Data.ABSENT)
    yield from _repairs(service for service in state.own_services if service.host not in without_data)
    yield from _ask_about_members(state, kept)
    lost = _hosts(member for member in state.members if member.is_lost)
    if lost:
        yield _ask_for_new_machines(state, lost)
    add_ons = [service for service in state.own_services if service.kind is ServiceKind.API_SERVICES]
    yield from _unexplained(state, (service for service in state.own_services if service not in add_ons))
    yield from _repair_harmful(state.defects)
    yield from _unexplained(state, add_ons)
    step = Remedy.NONE if _is_all_confirmed(state) else Question.DOES_THE_REST_WORK
    yield Verdict(step, on_request=_requested_restore(state), follow_up=_follow_up_without_fault(state, step))


def _follow_up_without_fault(state: ClusterState, step: Remedy | Question) -> FollowUp:
    if state.named:
        return FollowUp.PLAN
    if step is Question.DOES_THE_REST_WORK and not state.has_tried_comparison:
        return FollowUp.CHECK_ANEW
    return FollowUp.SHOW_SCHEDULE if state.has_working_schedule else FollowUp.BACK_UP


def _ask_for_new_machines(state: ClusterState, lost: tuple[str, ...]) -> Verdict:
    """Etcd cannot add a member while another is lost. `check` advises removing it once a new machine exists."""
    lists_another = any(state.member(host).is_listed for host in lost[1:])
    return Verdict(Question.WHICH_NEW_MACHINE, lost, follow_up=FollowUp.CHECK_ANEW if lists_another else FollowUp.JOIN)


def _ask_for_backup(state: ClusterState) -> Verdict:
    was_deleted = state.loss is not None and bool(state.loss.at)
    follow_up = FollowUp.SHOW_DELETIONS if was_deleted and not state.split_sides else FollowUp.SEARCH_LAPTOP
    return Verdict(Question.WHERE_IS_A_BACKUP, follow_up=follow_up)


def _steps_without_quorum(state: ClusterState) -> Iterator[Verdict]:
    kept = [member for member in state.voters if not member.needs_new_data]
    in_place = [member for member in kept if member.host not in state.moved]
    if len(kept) >= state.majority:
        yield from _repair_defects_behind(state, kept)
        yield from _repairs(in_place)  # with a quorum, one command updates an address
        if sum(bool(member.reachable) for member in in_place) < state.majority:
            yield from _return_to_old_addresses(state, kept)
        yield from _ask_about_members(state, kept)
        yield Verdict(Question.WHAT_IS_THE_CAUSE, _hosts(kept), on_request=_requested_restore(state))
    else:
        # A restore would fail on the same fault, or miss the data that the fault hides.
        yield from _repairs(member for member in in_place if not member.is_stopped)
        yield from _move_data_back(state)
        yield _restore(state)


def _return_to_old_addresses(state: ClusterState, members: Sequence[Member]) -> Iterator[Verdict]:
    """Also offer a salvage, which lists the members anew. It needs every master, so it never excludes an unseen one."""
    moved = [member for member in members if member.host in state.moved]
    for repair in _repairs(moved):
        yield replace(repair, instead=_restore(state).restore)


def _hosts(members: Iterable[Member]) -> tuple[str, ...]:
    return tuple(member.host for member in members)


def _repairs(parts: Iterable[Member | Service]) -> Iterator[Verdict]:
    for part in parts:
        if part.fault and part.fault.has_repair:
            yield Verdict(Remedy.REPAIR, (part.host,), part.fault)


def _repair_harmful(defects: Iterable[Defect]) -> Iterator[Verdict]:
    for defect in defects:
        if defect.weight is Weight.HARMFUL:
            yield Verdict(Remedy.REPAIR, defect.hosts, defect.cause)


def _repair_defects_behind(state: ClusterState, parts: Sequence[Member | Service]) -> Iterator[Verdict]:
    for defect in state.defects:
        if any(_is_behind(defect, part) for part in parts):
            yield Verdict(Remedy.REPAIR, defect.hosts, defect.cause)


def _is_behind(defect: Defect, part: Member | Service) -> bool:
    """Rank a defect above a restart, which would fail because of it, but below a cause found in the part itself."""
    if part.fault is None or not defect.bears_on(part):
        return False
    has_own_cause = part.fault.outlook is Outlook.REPAIRABLE
    if defect.weight is Weight.ISOLATING and isinstance(part, Member):
        is_from_log = bool(part.fault.quote)  # a running member's error message is weaker evidence than its files
        return bool(part.running) and (is_from_log or not has_own_cause)
    return defect.weight is Weight.HARMFUL and not has_own_cause


def _unexplained(state: ClusterState, parts: Iterable[Member | Service]) -> Iterator[Verdict]:
    on_request = _requested_restore(state)
    for part in parts:
        if part.fault:
            suspects = tuple(defect for defect in state.defects if defect.bears_on(part))
            yield Verdict(
                Question.WHAT_IS_THE_CAUSE, (part.host,), part.fault, suspects=suspects, on_request=on_request
            )


def _ask_about_members(state: ClusterState, members: list[Member]) -> Iterator[Verdict]:
    """Ask first about whatever keeps the quorum away: the faults of reachable members, or the unreachable ones."""
    reachable_are_majority = sum(bool(member.reachable) for member in members) >= state.majority
    if reachable_are_majority:
        yield from _unexplained(state, members)
        yield from _ask_about_unseen(state)
    else:
        yield from _ask_about_unseen(state)
        yield from _unexplained(state, members)


def _ask_about_unseen(state: ClusterState) -> Iterator[Verdict]:
    unseen = [member for member in state.members if member.is_unseen]
    masters = [member for member in unseen if member.in_inventory]
    alive = _hosts(member for member in masters if not member.is_silent)
    silent = _hosts(member for member in masters if member.is_silent)
    strangers = _hosts(member for member in unseen if not member.in_inventory)
    if alive:
        yield Verdict(Question.HOW_TO_LOG_IN, alive)
    if silent:
        members = tuple(replace(member, is_lost=member.is_lost or member.is_silent) for member in state.members)
        if_lost = decide(replace(state, members=members))
        yield Verdict(Question.IS_MACHINE_LOST, silent, if_lost=if_lost, follow_up=FollowUp.CHECK_AGAIN)
    if strangers:
        if len(strangers) == 1 and (successor := _successor(state, state.member(strangers[0]))):
            yield Verdict(Question.WHICH_HOST, (successor,), replaces=strangers[0])
        yield Verdict(Question.WHICH_HOST, strangers)


def _detached(state: ClusterState) -> tuple[str, ...]:
    return _hosts(member for member in state.serving if member.data is Data.ABSENT)


def _undo_loss(state: ClusterState) -> Iterator[Verdict]:
    if state.loss and state.loss.repair:
        yield Verdict(Remedy.REPAIR, (state.loss.finding.host,), state.loss.repair)
    elif state.loss or has_no_agreed_data(state):
        yield _restore(state)


def has_no_agreed_data(state: ClusterState) -> bool:
    """Return whether the members' data differs, and no majority shows which is right."""
    return state.data_agrees is False and not any(member.data is Data.DIVERGED for member in state.members)


def _replace_members(state: ClusterState) -> Iterator[Verdict]:
    """Yield the steps that give one broken member new data. The next `check` turns to the next member.

    etcd adds a member only if all voters are connected and it has no learner. So the other broken members are removed
    first, and nothing joins while a member is down whose data may be intact.
    """
    broken = [member for member in state.members if member.needs_new_data]
    for member in broken:
        if not member.in_inventory:
            yield _remove_stranger(state, member)
    down = [member for member in state.members if member.is_listed and not member.serves]
    joinable = [member for member in broken if member.reachable]
    if not joinable or not all(member.needs_new_data for member in down):
        return

    # Begin with a member that is down: replacing it takes nothing from the quorum.
    joining = next((member for member in joinable if member in down), joinable[0])
    for member in down:
        if member is not joining:
            yield Verdict(Remedy.REMOVE_MEMBER, (member.host,))
    yield from _repairs_before_join(state, joining)
    # `join` stops the member before it removes it.
    is_needed_for_quorum = joining.serves and joining.votes and len(state.serving) <= state.majority
    if is_needed_for_quorum:
        yield Verdict(Remedy.REMOVE_MEMBER, (joining.host,))
    overrides = (Check.MEMBER_HEALTHY,) if joining.serves else ()
    yield Verdict(Remedy.JOIN, (joining.host,), overrides=overrides, disables_auth=state.auth_blocks_join)


def _repairs_before_join(state: ClusterState, member: Member) -> Iterator[Verdict]:
    """Yield the repair of each fault that would make `join` refuse."""
    yield from _repairs([member])
    yield from _repair_harmful(defect for defect in state.defects if defect.finding in state.blockers)
    for defect in state.defects:
        if defect.finding.name == Check.CERTIFICATE_NAMES and defect.finding.host == member.host:
            yield Verdict(Remedy.REPAIR, defect.hosts, defect.cause)


def _remove_stranger(state: ClusterState, stranger: Member) -> Verdict:
    if successor := _successor(state, stranger):
        return Verdict(Remedy.JOIN, (successor,), replaces=stranger.host, disables_auth=state.auth_blocks_join)
    return Verdict(Remedy.REMOVE_MEMBER, (stranger.host,))


def _successor(state: ClusterState, stranger: Member) -> str | None:
    """Return an empty machine that can take the place of a member outside the inventory."""
    if stranger.running or not state.can_set_up_masters:
        return None
    empty = [member for member in state.members if member.is_empty]
    return next((member.host for member in empty if not member.is_listed), None)


def _move_data_back(state: ClusterState) -> Iterator[Verdict]:
    """Advise this only for a member without peers. Otherwise, an outdated copy would violate Raft's guarantees."""
    member, *peers = state.members
    if peers or member.data is not Data.ABSENT:
        return
    offered = data_to_offer(state)
    if state.named and len(offered) > 1 and not state.named.writes_missing_from(offered[0]):
        offered.remove(state.named)  # moving a directory does not prevent that restore
    if len(offered) == 1 and offered[0].way_back and not _is_stale(offered[0], state):
        yield Verdict(Remedy.REPAIR, (member.host,), offered[0].way_back)


def _resolve_corruption(state: ClusterState) -> Iterator[Verdict]:
    if state.has_alarm("CORRUPT") and all(member.serves for member in state.voters):
        yield Verdict(Remedy.DISARM if state.data_agrees else Remedy.COMPARE_DATA)


def _restore(state: ClusterState) -> Verdict:
    """Advise a restore, or ask the question that must be answered first. The first row that applies decides.

    situation                                                  verdict
    a master is unreachable, and may have the newest data      ask about that master
    no master has its settings                                 see `_rebuild`
    no data, or only doubtful leftovers beside a newer backup  ask for a backup
    several offers, a doubtful one, or unusable newer data     let the operator choose
    one trusted offer                                          see `_advise`
    """
    if question := next(_ask_about_unseen(state), None):
        return question
    masters = [member for member in state.members if member.in_inventory]
    left_out = _hosts(member for member in masters if not member.can_be_restored)
    if len(left_out) == len(masters):
        return _rebuild(state, masters)
    offers = tuple(_restore_from(source, left_out, state) for source in data_to_offer(state))
    if not offers:
        return _ask_for_backup(state)
    if all(offer.source.doubt and _hides_backup(offer.source, state) for offer in offers):
        return _ask_for_backup(state)
    # The operator may still save the deleted files of a running etcd, or find the backup that a WAL continues.
    has_detached_data = any(source.flaw is Flaw.DETACHED for source in state.candidates)
    may_have_better_data = has_detached_data or bool(wals_without_base(state))
    if len(offers) > 1 or offers[0].source.doubt or may_have_better_data:
        return Verdict(Question.WHICH_CLUSTER, left_out, offers=offers)
    return _advise(offers[0], state)


def _advise(restore: Restore, state: ClusterState) -> Verdict:
    """Advise the only restore on offer, unless the operator is likely to have better data."""
    source = restore.source
    if _hides_backup(source, state):
        return _ask_for_backup(state)
    if source.doubt or _may_lack_stranded_writes(source, state):
        return Verdict(Question.WHERE_IS_A_BACKUP, stale=restore)
    if _is_stale(source, state):
        return Verdict(Question.WHERE_IS_A_BACKUP, follow_up=FollowUp.SEARCH_LAPTOP, stale=restore)
    return Verdict(Remedy.RESTORE, restore.left_out, restore=restore)


def _may_lack_stranded_writes(source: Source, state: ClusterState) -> bool:
    """Return whether a backup may be older than a copy that cannot be read, because its master has no settings."""
    if source.kind is not SourceKind.BACKUP:
        return False
    stranded = [copy for copy in state.sources if copy.is_stranded]
    return any(may_have_more(copy.address, copy.written_s, source.reach_s, state.now_s) for copy in stranded)


def _hides_backup(source: Source, state: ClusterState) -> bool:
    """Return whether the source is a leftover, beside a much newer backup that only needs to be confirmed."""
    if state.possible_backup is None or not _is_stale(source, state):
        return False
    return state.possible_backup.written_s > source.reach_s + _STALE_S


def _is_stale(source: Source, state: ClusterState) -> bool:
    if source.is_of_member or source is state.named:
        return False
    return 0 < source.reach_s < state.now_s - _STALE_S


def _rebuild(state: ClusterState, masters: Sequence[Member]) -> Verdict:
    """Advise a restore onto empty machines, because no master has its settings."""
    lost = _hosts(member for member in masters if member.is_lost)
    if len(lost) == len(masters):
        return Verdict(Question.WHICH_NEW_MACHINE, lost)
    source = state.named or state.newest_source
    if source is None or source.kind is not SourceKind.BACKUP:
        return _ask_for_backup(state)
    verdict = _advise(replace(_restore_from(source, lost, state), with_secrets=True), state)
    backups = [other for other in state.sources if other.kind is SourceKind.BACKUP and other.is_ours]
    trusted = max((other for other in backups if not other.doubt), key=lambda other: other.newness, default=None)
    return replace(verdict, trusted=trusted) if source.doubt else verdict


def other_restores(state: ClusterState, verdict: Verdict) -> list[Restore]:
    """Return a restore for each directory with writes that the cluster would lack after this verdict."""
    if verdict.chooses_data or state.misplacements or verdict.step is Remedy.PUT_BACK:
        return []
    masters = [member for member in state.members if member.in_inventory]
    left_out = _hosts(member for member in masters if not member.can_be_restored)
    is_unexplained = verdict.step is Question.WHAT_IS_THE_CAUSE and not state.has_quorum
    return [_restore_from(source, left_out, state) for source in data_passed_over(state, is_unexplained=is_unexplained)]


def _requested_restore(state: ClusterState) -> Restore | None:
    return _restore_from(state.named, (), state) if state.named else None


def _restore_from(source: Source, left_out: tuple[str, ...], state: ClusterState) -> Restore:
    overrides = _needed_overrides(source, left_out, state)
    blockers = []
    for finding in state.blockers:
        is_overridden = finding.can_override and finding.name in overrides
        if not is_overridden and _still_blocks(finding, source, left_out):
            blockers.append(finding)
    # By itself, a salvage takes the newest data of the members of one stopped cluster.
    names_data = bool(state.split_sides or state.serving) or source.kind is SourceKind.COPY
    is_manual = bool(left_out) and state.needs_manual_strategy
    at = _point(source, state)
    return Restore(source, left_out, at, overrides, tuple(blockers), is_manual=is_manual, names_data=names_data)


def _needed_overrides(source: Source, left_out: tuple[str, ...], state: ClusterState) -> tuple[str, ...]:
    """Return the checks that would block the restore for a reason that the diagnosis has already weighed."""
    overrides = []
    if state.loss or source.seems_foreign:
        overrides.append(Check.OTHER_CLUSTER)
    if state.has_quorum or state.split_sides:
        overrides.append(Check.QUORUM_HEALTHY)
    if state.may_hide_quorum:
        overrides.append(Check.QUORUM_UNKNOWN)
    overridable = [finding for finding in state.blockers if finding.can_override]
    with_subfolder = {finding.host for finding in overridable if finding.name == Check.DATA_VOLUME} - set(left_out)
    if with_subfolder and all(_was_subfolder_read(host, state) for host in with_subfolder):
        overrides.append(Check.DATA_VOLUME)  # the data in the subdirectory was compared, and stays where it is
    return tuple(overrides)


def _was_subfolder_read(host: str, state: ClusterState) -> bool:
    on_host = [source for source in state.candidates if source.host == host]
    in_volume = [source for source in on_host if source.is_in_volume]
    return any(source.is_examined or source.flaw is Flaw.DAMAGED for source in in_volume)


def _still_blocks(finding: Finding, source: Source, left_out: tuple[str, ...]) -> bool:
    if source.needs_settings and finding.name in CURED_BY_SETTINGS:
        return False
    if finding.name == Check.LEFT_OUT:  # without a host, it only requires the manual strategy
        return bool(finding.host)
    return finding.host not in left_out


def _point(source: Source, state: ClusterState) -> str | None:
    if source.precedes_upgrade:  # any later point may lie after the upgrade
        return None
    if offer := state.offer_for(source):
        return offer.advised_at
    if state.loss:
        return state.loss.at or None
    if state.wal_trial and state.wal_trial.backup == source.address:
        return state.wal_trial.at
    return "end" if source.wal_until_s else None


def _is_all_confirmed(state: ClusterState) -> bool:
    if state.alarms != frozenset() or not state.data_agrees:
        return False
    return all(map(_is_confirmed, state.members)) and all(service.works for service in state.services)


def _is_confirmed(member: Member) -> bool:
    return bool(member.serves and member.reaches_peers) and member.data is Data.SOUND
