"""Prometheus' own tool evaluates the manual's alert rules on the metrics that `backup status` writes."""

import subprocess
from dataclasses import replace

import pytest
import yaml

from harness.programs.debian import provide_promtool
from orchestrator.core.backups.archiver import read_archiver
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import SCHEDULE_FORMAT
from orchestrator.core.backups.secrets_status import SecretsStatus
from orchestrator.core.report.backups.monitoring import prometheus_metrics
from tests.unit.core.backups.sample_schedule import NOW_S, UPLOADED, VERIFIED, backup, master_schedule, status_of
from tools.docs.markdown import ROOT

ONE = master_schedule()
LACKING = SecretsStatus(archive="a", is_uploaded=True, failure="", lacks=("/etc/new",))
OTHERS = (MasterSchedule("master-2", {}), MasterSchedule("master-3", {}))
PERIOD_S = 300
STEPS = NOW_S // PERIOD_S + 24
"""The series begin in 1970, and end two hours after the status."""


def with_wal(schedule_format):
    files = {
        path: text.replace(f"format: {SCHEDULE_FORMAT}", f"format: {schedule_format}")
        for path, text in ONE.files.items()
    }
    archiver = read_archiver(f"cluster prod-1\nclock {NOW_S}\ngood {NOW_S}\ntimer active")
    return replace(ONE, files=files, archiver=archiver, upload=UPLOADED)


CASES = {
    "the manual's first schedule": (status_of(ONE, *OTHERS), "fresh", set()),
    "uploads without secrets": (status_of(replace(ONE, upload=UPLOADED), *OTHERS), "fresh", set()),
    "not restorable": (
        status_of(ONE, *OTHERS, backups=[backup(9, kube_system_uid="x"), backup()]),
        "fresh",
        {"NotRestorable"},
    ),
    "rebuild": (
        status_of(replace(ONE, upload=UPLOADED, secrets=LACKING), *OTHERS),
        "fresh",
        {"CannotRebuild", "NeedsAttention"},
    ),
    "verification": (
        status_of(replace(ONE, verification=VERIFIED.model_copy(update={"last": "failed x"})), *OTHERS),
        "fresh",
        {"VerifyFailed", "NeedsAttention"},
    ),
    "lagging pieces": (status_of(with_wal(SCHEDULE_FORMAT), *OTHERS), "fresh", {"UploadLags"}),
    "a schedule from before pieces": (status_of(with_wal(6), *OTHERS), "fresh", set()),
    "stale file": (status_of(ONE, *OTHERS), "stale", {"StatusStale"}),
    "unreadable file": (status_of(ONE, *OTHERS), "unreadable", {"StatusStale", "Unknown"}),
}


def series(status, file):
    for line in prometheus_metrics(status).splitlines():
        name, _, value = line.rpartition(" ")
        values = f"{value}+0x{STEPS - 24 if file == 'unreadable' else STEPS}"
        if "checked_timestamp" in name and file != "stale":
            values = values.replace(f"{value}+0", f"0+{PERIOD_S}")
        if not line.startswith("#"):
            yield {"series": name, "values": values}


@pytest.mark.parametrize(("status", "file", "firing"), CASES.values(), ids=CASES)
def test_exactly_these_alerts_fire(status, file, firing, tmp_path):
    expected = [{"labels": f'{{alertname="EtcdBackup{name}"}}', "value": 1} for name in firing]
    query = 'group by (alertname) (ALERTS{alertstate="firing"})'
    test = {
        "interval": f"{PERIOD_S}s",
        "input_series": list(series(status, file)),
        "promql_expr_test": [{"expr": query, "eval_time": f"{STEPS * PERIOD_S}s", "exp_samples": expected}],
    }
    run_promtool(test, f"{PERIOD_S}s", tmp_path)


@pytest.mark.parametrize(("days", "is_firing"), [(2, True), (30, True), (32, False)])
def test_vanished_cluster_is_reported_for_a_month(days, is_firing, tmp_path):
    checked = {"series": 'etcd_backup_checked_timestamp_seconds{cluster="gone"}', "values": "0 3600"}
    query = 'count(ALERTS{alertname="EtcdBackupStatusStale", alertstate="firing"})'
    expected = [{"labels": "{}", "value": 1}] if is_firing else []
    test = {
        "interval": "1h",
        "input_series": [checked],
        "promql_expr_test": [{"expr": query, "eval_time": f"{days}d", "exp_samples": expected}],
    }
    run_promtool(test, "1h", tmp_path)


def run_promtool(test, interval, directory):
    rules = [str(ROOT / "docs/monitoring/alerts.yml")]
    path = directory / "test.yml"
    path.write_text(yaml.safe_dump({"rule_files": rules, "evaluation_interval": interval, "tests": [test]}))
    subprocess.run([provide_promtool(), "test", "rules", path], check=True)
