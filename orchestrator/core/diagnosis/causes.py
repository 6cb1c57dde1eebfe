"""Say why a component does not work on a host, and how to repair that with the least loss.

The host's own state takes priority over a log, and a log over conditions that may be harmless, like low disk space.
"""

import re
from collections.abc import Callable
from dataclasses import replace

from orchestrator.core.diagnosis.data_faults import find_damage, find_obvious_damage
from orchestrator.core.diagnosis.host_faults import (
    full_disk,
    lost_address,
    missing_file,
    not_started,
    oom_kill,
    read_only,
    slow_disk,
)
from orchestrator.core.diagnosis.hypotheses import explain_message
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.second_etcd import second_etcd_fault
from orchestrator.core.diagnosis.state import Cause, Outlook
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.distro import pod_of
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.text import shell_line

_RECENT_ERROR_MESSAGES = 30
_TELLING = re.compile(r"x509: |tls: expired|flocked by another|Unauthorized|leaderelection lost", re.IGNORECASE)
_SLOW_DISK = re.compile(r"slow fdatasync|sync duration of|slow disk")


def find_etcd_cause(
    host: Host, facts: HostFacts, symptoms: Symptoms, earlier: EarlierData, *, awaits_peers: bool = False
) -> Cause:
    """Return why a member does not run."""
    subject = Subject(ControlPlaneComponent.ETCD, host, facts, symptoms, awaits_peers)
    certain = _missing_data(subject, earlier) or _first(subject, _unusable_storage, lost_address, find_damage)
    return replace(certain, quote=subject.log.fatal) if certain else _why_down(subject)


def find_unserving_cause(
    host: Host, facts: HostFacts, symptoms: Symptoms, slow_sync_s: float = 0, *, awaits_peers: bool = False
) -> Cause:
    """Return why a member is unhealthy although it is running and has enough peers."""
    subject = Subject(ControlPlaneComponent.ETCD, host, facts, symptoms, awaits_peers)
    if slow_sync_s:
        return slow_disk(subject, slow_sync_s)
    if cause := _first(subject, lost_address, full_disk, find_damage, _slow_disk, _from_error_messages):
        return cause
    summary = "etcd is running but unhealthy" if facts.member.live else "etcd is running but not responding"
    remedy = "the cause is not known, and there is no sign of data damage"
    quote = facts.member.refusal or "".join(subject.log.error_messages[:1])
    return Cause(summary, remedy, (subject.show_settings,), Outlook.UNKNOWN, quote)


def find_cause(
    component: ControlPlaneComponent, host: Host, facts: HostFacts, symptoms: Symptoms, response: str = ""
) -> Cause:
    """Return why a Kubernetes component does not work. A ``response`` means that it recovered from its last crash."""
    subject = Subject(component, host, facts, symptoms)
    if not response:
        return _why_down(subject)
    summary = f'{component} is running but not ready: "{response}"'
    remedy = "the cause is not known; startup can take a minute"
    unknown = Cause(summary, remedy, (subject.show_settings,), Outlook.UNKNOWN)
    return _from_error_messages(subject) or second_etcd_fault(subject, response) or unknown


def _first(subject: Subject, *tests: Callable[[Subject], Cause | None]) -> Cause | None:
    return next(filter(None, (test(subject) for test in tests)), None)


def _why_down(subject: Subject) -> Cause:
    fatal = subject.log.fatal
    known = explain_message(subject, fatal)
    if known and known.outlook is not Outlook.STOPPED:
        return known
    if circumstance := full_disk(subject) or missing_file(subject):
        return replace(circumstance, quote=fatal)
    if known:
        return (not_started(subject) if pod_of(subject.facts, subject.component) else None) or known
    if fatal:
        remedy = f"no remedy is known; review the last change of {subject.settings}"
        return Cause(f"{subject.component} exits", remedy, (subject.show_settings,), Outlook.UNKNOWN, fatal)
    return _first(subject, oom_kill, not_started, _from_error_messages, second_etcd_fault) or _without_error(subject)


def _missing_data(subject: Subject, earlier: EarlierData) -> Cause | None:
    etcd = subject.facts.member.config
    if etcd is None or subject.facts.volume.members_on_disk:
        return None
    if earlier.unmounted:
        mount = shell_line(("mount", earlier.unmounted))
        return subject.repair(f"etcd's disk {earlier.unmounted} is not mounted", "mount it", mount)
    if subject.symptoms.wal:
        return Cause(f"etcd's database {etcd.member_path}/snap/db is missing", outlook=Outlook.LOST)
    return Cause(f"etcd has no data in {etcd.member_path}", outlook=Outlook.LOST)


def _unusable_storage(subject: Subject) -> Cause | None:
    if subject.symptoms.read_only:  # nothing could replace the data there either
        return read_only(subject)
    return find_obvious_damage(subject)


def _error_message(subject: Subject, pattern: re.Pattern[str]) -> str:
    return next(filter(pattern.search, subject.log.error_messages[:_RECENT_ERROR_MESSAGES]), "")


def _slow_disk(subject: Subject) -> Cause | None:
    if not (message := _error_message(subject, _SLOW_DISK)):
        return None
    return replace(slow_disk(subject), quote=message)


def _from_error_messages(subject: Subject) -> Cause | None:
    """Most warnings are harmless, so only a few count, and none is evidence against the data."""
    cause = explain_message(subject, _error_message(subject, _TELLING))
    return cause if cause and cause.remedy else None


def _kubelet_refusals(subject: Subject, pod: str) -> list[str]:
    errors = [line for line in subject.symptoms.kubelet_log.error_messages if "Error syncing pod" in line]
    own = [line for line in errors if f"/{pod}-" in line]
    return [line for line in own if "CrashLoopBackOff" not in line]


def _without_error(subject: Subject) -> Cause:
    name = subject.component
    pod = pod_of(subject.facts, name)
    refusals = _kubelet_refusals(subject, pod.name) if pod else []
    if refusals and not subject.log.last:
        remedy = f"fix the error that kubelet reports, in {subject.settings} or on the host"
        return Cause(f"kubelet cannot start {name}", remedy, (subject.show_settings,), quote=refusals[0])
    if subject.symptoms.is_log_outdated:
        return subject.restart(f"{name} has not started since its files were changed", "wait, or restart it")
    if subject.log.was_stopped:
        suspects = "the probes, and the cgroup drivers of kubelet and the runtime" if pod else "its journal"
        remedy = f"find out what stops it: look at {suspects}"
        return Cause(f"{name} did not crash, but was told to stop", remedy, (subject.show_journal,), Outlook.UNKNOWN)
    quote = next(iter((*subject.log.error_messages, subject.log.last)))
    state = "does not work" if name in CONTROLLERS else "is down"
    summary = f"{name} {state}, and " + ("has not logged a fatal error" if subject.log.last else "no log was found")
    remedy = f"the cause is not known: startup can take a minute; if this persists, read the journal of {subject.unit}"
    return _slow_disk(subject) or Cause(summary, remedy, (subject.show_journal,), Outlook.UNKNOWN, quote)
