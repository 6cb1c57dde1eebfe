"""The number of SSH calls before a run starts. On a slow link, the operator waits for each call."""

import sys
from dataclasses import replace
from pathlib import Path

from harness.lab.lab import Lab
from harness.laptop import Laptop
from orchestrator.errors import NotConfirmedError
from tests.e2e.lab.truth import back_up

MASTERS = 3
WORKERS = 2
CHANGED = "/registry/configmaps/default/changed"


def test_plan_and_apply_gather_facts_once(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    fresh.put(CHANGED, "before the backup")
    # The shared backup predates the reset, which looks like a restore. For that, a plan would also read the WAL.
    backup = back_up(fresh, tmp_path / "backup.db")
    # Without a changed object, it would depend on the Nodes' heartbeats whether the plan reads any values.
    fresh.put(CHANGED, "after the backup")
    log, saved = tmp_path / "calls.jsonl", tmp_path / "restore.plan"
    traced = replace(
        laptop,
        program=(sys.executable, "-m", "tools.bench.traced", str(log)),
        variables={"PYTHONPATH": str(Path(__file__).parents[3])},
    )

    def calls(*words: str | Path, code: int = 0) -> int:
        ended = traced.run(*words, "-i", fresh.inventory)
        assert ended.code == code, ended
        return len(log.read_text().splitlines())

    planning = calls("plan", "--snapshot", backup.path, "--override", "quorum-healthy", "-o", saved)
    fact_calls = calls("apply", saved, code=NotConfirmedError.exit_code)
    # Each master's links and WALs, each host's pods, one page of live keys, and one of changed values.
    assert planning == fact_calls + MASTERS + (MASTERS + WORKERS) + 2
    # Each member's hash and API server. In a new cluster, also its earlier data, schedule and backups.
    assert calls("check") <= fact_calls + 5 * MASTERS
