"""The alert rules and the dashboard in docs/monitoring use only metrics and labels that the program exports."""

import json
import re
from typing import Any

import pytest
import yaml

from orchestrator.core.report.backups.copy_status import CopyStatus
from orchestrator.core.report.backups.monitoring import copy_metrics, prometheus_metrics
from tests.unit.core.backups.sample_schedule import UPLOADED, VERIFIED, master_schedule, status_of
from tools.docs.markdown import ROOT, read

ALERTS: list[dict[str, Any]] = [
    rule for group in yaml.safe_load(read(ROOT / "docs/monitoring/alerts.yml"))["groups"] for rule in group["rules"]
]
DASHBOARD: dict[str, Any] = json.loads(read(ROOT / "docs/monitoring/dashboard.json"))
QUERIES = [rule["expr"] for rule in ALERTS] + [
    target["expr"] for panel in DASHBOARD["panels"] for target in panel["targets"]
]
QUERIES += [variable["query"] for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"]
METRICS = prometheus_metrics(status_of(master_schedule(verification=VERIFIED, upload=UPLOADED)))
METRICS += copy_metrics(CopyStatus("copy", 0, None, ()))


def test_queries_use_exactly_the_exported_metrics() -> None:
    used = {name for query in QUERIES for name in re.findall(r"\betcd_\w+", query)}
    assert used == set(re.findall(r"^# TYPE (etcd_\w+)", METRICS, re.MULTILINE))


@pytest.mark.parametrize("query", QUERIES)
def test_queries_use_only_exported_labels(query: str) -> None:
    label_lists = re.findall(r"(?:by|on) \(([^)]*)\)", query) + re.findall(r"\{(\w+)=", query)
    labels = {label for names in label_lists for label in names.split(", ")}
    assert {label.removeprefix("exported_") for label in labels} <= set(re.findall(r"(\w+)=\"", METRICS))


def test_labels_of_the_scrape_target_do_not_merge_clusters_or_hosts() -> None:
    for names in re.findall(r"(?:by|on) \(([^)]*)\)", " ".join(QUERIES)):
        labels = set(names.split(", "))
        assert {f"exported_{label}" for label in labels & {"cluster", "host"}} <= labels


@pytest.mark.parametrize("rule", ALERTS, ids=lambda rule: str(rule["alert"]))
def test_every_alert_has_severity_and_valid_annotations(rule: dict[str, Any]) -> None:
    assert rule["labels"]["severity"] in ("warning", "critical")
    assert rule["annotations"].keys() == {"summary", "description"}
    labels = re.findall(r"\$labels\.(\w+)", " ".join(rule["annotations"].values()))
    assert not labels or "absent" not in rule["expr"]
    assert "host" not in labels or "by (cluster" not in rule["expr"]


def test_documented_dask_commands_keep_the_dashboard_on_loopback() -> None:
    commands = re.findall(r"^dask (?:scheduler|worker) .*", read(ROOT / "docs/fleet.md"), re.MULTILINE)
    assert ["--dashboard-address 127.0.0.1:" in command for command in commands] == [True, True]
