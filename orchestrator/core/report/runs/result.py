"""The summary that is printed at the end of a run. `adapters/screen` draws it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import override

from orchestrator.core.backups.cluster_schedule import MissingSchedule
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.health.waiting import fenced_databases
from orchestrator.core.inventory.declared import Restart, Sudo
from orchestrator.core.inventory.host_commands import line_on_host
from orchestrator.core.inventory.kubectl import WITHOUT_MASTER, KubectlCommand
from orchestrator.core.leaders.wording import first_release_step
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.restored_state import RestoredState, VerifiedHash
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.put_back import undoes_put_back
from orchestrator.core.report.documents import ResultDocument, SuggestedCommand
from orchestrator.core.report.error import down_json
from orchestrator.core.report.output import Lines, Suggesting, Summary, with_placeholder_note
from orchestrator.core.report.plan.applications import check_lines, effects_by_subject, effects_to_check, release_lines
from orchestrator.core.report.plan.overview import (
    describe_masters,
    describe_set_aside,
    expected_state,
    old_data_paths,
    reboots_workers,
    restarted_workers,
    sets_timers,
)
from orchestrator.core.report.plan.parking import parked_entries, released_lines, still_parked_lines
from orchestrator.core.report.plan.settings import changed_version_lines, version_lines
from orchestrator.core.report.runs.api_check import api_check_lines
from orchestrator.core.report.runs.down import DOWN_LABEL, down_lines
from orchestrator.core.report.runs.evidence import describe_alarms
from orchestrator.core.report.runs.health import describe_problems, health_lines, investigate, listed_workloads
from orchestrator.core.report.runs.held_back import held_back_lines
from orchestrator.core.report.runs.workers import worker_lines
from orchestrator.core.runs.choices import absent_hosts, restore_choices
from orchestrator.core.runs.pod_steps import HELD_ADVICE
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.unresumable import KEEP_RUNNING
from orchestrator.core.text import (
    MAX_LISTED,
    ShellLine,
    format_duration,
    group_reasons,
    join_names,
    pluralize,
    printable,
    shell_line,
    truncate_list,
)
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.core.verification.evidence import Evidence
from orchestrator.core.verification.old_pods import RESTART_OLD_PODS
from orchestrator.errors import AwaitsOperatorError, NextStep, OrchestratorError, suggest_command

_SHORTEST_SLEEP_S = 5
"""Sleep looks like a forward jump of the clock. Shorter jumps are not reported, because NTP makes them routinely."""
_LONGEST_PRINTED_ARGUMENTS = 160


@dataclass(frozen=True)
class CompletedRun(Summary, Suggesting):
    """A run that has reached the end of its plan.

    Attributes:
        total_s: The duration of the whole command, including the checks after the plan's last phase.
        evidence: What the members contain after a restore.
        served: The result of checking that the API servers serve the restored data.
        error: Set if workers did not become Ready, if the API servers failed their check, or if pods still have
            watches from before the restore.
        report: The path of the HTML report.
        peer_settings: How the settings of a joined master compare with those of the master they were copied from.
        health: Whether the applications are ready after a restore or a rollback.
        static_pods: After a rebuild, which static pods do not run, as a sentence for each such host.
        command_files: The path of the file that holds each long command. The screen shows it instead of the command.
        next_backup: Takes the backup with which the WAL archive's next window begins.
        missing_schedule: The new masters that lack the backup schedule.
        kubectl: How the operator reaches the cluster after the run.
    """

    plan: Plan
    result: RunResult
    total_s: float
    evidence: Evidence | None = None
    served: ApiCheckResult | None = None
    error: OrchestratorError | None = None
    report: str = ""
    peer_settings: str | None = None
    health: ApplicationHealth | None = None
    static_pods: Mapping[str, str] = field(default_factory=dict)
    command_files: Mapping[str, str] = field(default_factory=dict)
    next_backup: NextStep | None = None
    missing_schedule: MissingSchedule | None = None
    kubectl: KubectlCommand = WITHOUT_MASTER

    @property
    def late_masters(self) -> tuple[str, ...]:
        """The skipped masters: the verification does not cover them, or their control plane was not started."""
        result = self.result
        if not result.has_late_master or result.verified_hash is None:
            return ()
        restored = result.verified_hash.members.keys() - result.down.keys()
        return tuple(host for host in self.plan.masters if host not in restored)

    @property
    def awaits_operator(self) -> bool:
        return isinstance(self.error, AwaitsOperatorError)

    @property
    def verdict(self) -> str:
        verdict = _verdict(self.plan, self.result, self.late_masters)
        if count := len(self.result.parked_pods):
            verdict += f"; {pluralize(count, 'pod is', 'pods are')} still parked"
        if self.result.unready_pods:
            verdict += "; but some of their pods are not confirmed to be ready"
        if self.static_pods:
            verdict += f"; some static pods are not running on {join_names(sorted(self.static_pods))}"
        if self.health and (problems := describe_problems(self.health)):
            return f"{verdict}; but {problems}"
        return verdict

    def long_commands(self) -> list[str]:
        """Return the commands that belong in files. Those with bash's `$'...'` do not, because `sh` may misread it."""
        if self.kubectl.has_placeholder:  # the operator must edit each command
            return []
        commands = [text for _, text in self._screen_lines() if isinstance(text, ShellLine)]
        portable = [command for command in commands if "$'" not in command]
        longest = len(self.kubectl.line()) + _LONGEST_PRINTED_ARGUMENTS
        return [command for command in portable if len(command) > longest]

    def _screen_lines(self) -> Lines:
        """Leave out each command that follows as a task of the error, and the sentence above it."""
        tasks = self.error.tasks if self.error else ()
        following = {task.step.command for task in tasks if task.step}
        lines: list[tuple[str, str]] = []
        for label, text in self.summary_lines(lists_all=self.is_verbose):
            if isinstance(text, ShellLine) and text in following:
                lines.pop()
            else:
                lines.append((label, text))
        return tuple(lines)

    @override
    def lines(self) -> Lines:
        short_forms = {command: ShellLine(shell_line(("sh", path))) for command, path in self.command_files.items()}
        lines = tuple((label, short_forms.get(text, text)) for label, text in self._screen_lines())
        lines = with_placeholder_note(lines)
        if short_forms:
            lines += (("", f"each `sh` file acts on {self.kubectl.master}; the report has the commands in full"),)
        if self.next_backup:
            lines += (("WAL archive", "`--at` cannot recover new writes until the next backup; to take one:"),)
            lines += (("", ShellLine(self.render(self.next_backup))),)
        lines += _kubeconfig_lines(self.plan, self.kubectl)
        if missing := self.missing_schedule:
            lines += (("backups", f"{missing.description}; to install it:"), ("", ShellLine(self.render(missing.step))))
        if self.error and self.error.next_step:  # the error follows, with its own `next:` line
            return lines
        command = self.render(next_command(self.plan, self.result, self.kubectl, self.served, self.health))
        if self.plan.kind is PlanKind.JOIN and self.evidence and any(member.alarms for member in self.evidence.members):
            command = ""  # etcd refuses writes, and `check` says how to clear the alarm
        command = command or self.render(suggest_command("check"))  # a snapshot from a pipe cannot be read again
        return (*lines, ("next", command))

    def _etcd_lines(self) -> Lines:
        """Return ids and hashes only with `-v`. Excluded masters and alarms are always shown."""
        plan = self.plan
        verified_hash = self.result.verified_hash
        if self.is_verbose and plan.restored:
            return _verification_lines(plan, plan.restored, self.result, self.late_masters)
        if self.is_verbose and verified_hash:
            return (
                ("members", f"{describe_masters(plan)}; cluster id {verified_hash.cluster_id}"),
                ("verified", f"HashKV {verified_hash.hash_kv} at revision {verified_hash.revision} on every member"),
            )
        lines = []
        if plan.inventory.left_out and (plan.restored or verified_hash):
            lines.append(("members", describe_masters(plan)))
        if self.evidence and (alarms := describe_alarms(self.evidence)):
            lines.append(("etcd alarms", alarms))
        return tuple(lines)

    def _workload_lines(self, *, lists_all: bool) -> Lines:
        health = self.health or ApplicationHealth()
        effects = effects_by_subject(effects_to_check(self.plan))
        # A moved disk is either repaired by now, or has its commands.
        listed = listed_workloads(health, is_verbose=self.is_verbose)
        listed |= {moved.subject for moved in self.plan.moved_disks}
        checks = check_lines(self.plan, listed, self.served, lists_all=lists_all)
        return (*checks, *health_lines(health, self.kubectl, effects, is_verbose=self.is_verbose))

    def _time_lines(self) -> Lines:
        result = self.result
        total = _describe_total_time(result.earlier_s, self.total_s)
        if not self.plan.snapshot:
            return (("total time", total),)
        if self.is_verbose or result.outage_s is None or result.earlier_s:
            return (("downtime", _describe_outage(self.plan, result)), ("total time", total))
        outage = _describe_duration(result, result.outage_s)
        if round(result.paused_s):
            outage += f", plus {format_duration(result.paused_s)} for the volumes"
        return (("downtime", f"control plane outage of {outage}; the run took {total}"),)

    def _set_aside_lines(self) -> Lines:
        """Omit the paths where a restore or a rollback has its usual ones."""
        plan = self.plan
        set_aside = describe_set_aside(plan)
        if not set_aside:
            return ()
        if plan.kind.replaces_data and not self.is_verbose:
            set_aside = "the old data" if plan.kind is PlanKind.RESTORE else "the restored data and all writes since"
        rollback_hint = "`rollback` restores it, " if plan.kind is PlanKind.RESTORE and plan.had_quorum else ""
        finish_hint = "`finish` deletes it"
        if plan.leaves_no_quorum:
            finish_hint += " once etcd has a quorum again"
        return (("set aside", f"{set_aside}; {rollback_hint}{finish_hint}{_same_id_warning(plan, self.result)}"),)

    def summary_lines(self, *, lists_all: bool = False) -> Lines:
        """Return the lines without the next command. An ordinary result fits 16 lines in a cluster of any size."""
        plan = self.plan
        result = self.result
        served = self.served
        lines = [("result", self.verdict), *self._time_lines()]
        lines += self._etcd_lines()
        lines += _settings_lines(plan, is_verbose=self.is_verbose)
        if self.peer_settings:
            lines.append(("settings", self.peer_settings))
        if served:
            are_pods_checked = bool(self.health and self.health.total)
            has_stale_nodes = not plan.bump and any(finding.name == Check.OTHER_NODES for finding in plan.findings)
            lines += api_check_lines(
                served, are_pods_checked=are_pods_checked, is_verbose=self.is_verbose, has_stale_nodes=has_stale_nodes
            )
        if plan.phase(PhaseName.WORKERS):
            lines.append(("workers", _describe_workers(plan, result)))
        lines += worker_lines(plan, result)
        lines += _missed_host_lines(result)
        old_pods = [f"{host}: {join_names(names, MAX_LISTED)}" for host, names in result.old_pods.items()]
        lines += [("old pods", text) for text in truncate_list(old_pods)]
        if result.old_pods:
            lines.append(("", "they started before this run, so their watches miss changes until you restart them"))
        lines += self._set_aside_lines()
        if hosts := masters_keeping_hosts_entries(plan):
            lines.append(
                ("hosts file", f"this run's entries remain on {join_names(hosts)}: etcd's peers may need them")
            )
        if plan.inventory.left_out and plan.kind.replaces_data:
            lines.append(("excluded", _describe_left_out(plan)))
        lines += [(DOWN_LABEL, line) for line in down_lines(result.down)]
        lines += [("static pods", line) for line in group_reasons(self.static_pods)]
        lines += released_lines(plan, result.parked_pods, self.kubectl, is_verbose=self.is_verbose)
        lines += held_back_lines(plan, self.kubectl, self.health, lists_all=lists_all)
        lines += self._workload_lines(lists_all=lists_all)
        lines += still_parked_lines(result.parked_pods, self.kubectl)
        lines += [("report", self.report)] if self.report else []
        if plan.leaves_no_quorum:
            lines.append(("applications", f"the Kubernetes API is down; {KEEP_RUNNING}"))
        return tuple((label, printable(text)) for label, text in lines)

    @override
    def document(self) -> ResultDocument:
        plan, result = self.plan, self.result
        return ResultDocument(
            cluster=plan.inventory.cluster,
            run=plan.run,
            plan_sha256=plan.sha256,
            outage_s=result.outage_s,
            full_outage_s=result.full_outage_s,
            paused_s=result.paused_s,
            etcd_outage_s=result.etcd_outage_s,
            dwell_s=result.dwell_s,
            total_s=self.total_s,
            members={master.host: master.member for master in plan.facts},
            left_out=tuple(host.name for host in plan.inventory.left_out),
            late_masters=self.late_masters,
            expected=expected_state(plan),
            proof=result.verified_hash.as_texts() if result.verified_hash else {},
            evidence=self.evidence,
            api=self.served,
            old_pods=dict(result.old_pods),
            unready_pods=dict(result.unready_pods),
            failed_workers=result.failed_workers,
            unstopped_hosts=result.unstopped_hosts,
            unreleased_hosts=result.unreleased_hosts,
            parked_pods=parked_entries(result.parked_pods, self.kubectl),
            old_data=old_data_paths(plan),
            hosts_file_kept=tuple(masters_keeping_hosts_entries(plan)),
            report=self.report,
            peer_settings=self.peer_settings,
            down=down_json(result.down),
            static_pods=dict(self.static_pods),
            healthy=self.health.is_healthy if self.health else None,
            applications=self.health,
            to_check=effects_to_check(plan, self.served),
            next_backup=self.render(self.next_backup) if self.next_backup else "",
            install_schedule=self.render(self.missing_schedule.step) if self.missing_schedule else "",
            held_back=tuple(
                SuggestedCommand(command=command, meaning=text)
                for text, command in release_lines(plan, self.kubectl, self.health)
            ),
        )


def _kubeconfig_lines(plan: Plan, kubectl: KubectlCommand) -> Lines:
    """Whatever has destroyed the masters may have destroyed the operator's kubeconfig too."""
    if plan.kind is not PlanKind.RESTORE or not plan.rebuilt_hosts:
        return ()
    if kubectl.master is None and any(finding.name == Check.API_LOGIN for finding in plan.findings):
        return (("kubeconfig", "no master is known to have one; the old ones stay valid with the old CA"),)
    inventory = kubectl.inventory or plan.inventory
    master = inventory.host(kubectl.master) if kubectl.master else inventory.masters[0]
    path = master.admin_kubeconfig or master.paths.kubeconfig
    # The file cannot travel through the terminal that sudo needs.
    if kubectl.asks_password or master.sudo is Sudo.PASSWORD:
        return (("kubeconfig", f"if you have none, copy {path} from {master.name}"),)
    reading = line_on_host(master.name, shell_line(("cat", path)), inventory)
    # After a failed login, an empty file would stand in the way of the next attempt.
    saving = f'(umask 077 && set -C && text=$({reading}) && printf "%s\\n" "$text" >{inventory.cluster}.kubeconfig)'
    return (("kubeconfig", "if you have none, this saves one:"), ("", ShellLine(saving)))


def _missed_host_lines(result: RunResult) -> Lines:
    lines = []
    if hosts := join_names(result.unstopped_hosts):
        lines.append(
            ("not stopped", f"pods created on {hosts} since the snapshot may have run alongside restored pods")
        )
    if hosts := join_names(result.unreleased_hosts):
        lines.append(("unreachable", f"{hosts}: {HELD_ADVICE}"))
    return tuple(lines)


def _settings_lines(plan: Plan, *, is_verbose: bool) -> Lines:
    if not plan.is_undo:
        return version_lines(plan.settings) if is_verbose else changed_version_lines(plan.settings)
    if any(step.name == StepName.COMMIT_MANIFESTS for phase in plan.phases for step in phase.steps):
        return (("manifests", f"as before run {plan.undoes}"),)
    return ()


def _same_id_warning(plan: Plan, result: RunResult) -> str:
    """Return a warning not to start a member on the old data if the new cluster has the same id as the old one.

    The ids are equal if the distribution's agent did the restore and reused the old cluster token.
    """
    old_ids = {master.cluster_id for master in plan.facts if master.cluster_id}
    old_ids |= set() if plan.token else {plan.predicted_ids.cluster}
    if plan.kind is PlanKind.ROLLBACK or not result.verified_hash or result.verified_hash.cluster_id not in old_ids:
        return ""
    return "; never start etcd on it manually: that member would join the cluster and corrupt it"


def _verification_lines(plan: Plan, restored: RestoredState, result: RunResult, skipped: tuple[str, ...]) -> Lines:
    verified_hash = result.verified_hash
    hash_kv, revision = (verified_hash or restored).hash_kv, (verified_hash or restored).revision
    origin = "" if verified_hash else ", verified by an earlier attempt"
    cluster = f"; cluster id {verified_hash.cluster_id}" if verified_hash else ""
    late = _describe_late_members(verified_hash)
    members = f"every member except {join_names(skipped)}" if skipped else "every member"
    source = "the snapshot with the plan's protective changes" if plan.protective_writes else "the snapshot"
    return (
        ("members", describe_masters(plan) + cluster),
        ("verified", f"HashKV {hash_kv} at revision {revision} on {members}, as in {source}{origin}{late}"),
    )


def _describe_late_members(verified_hash: VerifiedHash | None) -> str:
    """List the members that started so late that the snapshot's revision was already compacted.

    Such a member cannot report the snapshot's hash. `core.verification.restored` explains why it is enough to compare
    that member with the others.
    """
    if not verified_hash or not verified_hash.late:
        return ""
    late = list(verified_hash.late)
    revision = verified_hash.members[late[0]].revision
    return f"; {join_names(late)} started late: verified by comparison with the others at revision {revision}"


def _describe_left_out(plan: Plan) -> str:
    left_out = [host.name for host in plan.inventory.left_out]
    old_disks = "it on its old disk" if len(left_out) == 1 else "them on their old disks"
    when = " once etcd has a quorum again" if plan.leaves_no_quorum else ""
    return (
        f"{', '.join(left_out)}: never start {old_disks}; to rejoin with an empty disk, run `join {left_out[0]}`{when}"
    )


def next_command(
    plan: Plan,
    result: RunResult,
    kubectl: KubectlCommand,
    served: ApiCheckResult | None = None,
    health: ApplicationHealth | None = None,
) -> NextStep:
    """Return the command to suggest after a run.

    This is never `finish`, which deletes the old data: the operator should inspect the cluster first.
    """
    if result.failed_workers or result.next_step:
        return result.next_step or suggest_command("resume", plan.run)
    if plan.leaves_no_quorum:
        return _next_without_quorum(plan)
    if result.down:  # `unlock` has freed the hosts, but a member that failed is still down
        return suggest_command("join", next(iter(result.down)))
    if served and (details := served.next_step(kubectl)):
        return details
    if release := first_release_step(fenced_databases(plan, health), kubectl):
        return kubectl.as_next(release)
    if result.old_pods:
        return RESTART_OLD_PODS
    if health and (details := investigate(health, kubectl)):
        return kubectl.as_next(details)
    return _next_after_success(plan, kubectl)


def _next_without_quorum(plan: Plan) -> NextStep:
    """Return the command that leads to a quorum. The masters' own data may be the best, and `check` compares it."""
    if not plan.returns_to_outage:
        return suggest_command("check", without=absent_hosts(plan))
    command = "restore" if plan.kind is PlanKind.ROLLBACK else "plan"
    return suggest_command(command, **restore_choices(plan))


def _next_after_success(plan: Plan, kubectl: KubectlCommand) -> NextStep:
    if plan.kind is PlanKind.SCHEDULE:
        return suggest_command("backup status")
    if plan.kind is PlanKind.PUT_BACK:  # it knows which member may start, and which must join or be restored
        return suggest_command("check", without=None)
    if plan.kind.reverts_a_run and plan.steps_named(StepName.COMMIT_OLD_FILES):
        return suggest_command("check")
    if plan.kind is PlanKind.UNLOCK:  # the run may have been abandoned because the cluster is down
        return suggest_command("check", without=absent_hosts(plan))
    if plan.inventory.left_out and plan.kind is PlanKind.RESTORE:
        return suggest_command("join", plan.inventory.left_out[0].name)
    if plan.inventory.left_out and plan.kind is PlanKind.JOIN:  # the next master may need a repair or a new machine
        return suggest_command("check", gone=None)
    return kubectl.next_step("get", "nodes,pods", "--all-namespaces")


def _lacks_quorum(plan: Plan) -> bool:
    """Return whether an abort or a rollback excludes too many masters for a quorum. See `core.plans.leave_out`."""
    return plan.kind.reverts_a_run and plan.inventory.has_too_few_masters


_UNDO_VERDICTS = {
    PlanKind.ABORT: "aborted: run {run} is undone",
    PlanKind.ROLLBACK: "rolled back: every etcd member has the same data, from before run {run}",
    PlanKind.FINISH: "finished: the data that run {run} set aside was deleted; its safety snapshot, if any, was kept",
    PlanKind.UNLOCK: "unlocked: run {run} no longer locks any master",
}


def _verdict(plan: Plan, result: RunResult, late_masters: tuple[str, ...]) -> str:
    if plan.kind is PlanKind.WORKERS:
        return "some workers were not restarted" if result.failed_workers else "the workers were restarted"
    if plan.kind is PlanKind.SCHEDULE and not sets_timers(plan):
        return _describe_removal(plan)
    if plan.kind is PlanKind.SCHEDULE:
        return "written: the masters' schedules are as shown"
    if plan.kind is PlanKind.PUT_BACK:
        hosts = join_names([step.host for step in plan.steps_named(StepName.COMMIT_FILES)])
        return f"written: the files of {hosts}; no service was started or stopped"
    if undoes_put_back(plan):
        hosts = join_names([step.host for step in plan.steps_named(StepName.COMMIT_OLD_FILES)])
        return f"rolled back: the files of {hosts} are as before run {plan.undoes}"
    if plan.kind is PlanKind.JOIN:
        return "rejoined: the etcd member has the same data as the other members"
    verdict = "restored: the snapshot's data was verified on every etcd member"
    if late_masters:
        verdict = f"partly restored: `resume` must still restore {join_names(late_masters)}"
        verdict += "; the other members have the snapshot's data"
    if _lacks_quorum(plan):
        verdict = f"undone: run {plan.undoes} is undone, but too few masters are left for a quorum; restore on them"
    elif plan.kind.reverts_a_run and plan.rebuild and plan.rebuild.hosts:
        hosts = join_names(list(plan.rebuild.hosts))
        verdict = f"undone: run {plan.undoes} is undone; the archive's files were removed from {hosts}"
    elif plan.is_undo and not late_masters:
        verdict = _UNDO_VERDICTS[plan.kind].format(run=plan.undoes)
        if plan.returns_to_outage:
            verdict += "; the cluster has no quorum, as before that run"
    if result.are_restarts_withheld:
        return f"{verdict}; the Kubernetes API check failed"
    return f"{verdict}; some workers were not restarted" if result.failed_workers else verdict


def _describe_removal(plan: Plan) -> str:
    """List the masters, because after a smaller `--on` the others keep their schedule."""
    steps = [*phase.steps for phase in plan.phases]
    hosts = [step.host for step in steps if step.name == StepName.COMMIT_END_TIMER]
    return f"removed: the schedule on {join_names(hosts)}; existing backups were kept"


def _describe_total_time(earlier_s: float, attempt_s: float) -> str:
    total = format_duration(earlier_s + attempt_s)
    return f"{total} since the first attempt began; this one took {format_duration(attempt_s)}" if earlier_s else total


def _describe_duration(result: RunResult, outage_s: float) -> str:
    duration = format_duration(outage_s if result.full_outage_s is None else result.full_outage_s)
    return f"at most {duration}" if result.slept_s >= _SHORTEST_SLEEP_S else duration


def _describe_outage(plan: Plan, result: RunResult) -> str:
    if result.outage_s is None:
        return "the control plane outage is over, but not measured: an earlier attempt stopped the services"
    details = [f"{format_duration(result.etcd_outage_s)} without etcd"] if result.etcd_outage_s else []
    details += [f"{format_duration(result.dwell_s)} of it fixed waits"] if result.dwell_s else []
    details += (
        [f"{format_duration(result.paused_s)} for the persistent volumes not counted"] if round(result.paused_s) else []
    )
    api = plan.phase(PhaseName.API)
    span = "until the last etcd member was verified"
    if result.full_outage_s is not None:
        span = "until the controllers elected their leaders"
    elif api and api.barrier:
        value_names = {*query.call.values for query in api.barrier.looks if isinstance(query.call, Script)}
        has_controllers = not value_names.isdisjoint(("controller_pods", "controller_units"))
        span = "until the API servers were ready"
        span += " and the controllers were running" if has_controllers else ""
    if result.slept_s >= _SHORTEST_SLEEP_S:
        details.append(f"this laptop slept, or its clock jumped, for {format_duration(result.slept_s)}")
    text = f"control plane outage of {_describe_duration(result, result.outage_s)}, {span}"
    return f"{text} ({', '.join(details)})" if details else text


def _describe_workers(plan: Plan, result: RunResult) -> str:
    if result.are_restarts_withheld:
        return "not restarted, because the API check failed; `restart-workers` requires only /readyz"
    if result.failed_workers:
        return f"failed: {join_names(result.failed_workers)}; workers have stale watches until they are restarted"
    skipped = join_names([host.name for host in (*plan.inventory.skipped, *plan.inventory.passed_over)])
    if restarted := restarted_workers(plan):
        state = "rebooted and Ready" if reboots_workers(plan) else "restarted and Ready"
        if plan.bump and plan.inventory.policies.workers.restart is Restart.IF_NEEDED:
            state = "Ready, and up to date with the restored data"
        return f"{len(restarted)} {state}" + (f"; skipped: {skipped}" if skipped else "")
    if skipped:
        return f"skipped: {skipped}"
    phase = plan.phase(PhaseName.WORKERS)
    return phase.note if phase and phase.note else "none"


def masters_keeping_hosts_entries(plan: Plan) -> tuple[str, ...]:
    """Return the masters whose hosts file keeps the lines that this run added to resolve peer names."""
    steps = [*phase.steps for phase in plan.phases]
    removed = {step.host for step in steps if step.name == StepName.RELEASE_HOSTS}
    return tuple(step.host for step in steps if step.name == StepName.RESOLVE_HOSTS and step.host not in removed)
