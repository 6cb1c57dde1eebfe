"""A plugin for `make integration`: start the slow files first, and print how long the slowest files took.

One worker runs a whole file, so a slow file that starts late keeps the run going while the other workers are idle.
"""

from collections import Counter
from pathlib import Path

import pytest

FOLDER = Path(__file__).parent
SLOW_FILES = [
    "templates/test_scheduled_upload.py",
    "ssh/test_secrets.py",
    "templates/test_scheduled_wal.py",
    "ssh/test_remote.py",
    "templates/test_scheduled_secrets.py",
    "cli/test_objects.py",
    "templates/test_scheduled_pieces.py",
    "templates/test_api.py",
    "templates/test_separate_wal.py",
    "cli/test_shell_usage.py",
    "templates/test_restarted_pods.py",
    "core/test_runbook.py",
    "ssh/test_backup_locations.py",
    "ssh/test_snapshot_forms.py",
    "templates/test_leases.py",
    "ssh/test_login.py",
    "cli/test_exit.py",
    "cli/test_histories.py",
    "cli/test_rehearse.py",
    "cli/test_replay.py",
    "ssh/test_host_rehearsal.py",
    "templates/test_host_queries.py",
    "etcd/test_replay.py",
    "templates/test_fetch.py",
    "templates/test_rejoin.py",
]
"""The slowest comes first. Add a file if the summary keeps showing it as not listed."""
SHOWN_FILES = 15


def pytest_configure(config):
    config.option.loadscopereorder = False  # xdist would start with the files that have the most tests
    for name in SLOW_FILES:
        if not (FOLDER / name).exists():
            raise pytest.UsageError(f"{__file__} lists {name}, which does not exist")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    ranks = {FOLDER / name: rank for rank, name in enumerate(SLOW_FILES)}
    items.sort(key=lambda item: ranks.get(item.path, len(ranks)))


def pytest_terminal_summary(terminalreporter):
    durations_s = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                durations_s[report.fspath.removeprefix("tests/integration/")] += report.duration
    terminalreporter.section("slowest files")
    for name, duration_s in durations_s.most_common(SHOWN_FILES):
        note = "" if name in SLOW_FILES else "  (not listed in slow_first.py)"
        terminalreporter.line(f"{duration_s:4.0f}s {name}{note}")
