"""Turn a verdict into the command to run next."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.repairs import repairs_to_run
from orchestrator.core.diagnosis.state import ClusterState, Indication, Source, SourceKind
from orchestrator.core.diagnosis.verdict import (
    FollowUp,
    Question,
    Remedy,
    Restore,
    Verdict,
    decide,
    other_restores,
)
from orchestrator.core.diagnosis.wording import candidate_labels, describe
from orchestrator.core.hosts.etcdctl import etcdctl_command
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.host_commands import edit_command, suggest_on_host, suggest_on_hosts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding
from orchestrator.errors import KEY_FILE, Change, NextStep, suggest_command, suggest_external, suggest_variant
from orchestrator.etcd.legacy import lacks_cluster_option

OTHERWISE = "or"
"""The condition of the choice that is the alternative to the next step."""
_IF_LOST = "if lost for good"
_AFTER_BLOCKERS = ", after resolving the blockers"
_IF_TRUSTED = "if you trust it"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """``choices`` are the commands that depend on the operator, each with its condition."""

    state: ClusterState
    verdict: Verdict
    sentences: tuple[str, ...]
    inventory: Inventory
    next_step: NextStep | None
    choices: tuple[tuple[str, NextStep], ...] = ()
    evidence: tuple[Indication, ...] = ()

    @property
    def text(self) -> str:
        return " ".join(self.sentences)

    @property
    def summary(self) -> str:
        """The conclusion, and the cause to remove first."""
        return " ".join((self.sentences[0], *self.first_cause))

    @property
    def first_cause(self) -> tuple[str, ...]:
        cause = self.verdict.cause
        return (f"On {self.verdict.hosts[0]}, {cause.summary}.",) if cause else ()

    @property
    def candidates(self) -> tuple[Source, ...]:
        is_unexplained = self.verdict.step is Question.WHAT_IS_THE_CAUSE and not self.state.has_quorum
        if self.state.misplacements or self.verdict.step is Remedy.PUT_BACK:
            return ()
        is_in_doubt = any(source.is_forked or source.way_back for source in self.state.candidates)
        matters = self.verdict.chooses_data or is_unexplained or is_in_doubt
        return self.state.candidates if matters else ()

    @property
    def backup_to_roll_forward(self) -> Source | None:
        """The first backup that is advised or offered with `--at end`."""
        final = self.verdict.if_lost or self.verdict
        restores = filter(None, (final.restore, final.stale, *final.offers))
        backups = [restore for restore in restores if restore.source.kind is SourceKind.BACKUP]
        return next((restore.source for restore in backups if restore.at == "end"), None)

    @property
    def named_lacks_later_writes(self) -> bool:
        """Whether the typed snapshot is advised or offered as it is, only because no master's WAL continues it."""
        final = self.verdict.if_lost or self.verdict
        named = self.state.named
        if named is None or named.precedes_upgrade:
            return False
        if self.state.serving and not self.state.loss:  # the copy leads to the very state that is to be replaced
            return False
        restores = filter(None, (final.restore, *final.offers))
        return any(restore.source.address == named.address and restore.at is None for restore in restores)

    def undo(self, evidence: Indication) -> NextStep | None:
        return evidence.undo or suggest_on_host(evidence.host, evidence.commands, self.inventory)


def diagnose(observations: Observations, findings: Sequence[Finding] = ()) -> Diagnosis:
    state = assemble_state(observations, findings)
    verdict = decide(state)
    step = _command(verdict, state, observations)
    choices = tuple(_choices(verdict, state, observations))
    if step and not (verdict.can_start or verdict.if_lost):
        choices += (("then", step),)
        step = None
    # A cluster that already runs on most masters is repaired in any case.
    is_settled = observations.inventory.is_majority(len(state.serving)) or verdict.if_lost
    if step and not is_settled and other_restores(state, verdict):
        choices += (("to keep the current data", step),)
        step = None
    return Diagnosis(state, verdict, describe(state, verdict), observations.inventory, step, choices)


def _etcdctl_master(state: ClusterState, observations: Observations) -> HostFacts:
    return max((observations.facts[member.host] for member in state.serving), key=lambda facts: facts.member.etcdctl)


def _command(verdict: Verdict, state: ClusterState, observations: Observations) -> NextStep | None:
    repairs = repairs_to_run(state, verdict)
    if len(repairs) > 1 or (repairs and state.misplacements):
        return suggest_on_hosts(repairs, observations.inventory)
    if verdict.cause:
        return suggest_on_host(verdict.hosts[0], verdict.cause.commands, observations.inventory)
    if verdict.restore:
        return _restore(verdict.restore)
    if verdict.replaces:
        return suggest_command("join", verdict.hosts[0], gone=[verdict.replaces])
    match verdict.step:
        case Remedy.CONTINUE_RUN:
            return suggest_command("status", state.open_run)
        case Remedy.PUT_BACK:
            unseen = [member.host for member in state.members if member.is_unseen and member.in_inventory]
            archive = state.archives[verdict.hosts[0]]
            return suggest_command("put-back", from_=archive, without=unseen, identity=KEY_FILE)
        case Remedy.JOIN:
            return suggest_command("join", verdict.hosts[0], override=verdict.overrides or None)
        case Remedy.FREE_SPACE | Remedy.DISARM | Remedy.REMOVE_MEMBER:
            facts = _etcdctl_master(state, observations)
            return suggest_on_host(
                facts.host, _etcdctl_commands(verdict, state, facts, observations), observations.inventory
            )
        case Question.WHERE_IS_A_BACKUP if state.possible_backup and not verdict.stale:
            if not state.possible_backup.doubt:
                return suggest_variant("check", snapshot=state.possible_backup.address)
        case Remedy.COMPARE_DATA:
            return suggest_variant("check", compare_data=True)
        case Remedy.BACK_UP:
            return suggest_command("backup", to=".")
    return _follow_up(verdict)


def _follow_up(verdict: Verdict) -> NextStep | None:
    match verdict.follow_up:
        case FollowUp.CHECK_AGAIN:
            return suggest_variant("check")
        case FollowUp.CHECK_ANEW:
            return suggest_command("check")
        case FollowUp.JOIN:
            return suggest_command("join", verdict.hosts[0])
        case FollowUp.PLAN:
            assert verdict.on_request is not None
            return _plan(replace(verdict.on_request, at=None))
        case FollowUp.BACK_UP:
            return suggest_command("backup", to=".")
        case FollowUp.SHOW_SCHEDULE:
            return suggest_command("backup status")
        case FollowUp.SHOW_DELETIONS:
            return suggest_command("changes", deleted=True)
        case FollowUp.SEARCH_LAPTOP:  # an argument would be quoted, and the shell must expand the tilde
            names = ("-ipath", "*etcd*", "-o", "-iname", "*snap*", "-o", "-iname", "*.db*")
            return suggest_external("find ~", "-type", "f", "(", *names, ")", "-not", "-path", "*/.*")
    return None


def _choices(verdict: Verdict, state: ClusterState, observations: Observations) -> Iterator[tuple[str, NextStep]]:
    """Yield each command that depends on the operator, after its condition."""
    for offer in other_restores(state, verdict):
        condition = _to_keep(offer.source, state)
        if offer.blockers:
            condition += _AFTER_BLOCKERS
        yield condition, _restore(offer)
    if verdict.instead:
        yield "after that repair", suggest_variant("check")
        condition = "to keep the new addresses"
        yield condition + _AFTER_BLOCKERS if verdict.instead.blockers else condition, _restore(verdict.instead)
    yield from _choices_of_doubtful_data(verdict, state)
    yield from _choices_of_replay(verdict, state)
    yield from _answers(verdict, state, observations)
    for source in state.sources:
        if verdict.cause and verdict.cause == source.way_back:
            salvage = suggest_variant("restore", salvage=True, from_=source.address)
            yield "if the cluster has run on other data since", salvage
    if verdict.step is Remedy.PUT_BACK:
        yield from _edits(state, observations.inventory)


def _choices_of_replay(verdict: Verdict, state: ClusterState) -> Iterator[tuple[str, NextStep]]:
    """Offer the restore with the copy's later writes or without them, whichever is not advised."""
    restore = (verdict.if_lost or verdict).restore
    offer = state.offer_for(restore.source) if restore else None
    if restore is None or offer is None or offer.at is None:
        return
    identity = KEY_FILE if restore.source.is_encrypted else None
    yield "to list those writes", suggest_command("changes", wal=[offer.copy], identity=identity)
    if not verdict.blockers:
        yield OTHERWISE, _restore(replace(restore, at=None if restore.at else offer.at))


def _edits(state: ClusterState, inventory: Inventory) -> Iterator[tuple[str, NextStep]]:
    """Offer to correct a rejected file by hand, which keeps its other changes since the archive."""
    for fault in state.repairable_file_faults:
        editor = edit_command(fault.rejected_paths)
        if fault.rejected_paths and (step := suggest_on_host(fault.host, [editor], inventory)):
            yield f"to correct it yourself on {fault.host}", step


def _choices_of_doubtful_data(verdict: Verdict, state: ClusterState) -> Iterator[tuple[str, NextStep]]:
    """Offer the data that is too old, or too little trusted, to be advised."""
    stale = (verdict.if_lost or verdict).stale
    if stale is None:
        backup = state.possible_backup
        if verdict.step is Question.WHERE_IS_A_BACKUP and backup and backup.doubt:
            yield _IF_TRUSTED, suggest_variant("check", snapshot=backup.address)
        return
    condition = _IF_TRUSTED if stale.source.doubt else "if there is nothing newer"
    may_be_blocked = stale.blockers or stale.with_secrets
    if stale.source.kind is SourceKind.BACKUP and may_be_blocked:  # `check` shows what blocks a backup's restore
        yield condition, suggest_variant("check", snapshot=stale.source.address)
    elif stale.blockers:
        yield condition + _AFTER_BLOCKERS, _restore(stale)
    else:
        yield condition, _restore(stale)
    if verdict.trusted:
        yield "otherwise", suggest_variant("check", snapshot=verdict.trusted.address)


def _answers(verdict: Verdict, state: ClusterState, observations: Observations) -> Iterator[tuple[str, NextStep]]:
    """Yield a command for each answer to the verdict's question, or the command that must precede its remedy."""
    if verdict.if_lost and verdict.if_lost.restore:
        yield _IF_LOST if verdict.can_start else "then", _restore(verdict.if_lost.restore)
    elif verdict.if_lost and verdict.if_lost.step is Remedy.REMOVE_MEMBER:
        yield _IF_LOST, suggest_variant("check", without=verdict.hosts)
    elif offers := (verdict.if_lost or verdict).offers:
        for offer in offers:
            yield _to_keep(offer.source, state), _restore(offer)
    elif verdict.step is Question.WHICH_HOST and not verdict.replaces:
        yield "if it is gone", suggest_variant("check", gone=verdict.hosts)
    elif verdict.step is Question.WHAT_IS_THE_CAUSE and verdict.on_request and not verdict.on_request.blockers:
        yield "to restore anyway", _plan(verdict.on_request)
    elif verdict.disables_auth:
        facts = _etcdctl_master(state, observations)
        if disable := suggest_on_host(facts.host, [etcdctl_command(facts, "auth", "disable")], observations.inventory):
            yield "first", disable


def _to_keep(source: Source, state: ClusterState) -> str:
    condition = f"to keep {candidate_labels(state).get(source.address, source.address)}"
    return f"{condition}, {_IF_TRUSTED}" if source.doubt else condition


def _plan(restore: Restore) -> NextStep:
    return replace(_restore(restore), command="plan")


def _restore(restore: Restore) -> NextStep:
    source = restore.source
    options: dict[str, Change]
    if source.kind is SourceKind.BACKUP:
        options = {"snapshot": source.address, "at": restore.at, "with_settings": source.needs_settings}
    elif restore.names_data:
        options = {"salvage": True, "from_": source.address, "snapshot": source.wal_base}
    elif restore.overrides:
        options = {"salvage": True}
    else:
        return suggest_variant("restore", salvage=True, without=restore.left_out)
    if source.is_encrypted or (source.wal_base or "").endswith(".age"):
        options["identity"] = KEY_FILE
    if restore.with_secrets:
        options["with_secrets"] = True
    if restore.is_manual:
        options["strategy"] = "manual"
    return suggest_variant("restore", **options, without=restore.left_out, override=restore.overrides)


def _etcdctl_commands(verdict: Verdict, state: ClusterState, facts: HostFacts, observations: Observations) -> list[str]:
    if verdict.step is Remedy.REMOVE_MEMBER:
        return [etcdctl_command(facts, "member", "remove", state.member(verdict.hosts[0]).id)]
    disarm = etcdctl_command(facts, "alarm", "disarm")
    if verdict.step is Remedy.DISARM:
        return [disarm]
    compact = etcdctl_command(facts, "--command-timeout=10m", "compact", "--physical", str(facts.member.revision))
    defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", "--cluster")
    if lacks_cluster_option(facts.member.version) or len(state.serving) < len(state.members):
        configs = (observations.facts[member.host].member.config for member in state.serving)
        urls = [etcd.client_url for etcd in configs if etcd]
        defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", endpoints=urls)
    # The compaction fails if the revision is already compacted, so its exit status is ignored.
    return [f"{compact} || true", defragment, disarm]
