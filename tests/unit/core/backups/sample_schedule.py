"""Sample states of a backup schedule."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from orchestrator.core.backups.schedule_status import (
    MasterSchedule,
    VerificationStatus,
)


def master_schedule(host: str = "master-1", **changes: Any) -> MasterSchedule:
    schedule = MasterSchedule(host, {"a": "b"}, active=True, now_s=100_000, good_s=96_400, size_bytes=5, took_s=2)
    schedule = replace(schedule, name="prod-1-x", last="good", last_s=96_400)
    return replace(schedule, **changes)


VERIFIED = VerificationStatus(good_at_s=92_800, age_s=7200, name="prod-1-w", revision=7, last="good", overdue=False)
