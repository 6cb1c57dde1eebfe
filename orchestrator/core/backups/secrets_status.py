"""The status of the scheduled job that saves a host's certificates and keys."""

import re
from collections.abc import Mapping

from orchestrator.core.model.frozen_text import NEW_MOUNT
from orchestrator.core.text import format_duration, printable, to_int
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.core.times import HOUR_S
from orchestrator.frozen import Frozen

_MAX_LACKS = 20
_OVERDUE_S = HOUR_S
"""Long enough for a restore or a reboot, during which the job does not run."""


class SecretsStatus(Frozen):
    """The status of the job that saves one host's certificates and keys.

    Attributes:
        archive: The name of its newest archive, or an empty string if there is none.
        is_uploaded: Whether the upload command has succeeded for that archive.
        failure: Why changes are not being saved, or an empty string if the job works.
        lacks: The files that a rebuild would need and that archive lacks, each with the reason. It is None if the job
            does not look for them, because an older release installed it.
    """

    archive: str
    is_uploaded: bool
    failure: str
    lacks: tuple[str, ...] | None = None

    @property
    def new_mounts(self) -> list[str]:
        """The entries of ``lacks`` that a renewed schedule would save. The host records a reason only in words."""
        return [lack for lack in self.lacks or () if _is_new_mount(lack)]


def _is_new_mount(lack: str) -> bool:
    return any(wording in lack for wording in NEW_MOUNT)


def read_secrets_status(facts: Mapping[str, str]) -> SecretsStatus | None:
    """Read the facts of ``templates/host/observe/timer.sh``. Return None if the host does not save its files."""
    if "saver" not in facts:
        return None
    values = dict(line.partition(" ")[::2] for line in facts["saver"].splitlines())
    unit = printable(values.get("unit", ""))
    last = printable(values.get("last", "").partition(" ")[2][:300])
    idle_s = to_int(facts.get("clock", "")) - max(to_int(values.get("good", "")), to_int(values.get("installed", "")))
    failure = ""
    if last.startswith("failed"):
        failure = f"saving the files {last}"
    elif f"{unit}.service" in facts.get("failed", "").split():  # a killed run cannot record its own failure
        failure = f"saving the files failed (see journalctl -u {unit}.service)"
    elif f"{unit}.timer" not in facts.get("active", "").split():
        failure = f"{unit}.timer is not running"
    elif idle_s > _OVERDUE_S:
        failure = f"the files were not checked for {format_duration(idle_s)}"
    elif idle_s < -MAX_CLOCK_AHEAD_S:
        failure = "the last check of the files is dated in the future"
    archive = printable(values.get("archive", ""))
    is_uploaded = archive in facts.get("uploaded", "").split()
    lacks = None
    if "examined" in values:
        lacks = tuple(printable(text[:300]) for text in re.findall(r"(?m)^lacks (.+)", facts["saver"])[:_MAX_LACKS])
    return SecretsStatus(archive=archive, is_uploaded=is_uploaded, failure=failure, lacks=lacks)
