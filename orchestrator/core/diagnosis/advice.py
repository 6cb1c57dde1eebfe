"""Turn a verdict into the command to run next."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.checks.health import etcdctl_command
from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.state import ClusterState, Evidence, SourceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy, Restore, Verdict, decide
from orchestrator.core.diagnosis.wording import describe
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.errors import Change, NextStep, suggest_command, suggest_variant
from orchestrator.etcd.legacy import lacks_cluster_option


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """``choices`` are the commands that depend on the operator, each with its condition."""

    state: ClusterState
    verdict: Verdict
    sentences: tuple[str, ...]
    inventory: Inventory
    next_step: NextStep | None
    choices: tuple[tuple[str, NextStep], ...] = ()
    evidence: tuple[Evidence, ...] = ()

    @property
    def text(self) -> str:
        return " ".join(self.sentences)

    @property
    def summary(self) -> str:
        """The conclusion, and the cause to remove first."""
        cause = self.verdict.cause
        return f"{self.sentences[0]} On {self.verdict.hosts[0]}, {cause.summary}." if cause else self.sentences[0]

    def undo(self, evidence: Evidence) -> NextStep | None:
        return evidence.undo or suggest_on_host(evidence.host, evidence.commands, self.inventory)


def diagnose(clues: Clues, findings: Sequence[Finding] = ()) -> Diagnosis:
    state = assemble_state(clues, findings)
    verdict = decide(state)
    step = _command(verdict, state, clues)
    choices = tuple(_choices(verdict, state, clues))
    if step and (verdict.blockers or verdict.disables_auth):  # the step cannot succeed yet
        choices += (("then", step),)
        step = None
    return Diagnosis(state, verdict, describe(state, verdict), clues.inventory, step, choices)


def _etcdctl_master(state: ClusterState, clues: Clues) -> HostFacts:
    return max((clues.facts[member.host] for member in state.serving), key=lambda facts: facts.member.etcdctl)


def _command(verdict: Verdict, state: ClusterState, clues: Clues) -> NextStep | None:
    if verdict.cause:
        return suggest_on_host(verdict.hosts[0], verdict.cause.commands, clues.inventory)
    if restore := (verdict.if_lost or verdict).restore:
        return _restore(restore, clues)
    if verdict.replaces:
        return suggest_command("join", verdict.hosts[0], gone=[verdict.replaces])
    match verdict.step:
        case Remedy.CONTINUE_RUN:
            return suggest_command("status", state.open_run)
        case Remedy.JOIN:
            is_serving = state.member(verdict.hosts[0]).serves
            return suggest_command("join", verdict.hosts[0], override=[Check.MEMBER_HEALTHY] if is_serving else None)
        case Remedy.FREE_SPACE | Remedy.DISARM | Remedy.REMOVE_MEMBER:
            facts = _etcdctl_master(state, clues)
            return suggest_on_host(facts.host, _etcdctl_commands(verdict, state, facts, clues), clues.inventory)
        case Remedy.COMPARE_DATA:
            return suggest_variant("check", compare_data=True)
        case Remedy.NONE | Question.DOES_THE_REST_WORK | Question.WHICH_CLUSTER if verdict.on_request:
            return _plan(replace(verdict.on_request, at=None), clues)
        case Question.DOES_THE_REST_WORK if clues.comparison is None:
            return suggest_command("check")
        case Remedy.NONE | Question.DOES_THE_REST_WORK | Remedy.BACK_UP:
            return suggest_command("backup", to=".")
        case Question.WHERE_IS_A_BACKUP if state.loss:
            return suggest_command("changes", deleted=True)
        case Question.WHICH_NEW_MACHINE if state.has_quorum:
            return _join_new_machine(verdict.hosts, state)
        case Question.IS_MACHINE_LOST if verdict.if_lost and verdict.if_lost.step is Remedy.REMOVE_MEMBER:
            return suggest_variant("check", without=verdict.hosts)
        case Question.IS_MACHINE_LOST:
            return suggest_variant("check")
    return None


def _join_new_machine(lost: Sequence[str], state: ClusterState) -> NextStep:
    """Etcd adds no member while it lists another lost one. `check` has that one removed once a machine is there."""
    first, *others = lost
    if any(state.member(host).is_listed for host in others):
        return suggest_command("check")
    return suggest_command("join", first)


def _choices(verdict: Verdict, state: ClusterState, clues: Clues) -> Iterator[tuple[str, NextStep]]:
    if verdict.step is Question.WHICH_CLUSTER and not state.named:
        for host, *_ in state.rivals:
            if etcd := clues.facts[host].member.config:
                save = suggest_command("salvage", from_=f"{host}:{etcd.member_path}", to=f"salvaged-{host}.db")
                yield f"to keep {host}", save
    elif verdict.step is Question.WHICH_HOST and not verdict.replaces:
        yield "if it is gone", suggest_variant("check", gone=verdict.hosts)
    elif verdict.step is Question.WHAT_IS_THE_CAUSE and verdict.on_request and not verdict.on_request.blockers:
        yield "to restore anyway", _plan(verdict.on_request, clues)
    elif verdict.disables_auth:
        facts = _etcdctl_master(state, clues)
        if disable := suggest_on_host(facts.host, [etcdctl_command(facts, "auth", "disable")], clues.inventory):
            yield "first", disable


def _plan(restore: Restore, clues: Clues) -> NextStep:
    return replace(_restore(restore, clues), command="plan")


def _restore(restore: Restore, clues: Clues) -> NextStep:
    source = restore.source
    if source.kind is SourceKind.COPY:
        return suggest_command("salvage", from_=source.address, to="salvaged.db")
    if source.kind is not SourceKind.BACKUP:
        return suggest_variant("restore", salvage=True, without=restore.left_out)
    options: dict[str, Change] = {"snapshot": source.address, "at": restore.at, "with_settings": source.needs_settings}
    if restore.with_secrets:
        options["with_secrets"] = True
    if clues.is_aided and 2 * len(restore.left_out) >= len(clues.master_hosts):
        options["strategy"] = "manual"  # the agent's cluster would lack a quorum
    return suggest_variant("restore", **options, without=restore.left_out, override=restore.overrides)


def _etcdctl_commands(verdict: Verdict, state: ClusterState, facts: HostFacts, clues: Clues) -> list[str]:
    if verdict.step is Remedy.REMOVE_MEMBER:
        return [etcdctl_command(facts, "member", "remove", state.member(verdict.hosts[0]).id)]
    disarm = etcdctl_command(facts, "alarm", "disarm")
    if verdict.step is Remedy.DISARM:
        return [disarm]
    compact = etcdctl_command(facts, "--command-timeout=10m", "compact", "--physical", str(facts.member.revision))
    defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", "--cluster")
    if lacks_cluster_option(facts.member.version) or len(state.serving) < len(state.members):
        configs = (clues.facts[member.host].member.config for member in state.serving)
        urls = [etcd.client_url for etcd in configs if etcd]
        defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", endpoints=urls)
    # The compaction fails if the revision is already compacted, so its exit status is ignored.
    return [f"{compact} || true", defragment, disarm]
