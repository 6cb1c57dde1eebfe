"""Turn a verdict into the command to run next."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.checks import blockers
from orchestrator.core.checks.health import etcdctl_command
from orchestrator.core.checks.settings import CURED_BY_SETTINGS
from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.state import ClusterState, Evidence, Source, SourceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy, Verdict, decide
from orchestrator.core.diagnosis.wording import describe
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.replacement import can_sponsor
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.model.finding import Finding
from orchestrator.core.text import shell_line
from orchestrator.errors import Change, NextStep, suggest_command, suggest_external, suggest_variant
from orchestrator.etcd.legacy import lacks_cluster_option

_SALVAGED = "salvaged.db"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """``choices`` are the commands that depend on the operator, each with its condition."""

    state: ClusterState
    verdict: Verdict
    sentences: tuple[str, ...]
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


def diagnose(clues: Clues, findings: Sequence[Finding] = ()) -> Diagnosis:
    """Decide and advise. A restore that a blocker among the ``findings`` would refuse is not the next step."""
    state = assemble_state(clues)
    verdict = decide(state)
    sentences = describe(state, verdict)
    if successor := _successor(verdict, state, clues):
        (old,) = verdict.hosts
        advice = f"If {successor} replaces {old}, `join` removes that member and sets the machine up."
        return Diagnosis(state, verdict, (*sentences[:-1], advice), suggest_command("join", successor, gone=[old]))
    step = _command(verdict, state, clues)
    choices = tuple(_choices(verdict, state, clues))
    source = (verdict.if_lost or verdict).source
    if source and source is not state.named and source.address.endswith(".age"):
        sentences += ("The backup is encrypted, and needs --identity FILE.",)
    if step and step.command in ("plan", "restore") and _is_blocked(verdict.if_lost or verdict, state, findings):
        return Diagnosis(state, verdict, (*sentences, "Resolve the blockers first."), None, (("then", step),))
    if step and verdict.step is Remedy.JOIN and (disable := _disable_authentication(state, clues)):
        sentences += ("etcd's authentication must be off for that. Enable it again afterwards.",)
        return Diagnosis(state, verdict, sentences, None, (("first", disable), ("then", step)))
    return Diagnosis(state, verdict, sentences, step, choices)


def _successor(verdict: Verdict, state: ClusterState, clues: Clues) -> str:
    """Return an empty machine with which kubeadm can replace the dead member that the verdict is about, if any."""
    if verdict.step not in (Question.WHICH_HOST, Remedy.REMOVE_MEMBER) or len(verdict.hosts) > 1:
        return ""
    old = state.member(verdict.hosts[0])
    if old.in_inventory or old.running or not any(map(can_sponsor, clues.masters.values())):
        return ""
    return next((member.host for member in state.members if member.is_empty and not member.is_listed), "")


def _disable_authentication(state: ClusterState, clues: Clues) -> NextStep | None:
    facts = _etcdctl_master(state, clues)
    if clues.is_aided or not (facts.member.live and facts.member.live.requires_user):
        return None
    return _run_on(facts.host, etcdctl_command(facts, "auth", "disable"), clues)


def _etcdctl_master(state: ClusterState, clues: Clues) -> HostFacts:
    return max((clues.facts[member.host] for member in state.serving), key=lambda facts: facts.member.etcdctl)


def _command(verdict: Verdict, state: ClusterState, clues: Clues) -> NextStep | None:
    if verdict.cause:
        return _run_on(verdict.hosts[0], " && ".join(verdict.cause.commands), clues)
    if verdict.source:
        return _restore(verdict.source, verdict.hosts, state, clues)
    if verdict.if_lost and verdict.if_lost.source:
        return _command(verdict.if_lost, state, clues)
    match verdict.step:
        case Remedy.CONTINUE_RUN:
            return suggest_command("status", state.open_run)
        case Remedy.JOIN:
            is_serving = state.member(verdict.hosts[0]).serves
            return suggest_command("join", verdict.hosts[0], override=["member-healthy"] if is_serving else None)
        case Remedy.FREE_SPACE | Remedy.DISARM | Remedy.REMOVE_MEMBER:
            facts = _etcdctl_master(state, clues)
            return _run_on(facts.host, _etcdctl_script(verdict, state, facts, clues), clues)
        case Remedy.COMPARE_DATA:
            return suggest_variant("check", compare_data=True)
        case Remedy.NONE | Question.DOES_THE_REST_WORK | Question.WHICH_CLUSTER if state.named:
            named = state.named
            return suggest_variant(
                "plan", snapshot=named.address, with_settings=named.needs_settings, override=_overrides(state)
            )
        case Question.DOES_THE_REST_WORK if clues.comparison is None:
            return suggest_command("check")
        case Remedy.NONE | Question.DOES_THE_REST_WORK | Remedy.BACK_UP:
            return suggest_command("backup", to=".")
        case Question.WHERE_IS_A_BACKUP if state.loss:
            return suggest_command("changes", deleted=True)
        case Question.WHICH_NEW_MACHINE if state.has_quorum:
            return suggest_command("join", verdict.hosts[0])
        case Question.IS_MACHINE_LOST if verdict.if_lost and verdict.if_lost.step is Remedy.REMOVE_MEMBER:
            return suggest_variant("check", without=verdict.hosts)
        case Question.IS_MACHINE_LOST:
            return suggest_variant("check")
    return None


def _choices(verdict: Verdict, state: ClusterState, clues: Clues) -> Iterator[tuple[str, NextStep]]:
    if verdict.step is Question.WHICH_CLUSTER and not state.named:
        for host, *_ in state.rivals:
            if etcd := clues.facts[host].member.config:
                yield f"to keep {host}", suggest_command("salvage", from_=f"{host}:{etcd.member_path}", to=_SALVAGED)
    elif verdict.step is Question.WHICH_HOST:
        yield "if it is gone", suggest_variant("check", gone=verdict.hosts)
    elif verdict.step is Question.WHAT_IS_THE_CAUSE and state.named:
        yield "to restore anyway", replace(_restore(state.named, (), state, clues), command="plan")


def _restore(source: Source, left_out: Sequence[str], state: ClusterState, clues: Clues) -> NextStep:
    if source.kind is SourceKind.COPY:
        return suggest_command("salvage", from_=source.address, to=_SALVAGED)
    if source.kind is not SourceKind.BACKUP:
        return suggest_variant("restore", salvage=True, without=left_out)
    options: dict[str, Change] = {"snapshot": source.address}
    options["at"] = state.loss.at if state.loss else bool(source.wal_until_s) and "end"
    if source.needs_settings:
        options["with_settings"] = True
    if clues.is_aided and 2 * len(left_out) >= len(clues.master_hosts):  # the agent's cluster would lack a quorum
        options["strategy"] = "manual"
    return suggest_variant("restore", **options, without=left_out, override=_overrides(state))


def _overrides(state: ClusterState) -> list[str]:
    """Return the checks that object to what the diagnosis has already weighed."""
    names = ["other-cluster"] if state.loss else []
    return [*names, "quorum-healthy"] if state.has_quorum or state.rivals else names


def _is_blocked(verdict: Verdict, state: ClusterState, findings: Sequence[Finding]) -> bool:
    source = verdict.source or state.named

    def is_answered(finding: Finding) -> bool:
        if source and source.needs_settings and finding.name in CURED_BY_SETTINGS:
            return True
        if finding.name == "left-out":
            return not finding.host  # too few masters remain for the agent
        return finding.host in verdict.hosts or finding.name in _overrides(state)

    return not all(map(is_answered, blockers(findings)))


def _etcdctl_script(verdict: Verdict, state: ClusterState, facts: HostFacts, clues: Clues) -> str:
    if verdict.step is Remedy.REMOVE_MEMBER:
        return etcdctl_command(facts, "member", "remove", state.member(verdict.hosts[0]).id)
    disarm = etcdctl_command(facts, "alarm", "disarm")
    if verdict.step is Remedy.DISARM:
        return disarm
    compact = etcdctl_command(facts, "--command-timeout=10m", "compact", "--physical", str(facts.member.revision))
    defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", "--cluster")
    if lacks_cluster_option(facts.member.version) or len(state.serving) < len(state.members):
        configs = (clues.facts[member.host].member.config for member in state.serving)
        urls = [etcd.client_url for etcd in configs if etcd]
        defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", endpoints=urls)
    # The compaction fails if the revision is already compacted, so its exit status is ignored.
    return f"{compact}; {defragment} && {disarm}"


def _run_on(name: str, script: str, clues: Clues) -> NextStep | None:
    if not script:
        return None
    host = clues.inventory.host(name)
    as_root = script if host.user == "root" else shell_line(("sudo", "sh", "-c", script))
    return suggest_external(*SshRoute.to(host, clues.inventory).argv("-t"), as_root)
