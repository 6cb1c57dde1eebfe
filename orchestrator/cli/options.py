"""The options that several commands share."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import complete
from orchestrator.errors import UsageError, suggest_external

FILE, NAME, PLACE = "FILE", "NAME", "PLACE"


def _known_checks(names: list[str] | None) -> list[str] | None:
    """Refuse a name that no check has, before anything logs in."""
    from orchestrator.core.model.finding import OVERRIDABLE

    for name in names or ():
        if name not in OVERRIDABLE:
            raise typer.BadParameter(f"no check {name!r} can be overridden; known: {', '.join(OVERRIDABLE)}")
    return names


def only(*names: str) -> Callable[[str], str]:
    """Refuse any other word, before anything logs in; empty is the default."""

    def check(word: str) -> str:
        if word and word not in names:
            raise typer.BadParameter(f"{word!r} is not one of {', '.join(names)}")
        return word

    return check


def _known_rate(text: str) -> str:
    """Refuse what is not a rate, before anything logs in."""
    from orchestrator.core.text import parse_rate

    try:
        parse_rate(text)
    except UsageError as error:
        raise typer.BadParameter(error.message) from error
    return text


def _use_identity(path: Path | None) -> Path | None:
    """Set the variable that names this file. Whatever reads a snapshot looks there: a resumed run may, too."""
    if path:
        from orchestrator.core.backups.locations import IDENTITY

        os.environ[IDENTITY] = str(path.expanduser().absolute())
    return path


def _use_host_timeout(text: str) -> str:
    """Set the variable that every connection reads, also those of a fleet's processes."""
    from orchestrator.core.timeouts import HOST_TIMEOUT, parse_host_timeout

    if text:
        try:
            parse_host_timeout(text)
        except UsageError as error:
            raise typer.BadParameter(error.message) from error
        os.environ[HOST_TIMEOUT] = text
    return text


def one_snapshot(option: str | None, argument: str | None) -> str | None:
    """Return the snapshot that is named as an option or as an argument. Raises UsageError if there are two."""
    if option and argument and option != argument:
        raise UsageError(f"two snapshots are named: {argument} and --snapshot {option}")
    return option or argument


def required_snapshot(command: str, option: str | None, argument: str | None) -> str:
    """Return the same for a command that needs a snapshot. Raises UsageError without one."""
    if snapshot := one_snapshot(option, argument):
        return snapshot
    raise UsageError("Missing option '--snapshot'.", suggest_external("orchestrator", command, "--help"))


Inventory = Annotated[
    Path,
    typer.Option(
        "-i",
        "--inventory",
        metavar=FILE,
        envvar=complete.VARIABLE,
        show_envvar=False,
        show_default=False,
        default_factory=lambda: Path(complete.HERE),
        help=f"Inventory of the cluster; default: {complete.HERE}.",
    ),
]
MaybeInventory = Annotated[
    Path | None, typer.Option("-i", "--inventory", metavar=FILE, help="Inventory to use instead of the plan's.")
]
FileInventory = Annotated[
    Path | None,
    typer.Option(
        "-i",
        "--inventory",
        metavar=FILE,
        envvar=complete.VARIABLE,
        show_envvar=False,
        help="Inventory, for a file on a master.",
    ),
]
SnapshotFile = Annotated[str, typer.Argument(metavar=FILE, help="FILE, sftp://..., s3://... or, with -i, MASTER:PATH.")]
Snapshot = Annotated[str, typer.Option("--snapshot", metavar=PLACE, help="FILE, DIR/, HOST:PATH, URL or latest.")]
SnapshotOption = Annotated[
    str | None, typer.Option("--snapshot", metavar=PLACE, help="FILE, DIR/, HOST:PATH, URL or latest.")
]
SnapshotArgument = Annotated[str | None, typer.Argument(metavar="[PLACE]", help="The same as --snapshot.")]
MaybeSnapshot = Annotated[
    str | None, typer.Option("--snapshot", metavar=PLACE, help="Snapshot FILE, MASTER:PATH, FOLDER/ or latest.")
]
Identity = Annotated[
    Path | None,
    typer.Option("--identity", metavar=FILE, callback=_use_identity, help="Secret key that decrypts the file."),
]
EncryptTo = Annotated[list[str] | None, typer.Option(metavar="KEY", help="Encrypt for this public key (age or SSH).")]
Strategy = Annotated[
    str,
    typer.Option(
        metavar=NAME,
        help="Strategy: aided (default for kublr) or manual.",
        callback=only("aided", "manual"),
        autocompletion=complete.one_of("aided", "manual"),
    ),
]
Tool = Annotated[
    Path | None, typer.Option("--etcdutl", metavar=FILE, help="etcdutl program to send to the masters (manual).")
]
Override = Annotated[
    list[str] | None,
    typer.Option(
        "--override",
        metavar=NAME,
        help="Override this check: proceed although it blocks.",
        callback=_known_checks,
        autocompletion=complete.overrides,
    ),
]
EncryptionConfig = Annotated[
    str | None,
    typer.Option("--encryption-config", metavar="FILE", help="The masters' encryption configuration."),
]
HostTimeout = Annotated[
    str,
    typer.Option(metavar="SECONDS", callback=_use_host_timeout, help="Wait this long for a slow host; default: 60."),
]
TakeOver = Annotated[
    str,
    typer.Option(metavar="RUN", help="Replace this open run, which cannot finish.", autocompletion=complete.runs),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON on standard output.")]
Verbose = Annotated[
    int,
    typer.Option("-v", "--verbose", count=True, show_default=False, help="Show the commands; -vv also the scripts."),
]
Quiet = Annotated[bool, typer.Option("-q", "--quiet", help="Hide progress.")]
Diff = Annotated[bool, typer.Option("--diff", help="List every object to be deleted, reverted, recreated.")]
Confirm = Annotated[
    str | None,
    typer.Option(
        "--confirm",
        metavar="CLUSTER",
        help="Confirm with the cluster's name, without a prompt.",
        autocompletion=complete.cluster,
    ),
]
DryRun = Annotated[bool, typer.Option("-n", "--dry-run", help="Show the plan and exit.")]
Run = Annotated[
    str | None,
    typer.Argument(help="Run id; default: the run that holds the masters.", autocompletion=complete.runs),
]
LimitRate = Annotated[
    str,
    typer.Option(
        "--limit-rate",
        metavar="RATE",
        help="Maximum send rate: 800K, 2.5M or 1G bytes a second.",
        callback=_known_rate,
    ),
]
VolumesDone = Annotated[
    bool,
    typer.Option("--volumes-done", help="Confirm that the persistent volumes are in place."),
]
Late = Annotated[
    list[str] | None,
    typer.Option(
        "--late",
        metavar="HOST",
        help="Go on without this master for now.",
        autocompletion=complete.masters,
    ),
]
Without = Annotated[
    list[str] | None,
    typer.Option(
        "--without",
        metavar="HOST",
        help="Leave out this host: it is lost for good.",
        autocompletion=complete.masters,
    ),
]
Gone = Annotated[
    list[str] | None,
    typer.Option("--gone", metavar="MEMBER", help="Leave out this lost member, which has no host here."),
]
Destroyed = Annotated[
    list[str] | None,
    typer.Option(
        "--destroyed",
        metavar="HOST",
        help="Confirm that the old disk of --without HOST is gone.",
        autocompletion=complete.masters,
    ),
]


def answers(volumes_done: bool) -> frozenset[str]:
    """The flags with which the operator has already answered what a run may ask."""
    return frozenset(("--volumes-done",)) if volumes_done else frozenset()


Etcd = Annotated[
    Path | None,
    typer.Option("--etcd", metavar="FILE", help="etcd binary to send, if its image gives none."),
]
