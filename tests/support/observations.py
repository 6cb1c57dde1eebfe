"""Observations of masters that have a past, and on which everything works unless a test says otherwise."""

from dataclasses import replace

from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, Reply
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy
from orchestrator.core.diagnosis.observations.host_health import ApiEndpoint, HostHealth
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent
from orchestrator.core.report.check.result import CheckResult
from tests.support.builders import inventory, masters, snapshot_facts

NOW_S = 1_800_000_000
DAY_S = 86400
OTHER_WRITER = "another user could have written it: owner UNKNOWN (uid 1001), mode 600"
UPGRADE_COPY = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-06-29-08-00-00/etcd/member"
_OLD_COPIES = tuple(
    DataCopy(directory, time_s, True, created_s=time_s, wal_written_s=time_s, wal_first_index=900_000)
    for directory, time_s in {
        UPGRADE_COPY: NOW_S - 200 * DAY_S,
        "/var/lib/etcd.bak/member": NOW_S - 300 * DAY_S,
    }.items()
)
_CRONJOB_FILE = "/srv/backups/.etcd/snapshot.db"
_CRONJOB_BACKUP = StoredBackup(
    _CRONJOB_FILE,
    NOW_S - 250 * DAY_S,
    True,
    metadata=describe_backup("prod-1", "", masters()["master-1"], snapshot_facts()),
)
ENDPOINT = ApiEndpoint("https://10.20.0.2:6443", "/etc/kubernetes/admin.conf", True)
TRIAL = ApiTrial(
    Reply("nodes", 200),
    (Reply("secrets", 200),),
    (Reply("configmaps", 201),),
    node="Ready",
    pods=(),
    unavailable_apis=(),
)


def host_health(facts, **changes):
    peers = {
        url: False for known in facts.values() if known.member.live for (url,) in known.member.live.members.values()
    }
    peers |= {known.member.config.peer_url: True for known in facts.values() if known.member.live}
    working = HostHealth(peers, endpoints=(ENDPOINT,), leases=dict.fromkeys(CONTROLLERS, True), api=TRIAL)
    return {
        name: replace(replace(working, is_api_ready=known.member.has_quorum), **changes)
        for name, known in facts.items()
    }


def observations(facts, cluster=None, *, has_past=True, **changes):
    silent_logs = {(name, ControlPlaneComponent.ETCD): Symptoms() for name in facts}
    usual = Observations(
        cluster or inventory(len(facts)), facts, {}, host_health(facts), silent_logs, comparison=(), now_s=NOW_S
    )
    found = replace(usual, **changes)
    return with_leftovers(found) if has_past else found


def with_leftovers(found):
    """Add to each master that was searched: old copies, a retired CronJob's backup, and a hung mount."""
    earlier = {}
    backups = dict(found.backups)
    for host, data in found.earlier.items():
        earlier[host] = replace(
            data,
            copies=(*data.copies, *_OLD_COPIES),
            untrusted={_CRONJOB_FILE: OTHER_WRITER, **data.untrusted},
            places={"/mnt/backups": False, **data.places},
        )
        backups[f"{host}:{_CRONJOB_FILE}"] = _CRONJOB_BACKUP
    return replace(found, earlier=earlier, backups=backups)


def check_result(findings, hosts=(), **changes):
    """Return the result of `check` on a cluster that is fine."""
    return CheckResult(findings, hosts, diagnose(observations(masters(quorum=True))), **changes)
