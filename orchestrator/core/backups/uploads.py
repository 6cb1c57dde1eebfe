"""The operator's command for `backup schedule --upload`, and the state of the job that runs it on a master."""

import re
from collections.abc import Mapping

from orchestrator.core.backups.upload_command import find_hidden_failure, has_secret
from orchestrator.core.text import format_duration, format_utc, pluralize, printable, to_int
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.core.times import HOUR_S
from orchestrator.errors import UsageError
from orchestrator.frozen import Frozen

_OVERDUE_S = HOUR_S
"""The uploads are overdue if they have not caught up for this long. That is enough for 8 GB at 20 Mbit/s."""
_EXAMPLE = """in single quotes, as in --upload 'rclone copyto "$FILE" "store:etcd/$NAME"'"""


def validate_upload_command(text: str, *, with_wal: bool) -> str:
    """Return the command, or raise UsageError. No error quotes it, because it may contain a secret."""
    if not text.isprintable():
        raise UsageError("--upload: the command must be one line; put a longer one into a script on the masters")
    if has_secret(text):
        raise UsageError("--upload: plans and logs show the command, so keep its credentials in a file on the masters")
    if problem := find_hidden_failure(text):
        raise UsageError(f"--upload: {problem}")
    variables = command_variables(text)
    if not variables:
        raise UsageError(f"--upload: the command uses neither $FILE nor $NAME; write it {_EXAMPLE}")
    if with_wal and "NAME" not in variables:
        raise UsageError(f"--upload: the command needs $NAME to keep the WAL directories separate; write it {_EXAMPLE}")
    return text


def command_variables(command: str) -> set[str]:
    """Return which of `FILE` and `NAME` a command uses."""
    return set(re.findall(r"\$\{?(FILE|NAME)\b", command))


def has_dated_destination(command: str) -> bool:
    """Return whether a command formats the date, as in `s3://etcd/$(date +%F)/$NAME`. A replay reads one directory."""
    return bool(re.search(r"(\$\(|`) *(/\S*/)?date [^)`]*\+", command))


def upload_program(command: str) -> str:
    """Return the program that a command starts with, or an empty string if only a shell could tell."""
    match = re.match(r" *([\w/][\w/.+-]*) +[^ (]", command)
    return match[1] if match else ""


class UploadStatus(Frozen):
    """The status of the uploads from one master.

    Attributes:
        good_at_s: When the uploader last finished uploading all files, in seconds since 1970, or null if it never has.
        pending_files: How many files its newest run has not uploaded yet.
        older_files: How many files from before the command changed it could not upload. They are no failure, because
            a destination that allows only new files refuses those that it has.
        last: How its newest run ended: `good`, `failed REASON` or `skipped REASON`.
        failure: Why files are not being uploaded, or an empty string if the uploader works.
    """

    good_at_s: int | None
    pending_files: int
    older_files: int = 0
    last: str
    failure: str

    @property
    def summary(self) -> str:
        if self.pending_files:
            return f"{pluralize(self.pending_files, 'file')} waiting"
        if self.good_at_s is None:
            return "never completed" if self.last else "not run yet"
        if self.older_files:
            older = pluralize(self.older_files, "older file")
            return (
                f"new files copied as of {format_utc(self.good_at_s)}; {older} failed, and will be tried again: "
                "the destination may have them already"
            )
        return f"complete as of {format_utc(self.good_at_s)}; the copy itself is not read"


def read_upload_status(facts: Mapping[str, str]) -> UploadStatus | None:
    """Read the facts of ``templates/host/observe/timer.sh``. Return None if uploads are not configured."""
    if "uploader" not in facts:
        return None
    values = dict(line.partition(" ")[::2] for line in facts["uploader"].splitlines())
    unit = printable(values.get("unit", ""))
    last = printable(values.get("last", "").partition(" ")[2][:300])
    good_at_s = to_int(values.get("good", ""), None)
    idle_s = to_int(facts.get("clock", "")) - (good_at_s or to_int(values.get("installed", "")))
    hint = f"see journalctl -u {unit}.service"
    failure = ""
    if last.startswith("failed"):
        failure = f"the upload {last}; {hint}"
    elif f"{unit}.service" in facts.get("failed", "").split():  # a killed run cannot record its own failure
        failure = f"the upload failed; {hint}"
    elif f"{unit}.timer" not in facts.get("active", "").split():
        failure = "the uploader's timer is not running"
    elif idle_s > _OVERDUE_S:
        failure = f"the uploads have not caught up for {format_duration(idle_s)}; {hint}"
    elif idle_s < -MAX_CLOCK_AHEAD_S:
        failure = "the last upload is dated in the future"
    return UploadStatus(
        good_at_s=good_at_s,
        pending_files=to_int(values.get("pending", "")),
        older_files=to_int(values.get("older", "").partition(" ")[0]),
        last=last,
        failure=failure,
    )
