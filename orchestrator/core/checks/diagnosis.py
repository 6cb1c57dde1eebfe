"""The conclusion of the `check` command: the cause, whether a restore is needed, and the least destructive step."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.checks.causes import Cause, Outlook
from orchestrator.core.checks.clues import Clues, api_causes, cause_findings, etcd_causes
from orchestrator.core.checks.health import etcdctl_command, find_master_with_alarm, serving_masters
from orchestrator.core.checks.lost_data import NEW_CLUSTER_S, DataLoss, find_data_loss
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.symptoms import pod_of
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.model.finding import Finding, Severity, warn
from orchestrator.core.text import agree, format_duration, format_utc, join_names, shell_line
from orchestrator.errors import NextStep, suggest_command, suggest_external, suggest_retry, suggest_variant
from orchestrator.etcd.legacy import lacks_cluster_option

_MAX_CAUSES = 3
"""How many different causes the diagnosis spells out. The findings have them all."""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The state of the cluster in a few sentences, and the command to run next, if one can help.

    ``causes`` are the findings that explain that state. They are either new, or among those of the checks.
    """

    sentence: str
    command: NextStep | None
    causes: tuple[Finding, ...] = ()


@dataclass(frozen=True, slots=True)
class Selection:
    """What the operator has typed that a suggested restore must repeat. ``snapshot`` may be empty."""

    snapshot: str = ""
    overrides: frozenset[str] = frozenset()
    has_identity: bool = False


@dataclass(frozen=True, slots=True)
class _Case:
    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    masters: Mapping[str, HostFacts]
    findings: Sequence[Finding]
    selection: Selection
    clues: Clues
    etcd: Mapping[str, Cause]
    api: Mapping[str, Cause]

    def named(self, *names: str) -> tuple[Finding, ...]:
        return tuple(finding for name in names for finding in self.findings if finding.name == name)

    def run_on(self, host: str, script: str) -> NextStep | None:
        return _suggest_ssh(self.inventory, self.inventory.host(host), script) if script else None


def diagnose(
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    findings: Sequence[Finding],
    selection: Selection,
    clues: Clues,
) -> Diagnosis:
    masters = {host.name: facts_by_host[host.name] for host in inventory.masters if host.name in facts_by_host}
    # A claim marks a host as being in use by a run (a restore or a similar operation) that has not finished.
    if claim := next((facts.markers.claim for facts in masters.values() if facts.markers.claim), None):
        return Diagnosis(f"Run {claim.run} is open: continue or undo it first.", suggest_command("status", claim.run))
    etcd = etcd_causes(inventory, masters, clues)
    api = api_causes(inventory, facts_by_host, clues) if serving_masters(masters) else {}
    diagnosis = _diagnose(_Case(inventory, facts_by_host, masters, findings, selection, clues, etcd, api))
    return replace(diagnosis, causes=(*diagnosis.causes, *cause_findings(etcd, api)))


def with_causes_first(findings: Sequence[Finding], causes: Sequence[Finding]) -> tuple[Finding, ...]:
    """Put the causes first. A known cause also supersedes the general advice for a member that is down."""
    is_explained = any(cause.name == "etcd-down" for cause in causes)
    others = (
        finding.model_copy(update={"remedy": ""})
        if is_explained and finding.name in ("member-down", "quorum-lost")
        else finding
        for finding in findings
        if finding not in causes
    )
    return (*causes, *others)


def _diagnose(case: _Case) -> Diagnosis:
    masters = case.masters
    if unreachable := [host.name for host in case.inventory.masters if host.name not in masters]:
        sentence = f"Unknown: etcd on {join_names(unreachable)} could not be examined. {_describe(case.etcd)}"
        return Diagnosis(sentence.strip(), suggest_retry(), case.named("no-answer", "slow-host"))
    if unread := [name for name, facts in masters.items() if facts.member.config is None]:
        names = ("static-pod-ignored", "etcd-ambiguous", "manifest")
        faults = tuple(finding for finding in case.named(*names) if finding.host in unread)
        reason = f" {faults[0].host}: {faults[0].what}. Correct that first." if faults else ""
        return Diagnosis(f"The settings of etcd on {join_names(unread)} cannot be read.{reason}", None, faults)
    if expired := [finding for finding in case.named("certificate-expiry") if finding.severity is Severity.BLOCK]:
        host = expired[0].host or expired[0].hosts[0]
        command = case.run_on(host, shell_line(case.facts_by_host[host].renewal))
        sentence = "Certificates have expired. A restore does not renew them: do that first."
        return Diagnosis(sentence, command, tuple(expired))
    if split := case.named("split-cluster"):
        sentence = "The masters are not one cluster. Save the data of each, and restore the right one on all."
        save = Diagnosis(sentence, suggest_command("backup", all_masters=True, to="."))
        return replace(_plan_named(case, sentence) or save, causes=split)
    if serving := serving_masters(masters):
        loss = find_data_loss(serving, case.clues)
        return _diagnose_data(case) or (_diagnose_loss(case, loss) if loss else _diagnose_services(case))
    return _diagnose_without_quorum(case)


def _describe(causes: Mapping[str, Cause]) -> str:
    """Return a sentence for each cause. Of the hosts that share one, only the first has its log quoted."""
    hosts: dict[str, list[str]] = {}
    for host, cause in causes.items():
        hosts.setdefault(cause.summary, []).append(host)
    return " ".join(f"On {join_names(names)}, {causes[names[0]].what}." for names in [*hosts.values()][:_MAX_CAUSES])


def _repair(case: _Case, causes: Mapping[str, Cause], host: str, verdict: str) -> Diagnosis:
    cause = causes[host]
    remedy = f"{cause.remedy[:1].upper()}{cause.remedy[1:]}"
    return Diagnosis(f"{_describe(causes)} {verdict} {remedy}.", case.run_on(host, cause.command))


def _restore(case: _Case, sentence: str, command: str, snapshot: str, at: str = "", *overrides: str) -> Diagnosis:
    """Suggest `plan` or `restore`, unless a blocker would refuse it."""
    names = sorted({*case.selection.overrides, *overrides})
    options = ["--snapshot", snapshot, *(("--at", at) if at else ())]
    options += [word for name in names for word in ("--override", name)]
    if snapshot.endswith(".age") and not case.selection.has_identity:
        sentence += " The backup is encrypted: add --identity FILE."
    if any(finding.severity is Severity.BLOCK and finding.name not in names for finding in case.findings):
        return Diagnosis(f"{sentence} Resolve the blockers first, then run `{shell_line((command, *options))}`.", None)
    step = suggest_variant(command, snapshot=snapshot, at=at, override=names)
    return Diagnosis(sentence, step)


def _plan_named(case: _Case, sentence: str) -> Diagnosis | None:
    """Suggest a plan with the snapshot that the operator has named, if there is one."""
    if not case.selection.snapshot:
        return None
    overrides = [finding.name for finding in case.named("quorum-healthy")]
    return _restore(case, sentence, "plan", case.selection.snapshot, "", *overrides)


def _diagnose_without_quorum(case: _Case) -> Diagnosis:
    running = [name for name, facts in case.masters.items() if facts.member.live and name not in case.etcd]
    repairable = [name for name, cause in case.etcd.items() if cause.outlook is Outlook.REPAIRABLE]
    members = len(case.masters) + len(case.inventory.left_out)
    if repairable and 2 * (len(running) + len(repairable)) > members:
        return _repair(case, case.etcd, repairable[0], "No restore is needed.")
    if not case.etcd and 2 * len(running) > members:
        sentence = "Unknown: most members run, but have no quorum or do not respond to clients."
        return Diagnosis(f"{sentence} Check the network between them, and their logs.", None, case.named("peers"))
    unknown = [name for name, cause in case.etcd.items() if cause.outlook is Outlook.UNKNOWN]
    may_start = not case.etcd or 2 * (len(running) + len(repairable) + len(unknown)) > members
    condition = "If its members cannot be started," if may_start else "Too few members can start again, so"
    diagnosis = _replace_data(case, f"etcd has no quorum. {_describe(case.etcd)}".strip(), condition)
    return replace(diagnosis, causes=() if case.etcd else case.named("new-cluster", "quorum-lost"))


def _replace_data(case: _Case, state: str, condition: str) -> Diagnosis:
    """Choose between a backup with the WAL, a backup alone, and `salvage`. Suggest none that cannot succeed."""
    symptoms = [case.clues.symptoms[name] for name in case.masters if name in case.clues.symptoms]
    intact = [
        name
        for name, facts in case.masters.items()
        if facts.volume.members_on_disk
        and not facts.member.started_new_cluster
        and not (name in case.etcd and case.etcd[name].outlook is Outlook.LOST)
    ]
    snapshot, backup = (case.selection.snapshot, None) if case.selection.snapshot else _newest_backup(case)
    if snapshot:
        name = f"the backup of {format_utc(backup.taken_at_s)}" if backup else "the snapshot"
        has_archive = any(facts.wal_archivers.strip() for facts in case.masters.values())
        if intact or has_archive or (backup and backup.has_wal_base) or any(found.has_wal for found in symptoms):
            sentence = f"{state} {condition} restore {name} with the later writes from the WAL."
            return _restore(case, sentence, "restore", snapshot, "end")
        return _restore(case, f"{state} No WAL is left: restore {name}.", "restore", snapshot)
    advice = "No backup was found here or on the masters: if you have one, name it with --snapshot."
    if intact or any(found.has_whole_wal or found.has_kept_data for found in symptoms):
        sentence = f"{state} {condition} salvage their data and restore it."
        return Diagnosis(f"{sentence} {advice}", suggest_command("salvage", to="salvaged.db"))
    return Diagnosis(f"{state} No master has a usable database or a complete WAL. {advice}", None)


def _newest_backup(case: _Case) -> tuple[str, StoredBackup | None]:
    return next(iter(case.clues.newest_backups), ("", None))


def _diagnose_loss(case: _Case, loss: DataLoss) -> Diagnosis:
    finding = loss.finding
    state = f"On {finding.host}, {finding.what}." if finding.host else f"The data is gone: {finding.what}."
    if loss.unmounted:
        sentence = f"{state} No restore is needed: {finding.remedy}."
        diagnosis = Diagnosis(sentence, case.run_on(finding.host, "lsblk -f"))
    elif loss.moved_to:  # unlike a backup or the database alone, this keeps the writes that only the old WAL has
        salvage = suggest_command("salvage", from_=loss.moved_to, to="salvaged.db")
        diagnosis = Diagnosis(f"{state} Salvage that data, and restore it.", salvage)
    elif snapshot := case.selection.snapshot or loss.snapshot:
        advice = "Restore a backup up to the moment before." if loss.at else "Restore a backup."
        diagnosis = _restore(case, f"{state} {advice}", "restore", snapshot, loss.at, "quorum-healthy", "other-cluster")
    else:
        advice = f"No earlier backup was found here or on the masters: name one, for `restore --at {loss.at}`."
        diagnosis = Diagnosis(f"{state} {advice}", suggest_command("changes", deleted=True))
    return replace(diagnosis, causes=(finding,))


def _diagnose_data(case: _Case) -> Diagnosis | None:
    """Look for differing data and for alarms in a cluster that has a quorum."""
    differing = tuple(finding for finding in case.named("data-differs") if finding.checked)
    if differing and (divergent := differing[0].host):
        sentence = f"No restore is needed: only {divergent} holds different data, and can copy the others'."
        return Diagnosis(sentence, suggest_command("join", divergent, override=["member-healthy"]), differing)
    if differing:
        sentence = "The members hold different data, and no majority agrees: restore a backup."
        if snapshot := case.selection.snapshot or _newest_backup(case)[0]:
            return replace(_restore(case, sentence, "plan", snapshot, "", "quorum-healthy"), causes=differing)
        return Diagnosis(
            f"{sentence} None was found here or on the masters: name one with --snapshot.", None, differing
        )
    alarms = case.named("live-alarm")
    if facts := find_master_with_alarm(case.masters, "CORRUPT"):
        if down := [host for host, other in case.masters.items() if not other.member.has_quorum]:
            advice = agree(len(down), "is down: replace it", "are down: replace them, one at a time")
            sentence = f"etcd reports corruption, and {join_names(down)} {advice}."
            return Diagnosis(sentence, suggest_command("join", down[0]), alarms)
        if case.named("data-differs"):
            sentence = "etcd reports corruption: find the divergent member."
            return Diagnosis(sentence, suggest_command("check", compare_data=True), alarms)
        sentence = "etcd reports corruption, but its members agree: clear the alarm."
        return Diagnosis(sentence, case.run_on(facts.host, etcdctl_command(facts, "alarm", "disarm")), alarms)
    if facts := find_master_with_alarm(case.masters, "NOSPACE"):
        compact = etcdctl_command(facts, "--command-timeout=10m", "compact", "--physical", str(facts.member.revision))
        defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", _every_member_option(facts))
        # The compaction fails if the revision is already compacted, so its exit status is ignored.
        script = f"{compact}; {defragment} && {etcdctl_command(facts, 'alarm', 'disarm')}"
        sentence = "No restore is needed: etcd is out of space. Compact, defragment and disarm it."
        return Diagnosis(sentence, case.run_on(facts.host, script), alarms)
    return None


def _every_member_option(facts: HostFacts) -> str:
    if lacks_cluster_option(facts.member.version) and facts.member.live:
        return f"--endpoints={','.join(facts.member.live.client_urls)}"
    return "--cluster"


def _diagnose_services(case: _Case) -> Diagnosis:
    """Diagnose a cluster whose data is sound: its members' files, then its members, then its API servers."""
    if detached := tuple(filter(None, (_detached_finding(case, facts) for facts in case.masters.values()))):
        sentence = f"On {detached[0].host}, {detached[0].what}. Take a backup now, and do not restart etcd."
        return Diagnosis(sentence, suggest_command("backup", to="."), detached)
    if down := [host for host, facts in case.masters.items() if not facts.member.has_quorum]:
        verdict = f"No restore is needed: the others serve without {join_names(down)}."
        cause = case.etcd.get(down[0])
        if cause and cause.outlook is Outlook.REPAIRABLE:
            return _repair(case, case.etcd, down[0], verdict)
        advice = agree(len(down), "Start it, or replace its member.", "Start them, or replace their members.")
        if cause and not cause.remedy:
            advice = agree(len(down), "Replace its member.", f"Replace the member of {down[0]} first.")
        sentence = f"{_describe(case.etcd)} {verdict} {advice}".strip()
        return Diagnosis(sentence, suggest_command("join", down[0]), case.named("new-cluster"))
    if case.api:
        return _repair(case, case.api, next(iter(case.api)), "No restore is needed: etcd is fine.")
    for name, facts in case.masters.items():
        if faults := _api_manifest_faults(facts):
            sentence = f"On {name}, no API server runs: {faults[0].what}. No restore is needed: etcd is fine."
            return Diagnosis(f"{sentence} Correct the manifest, or put it back.", None, faults)
    data = "their data was not compared" if case.named("data-differs") else "there is no alarm"
    members = "the member serves" if len(case.masters) == 1 else f"{len(case.masters)} members serve"
    sentence = f"No restore is needed: {members}, and {data}."
    sentence += f" `recover` brings back objects.{_age_remark(case)}"
    return _plan_named(case, sentence) or Diagnosis(sentence, suggest_command("backup", to="."))


def _api_manifest_faults(facts: HostFacts) -> tuple[Finding, ...]:
    """Return the findings that explain why a host that should have an API server has no pod of one."""
    faults = tuple(fault for fault in facts.faults if fault.name in ("static-pod-ignored", "static-pod-missing"))
    is_expected = facts.api.is_installed or any(fault.name == "static-pod-missing" for fault in faults)
    is_absent = not pod_of(facts, ControlPlaneComponent.API_SERVER) and facts.api.port not in facts.machine.listens
    return faults if is_expected and is_absent else ()


def _detached_finding(case: _Case, facts: HostFacts) -> Finding | None:
    """Report a member whose directory was moved or deleted while it ran. With `paths.data`, that path may be wrong."""
    etcd, has_own_path = facts.member.config, case.inventory.host(facts.host).paths.data
    if not (etcd and facts.member.has_quorum) or facts.volume.members_on_disk or has_own_path:
        return None
    what = f"etcd runs on files that are no longer in {etcd.member_path}, and would start again without its data"
    return warn("data-detached", facts.host, what, "take a backup; then move the directory back, or use `join`")


def _age_remark(case: _Case) -> str:
    """Mention a new cluster: without a trace of earlier data, only the operator knows whether that is right."""
    created_s = max(facts.member.live.kube_system_created_s for facts in case.masters.values() if facts.member.live)
    if not created_s or case.clues.now_s - created_s > NEW_CLUSTER_S:
        return ""
    age = format_duration(case.clues.now_s - created_s)
    return f" But the cluster is only {age} old: if it should be older, its data is gone, and you need a backup."


def _suggest_ssh(inventory: Inventory, host: Host, script: str) -> NextStep:
    as_root = script if host.user == "root" else shell_line(("sudo", "sh", "-c", script))
    return suggest_external(*SshRoute.to(host, inventory).argv("-t"), as_root)
