"""Options and arguments that several commands share.

Their callbacks reject invalid values before the command connects to any host.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import complete
from orchestrator.core.option_values import DEFAULT_INVENTORY, OVERRIDABLE
from orchestrator.core.text import parse_rate
from orchestrator.core.timeouts import parse_host_timeout
from orchestrator.errors import UsageError, suggest_external

FILE, NAME, LOCATION = "FILE", "NAME", "LOCATION"
"""Placeholders for values in the help."""
_REPLAY_OVERRIDES = ("unhashed", "sudo-log")


def _validate_overrides(names: list[str] | None) -> list[str] | None:
    """Reject a name that does not belong to an overridable check."""
    for name in names or ():
        if name not in OVERRIDABLE:
            raise typer.BadParameter(f"{name!r} is not a check that can be overridden; known: {', '.join(OVERRIDABLE)}")
    return names


def choice_validator(*names: str) -> Callable[[str], str]:
    """Return a callback that accepts only these values, or an empty string, which selects the default."""

    def check(word: str) -> str:
        if word and word not in names:
            raise typer.BadParameter(f"{word!r} is not one of {', '.join(names)}")
        return word

    return check


def _validate_replay_overrides(names: list[str] | None) -> list[str] | None:
    for name in names or ():
        choice_validator(*_REPLAY_OVERRIDES)(name)
    return names


def _parsed_by(parse: Callable[[str], object]) -> Callable[[str], str]:
    """Return a callback that refuses the values for which ``parse`` raises UsageError."""

    def check(text: str) -> str:
        try:
            parse(text)
        except UsageError as error:
            raise typer.BadParameter(error.message) from error
        return text

    return check


def optional_snapshot(option: str | None, argument: str | None) -> str | None:
    """Return the snapshot from `--snapshot` or the positional argument, or None if neither is given.

    Raises UsageError if the two differ.
    """
    if option and argument and option != argument:
        raise UsageError(f"two snapshots were given: {argument} and --snapshot {option}")
    return option or argument


def required_snapshot(command: str, option: str | None, argument: str | None) -> str:
    """Return the snapshot from `--snapshot` or the positional argument.

    Raises UsageError if both are missing, or if they differ.
    """
    if snapshot := optional_snapshot(option, argument):
        return snapshot
    raise UsageError("Missing option '--snapshot'.", suggest_external("orchestrator", command, "--help"))


Inventory = Annotated[
    Path,
    typer.Option(
        "-i",
        "--inventory",
        metavar=FILE,
        envvar=complete.INVENTORY_VARIABLE,
        show_envvar=False,
        show_default=False,
        default_factory=lambda: Path(DEFAULT_INVENTORY),
        description=f"File that lists the cluster's hosts, written by `init`; default: {DEFAULT_INVENTORY}.",
    ),
]
InventoryOverride = Annotated[
    Path | None, typer.Option("-i", "--inventory", metavar=FILE, description="Inventory to use instead of the plan's.")
]
OptionalInventory = Annotated[
    Path | None,
    typer.Option(
        "-i",
        "--inventory",
        metavar=FILE,
        envvar=complete.INVENTORY_VARIABLE,
        show_envvar=False,
        description="Inventory; needed to read a file or the WAL on a master.",
    ),
]
SnapshotFile = Annotated[
    str, typer.Argument(metavar=FILE, description="FILE, sftp://..., s3://... or, with -i, MASTER:PATH.")
]
SnapshotOption = Annotated[
    str | None,
    typer.Option(
        "--snapshot",
        metavar=LOCATION,
        description="etcd snapshot: FILE, HOST:PATH, an sftp:// or s3:// URL, DIR/ (its newest backup), "
        "or `latest` (the newest scheduled backup).",
    ),
]
SnapshotArgument = Annotated[str | None, typer.Argument(metavar=LOCATION, description="The same as --snapshot.")]
OptionalSnapshot = Annotated[
    str | None, typer.Option("--snapshot", metavar=LOCATION, description="Snapshot FILE, MASTER:PATH, DIR/ or latest.")
]
Identity = Annotated[
    Path | None,
    typer.Option("--identity", metavar=FILE, description="Private key (age or SSH) for an encrypted backup."),
]
EncryptTo = Annotated[
    list[str] | None, typer.Option(metavar="KEY", description="Encrypt for this public key (age or SSH).")
]
Strategy = Annotated[
    str,
    typer.Option(
        metavar=NAME,
        description="How to restore: `manual` runs etcdutl for you; `aided` uses Kublr's agent (the default on Kublr).",
        callback=choice_validator("aided", "manual"),
        autocompletion=complete.one_of("aided", "manual"),
    ),
]
Etcdutl = Annotated[
    Path | None,
    typer.Option(
        "--etcdutl", metavar=FILE, description="etcdutl binary to upload to the masters, for the manual strategy."
    ),
]
Override = Annotated[
    list[str] | None,
    typer.Option(
        "--override",
        metavar=NAME,
        description="Continue even if this preflight check fails. The error shows the check's name.",
        callback=_validate_overrides,
        autocompletion=complete.override_names,
    ),
]
Unhashed = Annotated[
    str,
    typer.Option(
        "--override",
        metavar="unhashed",
        description="Accept a backup without a sha256, such as a copied member/snap/db.",
        callback=choice_validator("unhashed"),
        autocompletion=complete.one_of("unhashed"),
    ),
]
SudoLog = Annotated[  # `run_command` reads it, as it does for every `--override`
    str,
    typer.Option(
        "--override",
        metavar="sudo-log",
        description="Read the masters' encryption keys even if sudo logs them.",
        callback=choice_validator("sudo-log"),
        autocompletion=complete.one_of("sudo-log"),
    ),
]
ReplayOverride = Annotated[
    list[str] | None,
    typer.Option(
        "--override",
        metavar=NAME,
        description="`sudo-log` reads encryption keys that sudo logs; `unhashed` accepts a base without a sha256.",
        callback=_validate_replay_overrides,
        autocompletion=complete.one_of(*_REPLAY_OVERRIDES),
    ),
]
EncryptionConfig = Annotated[
    str | None,
    typer.Option("--encryption-config", metavar="FILE", description="The API server's EncryptionConfiguration."),
]
HostTimeout = Annotated[
    str,
    typer.Option(
        metavar="PERIOD",
        callback=_parsed_by(parse_host_timeout),
        description="Timeout for queries to a host; default: 60s.",
    ),
]
SalvageFrom = Annotated[
    str | None,
    typer.Option("--from", metavar="HOST[:DIR]", description="Salvage only from this master, or from DIR on it."),
]
TakeOver = Annotated[
    str,
    typer.Option(
        metavar="RUN",
        description="Replace a run that cannot finish. `status` shows its id.",
        autocompletion=complete.run_ids,
    ),
]
Json = Annotated[bool, typer.Option("--json", description="Print JSON on standard output.")]
Verbose = Annotated[
    int,
    typer.Option(
        "-v",
        "--verbose",
        count=True,
        show_default=False,
        description="Show more detail, with the commands for each host; -vv adds the scripts.",
    ),
]
Steps = Annotated[bool, typer.Option("--steps", description="Show every step of the plan.")]
RequireHealthy = Annotated[
    bool, typer.Option("--require-healthy", description="Fail the check unless the cluster is healthy.")
]
Protect = Annotated[
    bool,
    typer.Option(
        "--protect/--no-protect",
        show_default=False,
        description="With --no-protect, Jobs and CronJobs may repeat their work, and a database whose primary is "
        "unknown is not fenced.",
    ),
]
RequireApplications = Annotated[
    bool, typer.Option("--require-healthy", description="Exit with 20 if the workloads are not ready afterwards.")
]
Quiet = Annotated[bool, typer.Option("-q", "--quiet", description="Hide progress.")]
Diff = Annotated[
    bool, typer.Option("--diff", description="List every object that will be deleted, reverted or recreated.")
]
Confirm = Annotated[
    str | None,
    typer.Option(
        "--confirm",
        metavar="CLUSTER",
        description="Skip the prompt by giving the cluster's name.",
        autocompletion=complete.cluster_name,
    ),
]
DryRun = Annotated[bool, typer.Option("-n", "--dry-run", description="Show the plan and exit.")]
Run = Annotated[
    str | None,
    typer.Argument(
        description="Run id; default: the run that has locked the masters.", autocompletion=complete.run_ids
    ),
]
LimitRate = Annotated[
    str,
    typer.Option(
        "--limit-rate",
        metavar="RATE",
        description="Limit the upload rate, in bytes per second: 800K, 2.5M or 1G.",
        callback=_parsed_by(parse_rate),
    ),
]
VolumesDone = Annotated[
    bool,
    typer.Option(
        "--volumes-done",
        description="Confirm that the data on the PVs is restored; skips the pause that the inventory sets for that.",
    ),
]
Late = Annotated[
    list[str] | None,
    typer.Option(
        "--late",
        metavar="HOST",
        description="Skip this master for now; a later `resume` restores it.",
        autocompletion=complete.master_names,
    ),
]
Without = Annotated[
    list[str] | None,
    typer.Option(
        "--without",
        metavar="HOST",
        description="Exclude a permanently lost master or worker.",
        autocompletion=complete.master_names,
    ),
]
Gone = Annotated[
    list[str] | None,
    typer.Option(
        "--gone",
        metavar="MEMBER",
        description="Exclude a lost etcd member that is not in the inventory, by name or peer URL.",
    ),
]
Destroyed = Annotated[
    list[str] | None,
    typer.Option(
        "--destroyed",
        metavar="HOST",
        description="Confirm, without a prompt, that this excluded master will never boot from its old disk.",
        autocompletion=complete.master_names,
    ),
]


At = Annotated[
    str,
    typer.Option(
        "--at",
        metavar="POINT",
        description="Replay etcd's WAL (its log of writes) up to a revision, a time, `end`, "
        "or just before an object's deletion (before:KIND/NAME).",
        autocompletion=complete.one_of("end", "before:namespace/"),
    ),
]
Wal = Annotated[
    list[str] | None,
    typer.Option(
        "--wal", metavar=LOCATION, description="Read the WAL only from this directory or store, not from the masters."
    ),
]


Etcd = Annotated[
    Path | None,
    typer.Option(
        "--etcd", metavar=FILE, description="etcd binary for a WAL replay; default: from PATH, or a master's."
    ),
]
