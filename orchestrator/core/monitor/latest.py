"""Find what would make `restore --snapshot latest` fail, as far as the backups' metadata shows it."""

from collections.abc import Iterator, Sequence

from orchestrator.core.backups.catalog import (
    BackupMetadata,
    StoredBackup,
    cluster_uid,
    from_different_clusters,
    metadata_path_for,
)
from orchestrator.core.backups.recoverable import configured_keys, missing_keys
from orchestrator.core.checks import blockers
from orchestrator.core.checks.etcd import check_etcd_version, check_quota
from orchestrator.core.checks.settings import check_kubernetes_version
from orchestrator.core.checks.snapshot import check_snapshot_alarms
from orchestrator.core.checks.start import api_server_version
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.inventory.host_commands import suggest_on_hosts
from orchestrator.core.model.check_name import Check
from orchestrator.core.monitor.problem import CHECK, Level, Problem, Steps, run_jobs, take_backup
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.text import join_names, shell_line
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.versions import minor_version

_ASIDE = "set-aside"
"""A subdirectory, in which neither `latest` nor retention looks."""


def check_latest(state: BackupState) -> Iterator[Problem]:
    latest = state.latest
    if isinstance(latest, OrchestratorError):
        yield _explain_refusal(state, latest.message)
        return
    if state.doubt:
        what = f"a restore refuses {latest.file}, because {state.doubt}; let only root write to it and its directory"
        yield Problem(Level.CRITICAL, state.holder(latest), what)
    yield from _check_origin(state, latest)
    yield from _check_keys(state, latest)
    yield from _check_versions(state, latest)
    yield from _check_alarms(state, latest)


def _explain_refusal(state: BackupState, refusal: str) -> Problem:
    good = state.good()
    if not good and (state.unlisted or state.unread.keys() & state.facts.keys()):
        return Problem(Level.UNKNOWN, "", "no directory that could be read has a good backup")
    if not good:
        return Problem(Level.CRITICAL, "", "no master has a good backup", take_backup(state))
    what = f"`--snapshot latest` refuses: {refusal}"
    strays = []
    for host, owned in state.owned.items():
        future = [backup for backup in owned if backup.taken_at_s > state.now_s + MAX_CLOCK_AHEAD_S]
        if future and state.schedules[host].now_s > state.now_s + MAX_CLOCK_AHEAD_S:
            return Problem(Level.CRITICAL, host, f"{what}; the clock of {host} or of this machine is wrong")
        strays += future
    past = [backup for backup in good if backup not in strays]
    if any(from_different_clusters(backup.metadata, past[-1].metadata) for backup in past):
        interlopers = _find_interlopers(state, past)
        if interlopers is None:
            advice = "once you know which cluster is the right one, move the other's backups into a subdirectory"
            return Problem(Level.CRITICAL, "", f"{what}; {advice}", CHECK)
        strays += interlopers
    backup = take_backup(state)
    if backup == CHECK:
        return Problem(Level.CRITICAL, "", what, CHECK)
    # A master whose newest backup is set aside would report it as gone.
    bereft = [host for host, schedule in state.scheduled.items() if schedule.name in {stray.name for stray in strays}]
    backups = [*run_jobs(state, host, "backup") for host in bereft if host in state.serving]
    return Problem(Level.CRITICAL, "", what, (*_move_aside(state, strays), *(backups or backup)))


def _find_interlopers(state: BackupState, backups: Sequence[StoredBackup]) -> list[StoredBackup] | None:
    """Return the other clusters' backups, if the serving cluster has backups both before and after all of them.

    Otherwise return None. Beside an etcd that has started empty, it is the real backups that look foreign.
    """
    uids = set(state.serving.values())
    if len(uids) != 1 or not all(uids):
        return None
    ours = [backup for backup in backups if cluster_uid(backup.metadata) in uids]
    others = [backup for backup in backups if ours and from_different_clusters(backup.metadata, ours[-1].metadata)]
    if others and ours[0].taken_at_s < others[0].taken_at_s and others[-1].taken_at_s < ours[-1].taken_at_s:
        return others
    return None


def _move_aside(state: BackupState, backups: Sequence[StoredBackup]) -> Steps:
    commands = {}
    for host in dict.fromkeys(map(state.holder, backups)):
        held = [backup for backup in backups if state.holder(backup) == host]
        files = [backup.file for backup in held]
        files += [metadata_path_for(backup.file) for backup in held if backup.metadata or backup.metadata_error]
        commands[host] = [
            shell_line(("cd", state.directory(host))),
            f"mkdir -p {_ASIDE}",
            shell_line(("mv", "--backup=numbered", *dict.fromkeys(files), _ASIDE)),
        ]
    return (suggest_on_hosts(commands, state.inventory),) if commands else ()


def _check_origin(state: BackupState, latest: StoredBackup) -> Iterator[Problem]:
    uid = cluster_uid(latest.metadata)
    members = {host: facts.member.live for host, facts in state.facts.items() if facts.member.live}
    if not members:
        yield Problem(Level.OK, "", "the backup was not compared with etcd, which does not respond", CHECK)
    if not uid:
        if any(cluster_uid(backup.metadata) for backup in state.good()):
            what = f"{latest.file} shows no kube-system namespace, unlike older backups: etcd may have been empty"
            # Encrypted namespaces and etcd's authentication hide the UID for good.
            is_visible = any(live.kube_system_uid or live.lacks_kube_system for live in members.values())
            yield Problem(Level.WARNING if is_visible else Level.OK, "", what, take_backup(state))
        return
    others = [host for host, live in members.items() if live.kube_system_uid not in (None, uid)]
    if others:
        what = f"etcd on {join_names(others)} serves another cluster than {latest.file} has, as after an empty start"
        yield Problem(Level.CRITICAL, "", what, CHECK)
    elif emptied := [host for host, live in members.items() if live.lacks_kube_system]:
        yield Problem(Level.WARNING, "", f"etcd on {join_names(emptied)} has no kube-system namespace", CHECK)


def _check_keys(state: BackupState, latest: StoredBackup) -> Iterator[Problem]:
    """Compare the keys that were configured. Only the first is certain to have encrypted something."""
    assert latest.metadata is not None
    recorded = latest.metadata.encryption_keys
    missing = missing_keys(latest, state.facts.values())
    if recorded and recorded[0] in missing:
        what = f"an API server lacks, or has replaced, the encryption key of {latest.file}: {recorded[0]}"
        yield Problem(Level.CRITICAL, "", what, take_backup(state))
    elif missing:
        what = f"an API server lacks encryption keys that {latest.file} may need: {join_names(missing)}"
        yield Problem(Level.WARNING, "", what, take_backup(state))
    elif recorded and not any(map(configured_keys, state.facts.values())):
        yield Problem(Level.OK, "", "the encryption keys were not compared: no API server's could be read", CHECK)


def _check_alarms(state: BackupState, latest: StoredBackup) -> Iterator[Problem]:
    metadata = latest.metadata
    assert metadata is not None
    recorded = metadata.snapshot if isinstance(metadata, BackupMetadata) else metadata
    findings = list(check_snapshot_alarms(recorded, ()))
    # A new backup helps only once etcd is rid of the alarm, and `check` says how to clear that.
    is_raised = any(facts.member.live and facts.member.live.alarms for facts in state.facts.values())
    steps = CHECK if is_raised else take_backup(state)
    if refusals := blockers(findings):
        yield Problem(Level.CRITICAL, "", f"a restore refuses {latest.file}: {refusals[0].what}", steps)
    elif findings:
        yield Problem(Level.OK, "", f"a restore of {latest.file} warns: {findings[0].what}", steps)


def _check_versions(state: BackupState, latest: StoredBackup) -> Iterator[Problem]:
    metadata = latest.metadata
    assert metadata is not None
    data = StoredData(latest.file, minor_version(metadata.etcd_version), metadata.snapshot.size_bytes, is_snapshot=True)
    masters = [facts for facts in state.facts.values() if facts.member.config]
    findings = [*check_quota(facts, data) for facts in masters]
    # During an upgrade, the data keeps the version of the oldest member, whichever member the backup is from.
    refusals = [blockers(list(check_etcd_version(facts, data))) for facts in masters]
    if refusals and all(refusals):
        findings += refusals[0]
    recorded = metadata.kubernetes_versions
    for host, facts in state.facts.items():
        server = api_server_version(facts)
        if recorded and minor_version(server) not in map(minor_version, recorded):
            findings += check_kubernetes_version(host, recorded[-1], server)
    for finding in blockers(findings)[:1]:
        what = f"a restore refuses {latest.file}: {finding.what}"
        if finding.name == Check.QUOTA:
            yield Problem(Level.CRITICAL, finding.host, f"{what}; {finding.remedy}")
        else:
            yield Problem(Level.CRITICAL, finding.host, what, take_backup(state))
