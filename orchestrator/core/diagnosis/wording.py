"""Put a cluster's state and its verdict into sentences."""

from collections import Counter
from collections.abc import Iterator, Sequence

from orchestrator.core.backups.foreign import Skipped, describe_skipped
from orchestrator.core.diagnosis.observations.wal_trial import WalTrial
from orchestrator.core.diagnosis.offers import wals_without_base
from orchestrator.core.diagnosis.repairs import repairs_to_run
from orchestrator.core.diagnosis.state import (
    Cause,
    ClusterState,
    Data,
    Member,
    Service,
    ServiceKind,
    Source,
    SourceKind,
)
from orchestrator.core.diagnosis.verdict import Question, Remedy, Verdict, has_no_agreed_data, other_restores
from orchestrator.core.replay.copies import CopyOffer, describe_offer
from orchestrator.core.text import agree, format_age, format_duration, format_utc, join_names, pluralize

_MAX_CAUSES = 3
"""How many different causes are described. The findings have them all."""
_KEY_ADVICE = "Without --identity FILE, the command asks at a terminal for your key's file."
_SERVICE_NAMES = {
    ServiceKind.CERTIFICATES: "the certificates",
    ServiceKind.KUBELET: "kubelet",
    ServiceKind.DISK: "the speed of etcd's disk",
    ServiceKind.API_SERVER: "every API server",
    ServiceKind.READS: "that all objects are readable and current",
    ServiceKind.WRITES: "that writes are accepted",
    ServiceKind.ENDPOINT: "the address in the kubeconfig",
    ServiceKind.CONTROLLER_MANAGER: "the controller-manager",
    ServiceKind.SCHEDULER: "the scheduler",
    ServiceKind.NODE: "the masters' Nodes",
    ServiceKind.PODS: "the control plane's pods",
    ServiceKind.API_SERVICES: "the APIServices",
}
_NO_QUORUM = "etcd has no quorum."
_TOO_FEW_MEMBERS = "etcd has no quorum, and too few members can start again."
_REPAIRABLE = "etcd has no quorum. No restore is needed."
BEYOND_LOST_QUORUM = {_NO_QUORUM: (), _TOO_FEW_MEMBERS: (), _REPAIRABLE: ("No restore is needed.",)}
"""What is left of these conclusions for an operator who is about to restore, and knows that the quorum is lost."""


def describe(state: ClusterState, verdict: Verdict) -> tuple[str, ...]:
    """Return the conclusion, its causes, and what to do."""
    if verdict.step is Remedy.CONTINUE_RUN:
        return (f"Run {state.open_run} is unfinished: resume or undo it first.",)
    return (
        conclusion(state, verdict),
        *_remarks(state, verdict),
        *_causes(state, verdict),
        *_rejected_files(state, verdict),
        *(f"Possible cause: {suspect.cause.summary}." for suspect in verdict.suspects),
        *_differences(state, verdict),
        *_cautions(state),
        instruction(state, verdict),
        *_conditions(state, verdict),
    )


def candidate_labels(state: ClusterState) -> dict[str, str]:
    """Return a short name for each candidate, by its address: a member's host, `copy 1` or `backup 1`."""
    labels = {}
    counts: Counter[SourceKind] = Counter()
    for source in state.candidates:
        counts[source.kind] += 1
        if source.kind in (SourceKind.COPY, SourceKind.BACKUP):
            labels[source.address] = f"{source.kind} {counts[source.kind]}"
        else:
            labels[source.address] = source.host
    return labels


def _cautions(state: ClusterState) -> Iterator[str]:
    if excluded := [member for member in state.members if member.excluded_by]:
        hosts = join_names([member.host for member in excluded])
        disks = agree(len(excluded), "it on its old disk", "them on their old disks")
        yield f"Run {excluded[0].excluded_by} has excluded {hosts}: never start {disks}, which may split the cluster."
    if count := len(state.maybe_rejoined):
        joined = f"If {agree(count, 'it has', 'they have')} joined again since, with new data"
        yield f"{joined}, power on {join_names(state.maybe_rejoined)} instead, and check again."
    # Without etcd, only the workers' running pods and mounts tell a restore where each primary and disk is.
    if state.has_quorum is False:
        yield "Do not reboot the workers before the restore or repair: their pods show which data is current."
    elif state.has_quorum is None:
        yield "Do not reboot the workers yet: if etcd is down, their pods show which data is current."


def _conditions(state: ClusterState, verdict: Verdict) -> Iterator[str]:
    source = (verdict.if_lost or verdict).source
    if verdict.step is Remedy.PUT_BACK:
        yield f"The archive is encrypted. {_KEY_ADVICE}"
    elif verdict.restore and verdict.restore.with_secrets:
        yield "The masters are empty, so their files will come from the backup's secrets archive or copy of pki."
    elif source and source is not state.named and source.is_encrypted:
        yield f"The backup is encrypted. {_KEY_ADVICE}"
    elif any(offer.source.is_encrypted and not offer.source.data_summary for offer in verdict.offers):
        yield "To compare or restore the encrypted backup, add --identity FILE."
    if verdict.blockers and verdict.on_request:
        yield "To restore the given snapshot, resolve the blockers first."
    elif verdict.blockers:
        yield "Resolve the blockers first."
    silent = [member.host for member in state.members if member.is_silent]
    if silent and verdict.step is Remedy.REPAIR and verdict.hosts[0] in state.moved:
        have = agree(len(silent), "has a new address", "have new addresses")
        yield f"If {join_names(silent)} {have} too, correct the inventory. Otherwise, power on. Then check again."
    if verdict.disables_auth:
        yield "etcd's authentication must be off for that. Enable it again afterwards."


def conclusion(state: ClusterState, verdict: Verdict) -> str:
    if state.misplacements and state.misplacements[0].risks_data:
        return "The data is at risk: a manual restore is unfinished."
    if state.misplacements and not state.has_quorum:
        return "etcd has no quorum, and its files are not in place."
    if state.split_sides:
        return f"The masters form separate clusters (split brain): {' | '.join(map(join_names, state.split_sides))}."
    if state.loss and state.loss.repair:
        return f"etcd does not use its data: {state.loss.finding.what}."
    if state.loss:
        return f"The data is gone: {state.loss.finding.what}."
    if has_no_agreed_data(state):
        return "The members hold different data, and no majority agrees."
    if any(offer.source.is_forked for offer in other_restores(state, verdict)):
        return "etcd's data was replaced, and an unused directory may have writes that it lacks."
    if not state.has_quorum and causes_in_files(state, verdict):
        return "The masters' files need a repair before anything else. Do not restore: that would fail on them too."
    if not state.has_quorum:
        return _conclusion_without_quorum(state, verdict)
    if state.takes_no_writes:
        return "etcd takes no writes, and needs a restore."
    count = sum(member.data not in (Data.DAMAGED, Data.DIVERGED) for member in state.serving)
    share = "" if count == len(state.members) else f"{count} of "
    serving = f"{share}{pluralize(len(state.members), 'member')} {agree(count, 'is', 'are')} healthy"
    may_be_corrupt = state.has_alarm("CORRUPT") and isinstance(verdict.step, Question)
    if may_be_corrupt or verdict.step in (Remedy.BACK_UP, Remedy.RESTORE, Remedy.COMPARE_DATA):
        return f"The data is at risk, although {serving}."
    unlisted = [member for member in state.members if not member.is_listed]
    unseen = [member.host for member in unlisted if member.is_unseen]
    if len(unseen) >= count:
        return f"{serving}, but etcd does not list {join_names(unseen)}, which may have other data."
    if verdict.step is Remedy.NONE:
        return f"No restore is needed: {serving}, and so is the control plane."
    return f"No restore is needed: {serving}."


def _conclusion_without_quorum(state: ClusterState, verdict: Verdict) -> str:
    if state.has_quorum is None:
        return "Cannot determine whether etcd has a quorum."
    if verdict.cause and any(verdict.cause == source.way_back for source in state.sources):
        return _REPAIRABLE
    kept = [member for member in state.voters if not member.needs_new_data]
    if len(kept) < state.majority:
        return _TOO_FEW_MEMBERS
    if verdict.step is Remedy.REPAIR and sum(map(_will_serve, kept)) >= state.majority:
        return _REPAIRABLE
    return _NO_QUORUM


def _will_serve(member: Member) -> bool:
    return member.fault.has_repair if member.fault else bool(member.running)


def causes_in_files(state: ClusterState, verdict: Verdict) -> dict[str, Cause]:
    """Return the causes by host, if the verdict is about lost files or their stale mounts."""
    faults = {fault.host: fault.cause for fault in state.repairable_file_faults}
    lost = [fault.cause for fault in state.file_faults if fault.is_lost]
    if verdict.step is Remedy.PUT_BACK or verdict.cause in lost:
        return faults
    stale = {stale.host: stale.cause for stale in state.stale_mounts}
    return stale if verdict.cause in stale.values() else {}


def told_causes(state: ClusterState, verdict: Verdict) -> list[dict[str, Cause]]:
    """Return the causes to print, grouped by the hosts that share them. The verdict's is last, next to its remedy."""
    if state.misplacements and verdict.cause:  # the other faults follow from these
        return [{misplaced.host: misplaced.cause} for misplaced in state.misplacements[:1]]
    groups: dict[str, dict[str, Cause]] = {}
    if in_files := causes_in_files(state, verdict):  # and from these
        for host in sorted(in_files, key=lambda host: host in verdict.hosts):
            groups.setdefault(in_files[host].summary, {})[host] = in_files[host]
        return list(groups.values())
    members = list(state.members)
    if state.split_sides:  # nothing shows which side is the foreign one
        members = [member for member in members if member.data is not Data.FOREIGN]
    parts: list[Member | Service] = list(members)
    if verdict.step is not Remedy.FREE_SPACE:  # every service that writes fails until then
        parts += state.own_services
    for part in parts:
        if part.fault:
            groups.setdefault(part.fault.summary, {})[part.host] = part.fault
    if cause := verdict.cause:
        own = groups.pop(cause.summary, {}) | dict.fromkeys(verdict.hosts, cause)
        for defect in state.defects:  # a check may report the same on several hosts
            if defect.cause == cause:
                own |= dict.fromkeys(defect.hosts, cause)
        if not (state.loss and cause == state.loss.repair):  # the conclusion already reports this cause
            groups[cause.summary] = own
    return list(groups.values())[-_MAX_CAUSES:]


def _causes(state: ClusterState, verdict: Verdict) -> Iterator[str]:
    """Quote a log line only for the last cause that has one, so that the output fits on a screen."""
    told = [(list(group), next(iter(group.values()))) for group in told_causes(state, verdict)]
    quoted = [cause for _, cause in told if cause.quote][-1:]
    for hosts, cause in told:
        yield f"On {join_names(hosts)}, {cause.what if cause in quoted else cause.summary}."


def _rejected_files(state: ClusterState, verdict: Verdict) -> Iterator[str]:
    """Name the files. Otherwise only a cause's own remedy does, and `put-back` takes its place."""
    if verdict.step is not Remedy.PUT_BACK:
        return
    paths = []
    for fault in state.repairable_file_faults:
        paths += [path for path in fault.rejected_paths if path not in paths]
    if paths:
        yield f"The fault is in {join_names(paths)}."


def _remarks(state: ClusterState, verdict: Verdict) -> Iterator[str]:
    """Yield the side notes that could change the operator's mind about this verdict.

    A cluster that has started empty looks healthy, so its age matters when no fault is found. After any repair, the
    next `check` comes to that verdict.
    """
    if causes_in_files(state, verdict):  # no other data is in question
        return
    step = (verdict.if_lost or verdict).step
    may_be_emptied = bool(state.young_s) and verdict.step in (Remedy.NONE, Question.DOES_THE_REST_WORK)
    needs_backup = step is Question.WHICH_NEW_MACHINE and not state.has_quorum
    other_data_matters = may_be_emptied or verdict.chooses_data or needs_backup
    others = [source for source in state.sources if not source.is_ours]
    has_empty_master = any(member.is_empty for member in state.members)
    if others and (other_data_matters or has_empty_master):
        other = max(others, key=lambda source: source.newness)
        found = join_names([other.address], total=len(others))
        yield f"Also found, but not confirmed as this cluster's current data: {found}."
    if other_data_matters or state.candidates or len(state.serving) < len(state.members):
        yield from _doubts(state, verdict)
        yield from state.search_notes
    for source in wals_without_base(state):
        date = format_utc(source.written_s)
        yield f"{source.address} is damaged, but has a WAL until {date}: add a recent --snapshot to replay it."
    if step is Question.WHERE_IS_A_BACKUP and state.searched:
        yield f"Searched: ./backups on this laptop, and on the masters {_describe_places(state.searched)}."
    if state.lacks_kube_system and not state.loss:
        yield "etcd has no namespace kube-system. Unless the cluster is new, it has lost its data: restore a backup."
    if may_be_emptied:
        age = format_duration(state.young_s)
        yield f"The cluster is only {age} old. If you installed it earlier, etcd has lost its data: restore a backup."


def _doubts(state: ClusterState, verdict: Verdict) -> Iterator[str]:
    """Name only the data that is offered, if any is: a CronJob leaves many older files with the same owner."""
    final = verdict.if_lost or verdict
    restores = filter(None, (*final.offers, final.stale, *other_restores(state, verdict)))
    offered = {restore.source.address: restore.source.doubt for restore in restores if restore.source.doubt}
    for line in describe_skipped(Skipped(address, doubt) for address, doubt in (offered or state.doubts).items()):
        yield f"Not used unless you specify it: {line}."


def _describe_places(places: Sequence[str]) -> str:
    whole = ", ".join(place for place in places if "*" not in place)
    parents = ", ".join(place.partition("*")[0] for place in places if "*" in place)
    return f"{whole}, and whatever is named like a backup in {parents}"


def _differences(state: ClusterState, verdict: Verdict) -> Iterator[str]:
    """Say of each choice how it relates to a restore, and what is lost without it."""
    final = verdict.if_lost or verdict
    compared = [offer.source for offer in (*final.offers, *other_restores(state, verdict))]
    if compared and not final.offers:
        compared += [source for source in state.candidates if source.is_of_member][:1]
    labels = candidate_labels(state)
    if final.source and (origin := _origin(final.source, state)):
        yield f"{final.source.address} {origin}."
    for source in compared:
        clauses = [_origin(source, state), _own_writes(source, compared)]
        if any(clauses):
            yield f"{labels[source.address]} {', and '.join(filter(None, clauses))}."


def _origin(source: Source, state: ClusterState) -> str | None:
    if source.kind is SourceKind.BACKUP:
        return f"is {format_age(state.now_s - source.date_s)} old" if source.date_s else None
    directories = [other for other in state.candidates if other.kind is not SourceKind.BACKUP]
    others = {other.restored_s for other in directories if not other.is_of_same_restore(source)} - {source.restored_s}
    if others and source.restored_s < min(others):
        return f"precedes the restore of {format_utc(min(others))}"
    return f"was restored at {format_utc(source.restored_s)}" if source.restored_s else None


def _own_writes(source: Source, compared: Sequence[Source]) -> str | None:
    if source.has_only_wal:
        return f"has a damaged database, but a WAL with the writes until {format_utc(source.wal_until_s)}"
    answers = [source.writes_missing_from(other) for other in compared if other is not source]
    # For each other candidate that was read, the changes that it lacks.
    lacking = [set(keys) for keys in answers if keys is not None]
    if not lacking:
        return None
    if lacked_by_all := _telling_first(set.intersection(*lacking)):
        return f"alone has {pluralize(len(lacked_by_all), 'change')}: {join_names(lacked_by_all)}"
    if not all(lacking):  # another candidate has all its changes
        return "has no changes of its own"
    lacked_by_some = _telling_first(set.union(*lacking))
    return f"has {pluralize(len(lacked_by_some), 'change')} that some of the others lack: {join_names(lacked_by_some)}"


def _telling_first(keys: set[str]) -> list[str]:
    """Put kube-system last: a restarted control plane writes there by itself."""
    return sorted(keys, key=lambda key: ("/kube-system/" in key, key))


def instruction(state: ClusterState, verdict: Verdict) -> str:
    if verdict.cause:
        return _remedy(state, verdict, verdict.cause)
    if verdict.replaces:
        return f"If {verdict.hosts[0]} replaces {verdict.replaces}, `join` removes that member and sets the machine up."
    if isinstance(verdict.step, Question):
        return _question(state, verdict)
    if verdict.source:
        return _restore(state, verdict.source)
    if verdict.step is Remedy.BACK_UP and state.takes_no_writes:
        return "Take a backup, and check again: restoring that backup loses nothing."
    hosts = join_names(verdict.hosts)
    sentences = {
        Remedy.NONE: "To restore individual objects, use `recover`.",
        Remedy.CONTINUE_RUN: f"Resume or undo run {state.open_run}.",
        Remedy.PUT_BACK: "Put the files back from the secrets archive. That lists them first, and keeps the data.",
        Remedy.FREE_SPACE: "etcd is out of space. Compact and defragment it, then disarm the alarm.",
        Remedy.DISARM: "etcd reports corruption, but the members' data matches: clear the alarm.",
        Remedy.COMPARE_DATA: "etcd reports corruption: find the divergent member.",
        Remedy.BACK_UP: "Do not restart etcd. Take a backup; then move the files back, or check again.",
        Remedy.REMOVE_MEMBER: f"Remove the member {hosts}: etcd cannot add a member while another is down.",
        Remedy.JOIN: f"Rejoin {hosts} with the other members' data.",
    }
    if verdict.step is Remedy.REMOVE_MEMBER and state.member(verdict.hosts[0]).serves:
        return f"Remove the member {hosts} before it joins again: otherwise its stop would cost the quorum."
    if verdict.step is Remedy.JOIN and _runs_other_cluster(state.member(verdict.hosts[0])):
        return f"{sentences[verdict.step]} To keep a backup restored there, `restore` it on all masters instead."
    return sentences[verdict.step]


def _remedy(state: ClusterState, verdict: Verdict, cause: Cause) -> str:
    """List all hosts with the same fault: one working controller would hide the others from the next check."""
    sentence = _capitalized(f"{cause.remedy}.")
    faults = [(service.host, service.fault.summary) for service in state.own_services if service.fault]
    alike = [host for host, summary in faults if summary == cause.summary]
    alike += [misplaced.host for misplaced in state.misplacements if misplaced.cause.summary == cause.summary]
    if verdict.hosts[0] in state.moved and not state.has_quorum:
        alike += state.moved
    repaired = list(repairs_to_run(state, verdict))
    if len(repaired) > 1:
        return f"{sentence} The command does this on {join_names(repaired)}."
    others = [host for host in dict.fromkeys(alike) if host not in verdict.hosts]
    if others and state.misplacements:
        return f"{sentence} Once it is back, check again for {join_names(others)}."
    if others and verdict.step is Remedy.REPAIR:
        return f"{sentence} Do the same on {join_names(others)}."
    return sentence


def _runs_other_cluster(member: Member) -> bool:
    return bool(member.revision) and not member.serves


def _restore(state: ClusterState, source: Source) -> str:
    if source.kind is SourceKind.COPY and source.has_only_wal:
        return f"Continue from {source.address}, which {_own_writes(source, ())}."
    if state.split_sides and source.kind is not SourceKind.BACKUP:
        return f"All other data is the same, older or unusable. Restore {source.address} on all masters."
    if source.kind is not SourceKind.BACKUP:
        date = f" from {format_utc(source.reach_s)}" if source.reach_s else ""
        return f"Continue from the newest data, {source.address}{date}."
    name = "the given snapshot" if source is state.named else f"the backup of {format_utc(source.written_s)}"
    if source.needs_settings:
        return f"Restore {name} with its settings. This will revert the upgrade since then, and all later writes."
    if source.precedes_upgrade:
        return f"Restore {name}. An upgrade started after it, so later writes will not be replayed."
    if state.loss and state.loss.at:
        return f"Restore {name}, with the writes up to the deletion."
    if offer := state.offer_for(source):
        return _restore_with_copy(name, offer)
    return _restore_with_wal(name, source, state.wal_trial)


def _restore_with_copy(name: str, offer: CopyOffer) -> str:
    adds = _capitalized(describe_offer(offer))
    if offer.at is None:
        return f"Restore {name}. {adds}."
    if offer.caveat:
        return f"Restore {name} alone, because {offer.caveat}. {adds}: `or:` replays them."
    return (
        f"Restore {name}. {adds}; `or:` leaves them out. If a mistake caused the loss, the replay repeats it: "
        f"to stop earlier, replace `{offer.at}` by a time, or by before:KIND/NAME."
    )


def _restore_with_wal(name: str, backup: Source, trial: WalTrial | None) -> str:
    """Promise only the writes that were read."""
    if trial is None or trial.backup != backup.address:
        if backup.wal_until_s:
            return f"Restore {name}. The WAL was not read: the plan shows which later writes it can add."
        return f"Restore {name}. No usable WAL was found, so later writes are not included."
    if trial.is_intact:
        return f"Restore {name}, with the later writes from the WAL."
    if trial.at is None:
        return f"Restore {name}. Every member's WAL is damaged, so later writes are not included."
    if trial.at == "end":
        return f"Restore {name}. Every member's WAL is damaged: the restore shows which later writes it can add."
    return f"Restore {name}, with the writes up to revision {trial.at}. After that, every member's WAL is damaged."


def _question(state: ClusterState, verdict: Verdict) -> str:
    hosts = join_names(verdict.hosts)
    match verdict.step:
        case Question.IS_MACHINE_LOST:
            return _is_machine_lost(state, verdict)
        case Question.WHICH_CLUSTER if verdict.offers:
            return "Choose the data to restore on all masters. A restore shows its plan, and asks before it starts."
        case Question.WHICH_CLUSTER:
            return "Cannot determine which data is correct. Choose the data to keep, and restore it on all masters."
        case Question.WHICH_HOST:
            has_started = any(state.member(host).has_started for host in verdict.hosts)
            which = "which etcd also lists" if has_started else "which was added to etcd but has never started"
            return f"Find {hosts}, {which}. Add the host to the inventory; if it is gone for good, pass --gone."
        case Question.WHICH_NEW_MACHINE if state.has_quorum and state.member(verdict.hosts[0]).excluded_by:
            return f"Give {verdict.hosts[0]} an empty disk or a new machine, and add it with `join`."
        case Question.WHICH_NEW_MACHINE if state.has_quorum:
            return f"Set up a machine for {hosts}, and add it with `join`."
        case Question.WHICH_NEW_MACHINE:
            return "Set up new machines with the same packages, and rebuild the masters with `restore --with-secrets`."
        case Question.WHERE_IS_A_BACKUP if verdict.stale:
            source = verdict.stale.source
            if not (source.doubt or verdict.follow_up):
                return f"Data on a master without settings may have writes that {source.address} lacks."
            age = format_age(state.now_s - source.reach_s)
            if source.doubt:
                return f"The newest backup, {source.address}, is {age} old. Use it only if you trust that user."
            return f"Specify a newer backup with --snapshot, if you have one: {source.address} is {age} old."
        case Question.WHERE_IS_A_BACKUP if state.possible_backup:
            date = format_utc(state.possible_backup.written_s)
            return f"If the backup of {date} is this cluster's, check it. Otherwise, specify one with --snapshot."
        case Question.WHERE_IS_A_BACKUP if not any(member.configured for member in state.members):
            return (
                "The masters are empty, and no backup was found here. `restore --with-secrets` needs a backup with its "
                "secrets archive, or your own copy of pki: specify it with --snapshot, and any key with --identity."
            )
        case Question.WHERE_IS_A_BACKUP:
            point = f", for `restore --at {state.loss.at}`" if state.loss and state.loss.at else ""
            return f"Specify a backup with --snapshot{point}: no usable data was found here or on the masters."
        case Question.HOW_TO_LOG_IN:
            return f"Fix SSH access to {hosts}, which appears to be up, and check again."
        case Question.DOES_THE_REST_WORK:
            return f"Not confirmed: {'; '.join(dict.fromkeys(_unconfirmed(state)))}."
        case _:
            return f"The cause is not known, and there is no sign of data damage. Read etcd's log on {hosts}."


def _is_machine_lost(state: ClusterState, verdict: Verdict) -> str:
    assert verdict.if_lost is not None
    count = len(verdict.hosts)
    first = f"Power on or reconnect {join_names(verdict.hosts)} if you can, and check again: no data is lost."
    otherwise = instruction(state, verdict.if_lost)
    return f"{first} If {agree(count, 'it is', 'they are')} lost for good, {otherwise[:1].lower()}{otherwise[1:]}"


def _unconfirmed(state: ClusterState) -> Iterator[str]:
    yield from (f"the member on {member.host}" for member in state.members if not member.serves)
    if not all(member.reaches_peers for member in state.serving):
        yield "connectivity between the members"
    if state.alarms != frozenset():
        yield "that there is no alarm"
    if not state.data_agrees:
        yield "that the members' data matches (not compared)"
    yield from (_SERVICE_NAMES[service.kind] for service in state.services if not service.works)


def _capitalized(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}"
