"""The `recover` command, which recreates deleted objects in a running cluster."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.confirm import confirm_name, refuse_wrong_name
from orchestrator.cli.exit import fail, print_json, run_command, run_sync_command, warn
from orchestrator.cli.replay import connect_with_snapshot_at, open_snapshot_at, parse_at, print_replay, replay_request
from orchestrator.cli.session import connect
from orchestrator.errors import NextStep, UsageError, suggest_external

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from contextlib import AbstractContextManager

    from orchestrator.adapters.stores.spool import Spool
    from orchestrator.app.objects.recover import RecoverySession
    from orchestrator.app.objects.recovery_source import RecoveryRequest
    from orchestrator.app.session.local_snapshot import ReadableSnapshot
    from orchestrator.core.objects.recovery import RecoveryPlan
    from orchestrator.core.replay.point import Point
    from orchestrator.ports import Reporter

commands = typer.Typer()
_OVERRIDES = ("being-deleted", "other-cluster", "unhashed")


def _validate_overrides(names: list[str] | None) -> list[str] | None:
    """Reject unknown check names. The checks of `restore` are accepted too, so one list can serve both commands."""
    from orchestrator.core.model.finding import OVERRIDABLE

    for name in names or ():
        if name not in (*_OVERRIDES, *OVERRIDABLE):
            raise typer.BadParameter(f"no check {name!r} can be overridden; known: {', '.join(_OVERRIDES)}")
    return names


Override = Annotated[
    list[str] | None,
    typer.Option(
        "--override",
        metavar="NAME",
        help="Proceed although the named check fails.",
        callback=_validate_overrides,
        autocompletion=one_of(*_OVERRIDES),
    ),
]
ExportFormat = Annotated[
    str,
    typer.Option(
        "-o",
        "--output",
        metavar="yaml",
        help="Only print the objects that would be created.",
        autocompletion=one_of("yaml"),
    ),
]


@commands.command()
def recover(
    inventory: options.Inventory,
    what: Annotated[
        list[str] | None, typer.Argument(metavar="WHAT", help="KIND or KIND/NAME...; default: the whole namespace.")
    ] = None,
    snapshot: options.SnapshotOption = None,
    at: options.At = "",
    wal: options.Wal = None,
    namespace: Annotated[
        list[str] | None,
        typer.Option("-n", "--namespace", metavar="NAME", help="Only objects of this namespace; repeatable."),
    ] = None,
    labels: Annotated[
        str,
        typer.Option("-l", "--selector", metavar="LABELS", help="Only objects with these labels: app=web,tier!=db."),
    ] = "",
    replaces: Annotated[bool, typer.Option("--replace", help="Replace objects that differ, even newer ones.")] = False,
    empty_volumes: Annotated[
        bool, typer.Option("--empty-volumes", help="Give a PVC an empty volume if its PV is gone.")
    ] = False,
    kubeconfig: Annotated[
        Path | None,
        typer.Option("--kubeconfig", metavar="FILE", help="Reach the cluster with kubectl instead of SSH."),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the plan and exit.")] = False,
    out: ExportFormat = "",
    show_secrets: Annotated[bool, typer.Option("--show-secrets", help="With -o: print Secrets, too.")] = False,
    encryption_config: options.EncryptionConfig = None,
    override: Override = None,
    confirm: options.Confirm = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Recover deleted objects, from a snapshot or from etcd's history.

    The cluster keeps running, and its API server recreates the objects. The command first shows what it would create,
    and overwrites existing objects only with --replace. Without --snapshot, it looks for the deleted values in the
    members' history and WAL.

    Example: orchestrator recover -i cluster.yml --snapshot backup.db -n shop
    """
    from orchestrator.app.objects.recover import RecoverySession, session_on_master
    from orchestrator.app.objects.recovery_source import RecoveryRequest

    namespaces = tuple(dict.fromkeys(name for names in namespace or () for name in names.split(",") if name))
    targets = _join_kind_and_names([word for word in what or () if word])
    if not (targets or namespaces or labels):
        fail(UsageError("name an object, a kind, a namespace with -n, or labels with -l"), None)
    if out not in ("", "yaml") or (out and (as_json or replaces)):
        fail(UsageError("-o accepts only yaml, and cannot be combined with --json or --replace"), None)
    selection = RecoveryRequest(targets, namespaces, labels, replaces, empty_volumes, tuple(override or ()))
    common_options = ["--kubeconfig", str(kubeconfig)] if kubeconfig else []
    common_options += ["-i", str(inventory)] if inventory.exists() else []
    common_options += ["--snapshot", snapshot] if snapshot and not at else []
    common_options += [word for name in selection.overrides for word in ("--override", name)]
    common_options += ["--identity", str(identity)] if identity else []
    common_options += ["--encryption-config", encryption_config] if encryption_config else []
    arguments = _Arguments(selection, tuple(common_options), confirm, dry_run, as_json, bool(out), show_secrets)

    async def through_master() -> None:
        connection = connect(inventory, quiet=quiet, confirm=confirm)
        if snapshot:
            source_context = connect_with_snapshot_at(
                snapshot, replay_request(at, wal, namespaces, override), connection
            )
        else:
            from orchestrator.app.replay.without_backup import connect_without_backup

            source_context = connect_without_backup(_points(at, selection), wal or (), connection)
        with _explain_interruption():
            async with session_on_master(source_context, encryption_config) as session:
                await _recover(session, arguments)

    def through_kubectl(file: Path) -> None:
        import asyncio

        from orchestrator.adapters.objects.kubectl import Kubectl
        from orchestrator.app.objects.encryption_keys import load_configured_keys

        keys = load_configured_keys(encryption_config, connect(inventory, quiet=True))
        if snapshot:
            opened = open_snapshot_at(snapshot, replay_request(at, wal, namespaces, override), inventory, quiet=quiet)
        else:
            opened = _open_without_backup(_points(at, selection), wal or (), inventory, quiet=quiet)
        with opened as (source, reporter), Kubectl(file) as api:
            refuse_wrong_name(api.cluster, confirm)
            asyncio.run(_recover(RecoverySession(api, api.cluster, source, keys, reporter), arguments))

    if kubeconfig:
        run_sync_command(lambda: through_kubectl(kubeconfig))
    else:
        run_command(through_master, inventory)


@dataclass(frozen=True, slots=True)
class _Arguments:
    """The parsed arguments of `recover`."""

    selection: RecoveryRequest
    common_options: tuple[str, ...]  # options for a follow-up `recover` with the same snapshot and cluster
    confirm: str | None
    dry_run: bool
    as_json: bool
    as_yaml: bool
    show_secrets: bool


def _points(at: str, selection: RecoveryRequest) -> list[Point]:
    """Return the points in time to read objects from: `--at`, or else just before each named object's deletion."""
    from orchestrator.core.replay.point import deletion_points

    return [parse_at(at, selection.namespaces)] if at else deletion_points(selection.resources, selection.namespaces)


def _open_without_backup(
    points: Sequence[Point], wal: Sequence[Path], inventory: Path, *, quiet: bool
) -> AbstractContextManager[tuple[ReadableSnapshot, Reporter]]:
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.replay.access import temporary_snapshot
    from orchestrator.app.replay.without_backup import reconstruct_objects

    async def reconstruct(spool: Spool) -> ReadableSnapshot:
        async with connect(inventory, quiet=quiet, workers_later=True) as cluster:
            return await reconstruct_objects(cluster, points, wal, spool)

    return temporary_snapshot(reconstruct, lambda: make_reporter(quiet=quiet))


@contextmanager
def _explain_interruption() -> Iterator[None]:
    """Turn a cancellation into an error that tells the operator to repeat the command.

    The usual advice, `resume`, does not apply, because `recover` stores no progress on the hosts.
    """
    from asyncio import CancelledError

    from orchestrator.engine.stop import interruption_error

    try:
        yield
    except CancelledError as error:
        message = "interrupted; the objects created so far remain, and the same command continues the recovery"
        raise interruption_error(message) from error


def _join_kind_and_names(words: Sequence[str]) -> tuple[str, ...]:
    """Turn kubectl's `KIND NAME...` into `KIND/NAME...`."""
    if len(words) > 1 and not any("/" in word for word in words):
        return tuple(f"{words[0]}/{name}" for name in words[1:])
    return tuple(words)


async def _recover(session: RecoverySession, arguments: _Arguments) -> None:
    """Plan the recovery, ask for the cluster's name as confirmation, and write the objects.

    Print the result, or only the plan if nothing is written.
    """
    from orchestrator.adapters.screen.layout import print_pairs
    from orchestrator.adapters.screen.reporters import stderr_console, stdout_console
    from orchestrator.app.objects.recover import manifest_export_error
    from orchestrator.app.objects.recovery_apply import recovery_error
    from orchestrator.core.objects.recovery import RecoveryOutcome
    from orchestrator.core.report.recovery import recovery_json, recovery_lines, recovery_result_lines

    address, name = session.snapshot.address, session.cluster_name
    print_replay(session.snapshot, session.reporter)
    if session.snapshot.point_options:  # a follow-up command recovers from the same moment
        base = ("--snapshot", address) if session.snapshot.replay else ()  # by then, `latest` may be newer
        point = (*base, *session.snapshot.point_options)
        arguments = replace(arguments, common_options=(*arguments.common_options, *point))

    def plan_lines(recovery: RecoveryPlan) -> tuple[tuple[str, str], ...]:
        return (*recovery_lines(address, name, recovery), *_hint_lines(recovery, arguments))

    async def confirm(recovery: RecoveryPlan) -> None:
        with session.reporter.suspended():
            print_pairs(stderr_console(), plan_lines(recovery))
            await confirm_name(name, arguments.confirm)

    is_preview = arguments.dry_run or arguments.as_yaml
    recovery, outcome = await session.recover(arguments.selection, None if is_preview else confirm)
    if arguments.as_yaml:
        with session.reporter.suspended():
            print_pairs(stderr_console(), plan_lines(recovery))
            _print_manifests(recovery, secrets=arguments.show_secrets)
        if error := manifest_export_error(recovery):
            raise error
        return
    if arguments.as_json:
        print_json(
            recovery_json(address, name, recovery, outcome).model_copy(update={"replay": session.snapshot.replay})
        )
    elif outcome is None:
        print_pairs(stdout_console(), plan_lines(recovery))
    else:
        hints = () if recovery.missing_dependencies else _hint_lines(recovery, arguments)
        print_pairs(stdout_console(), (*recovery_result_lines(recovery, outcome), *hints))
    missing_objects_step = (
        next(iter(_follow_up_commands(recovery, arguments).values())) if recovery.missing_dependencies else None
    )
    if not arguments.dry_run and (
        error := recovery_error(recovery, outcome or RecoveryOutcome({}), missing_objects_step)
    ):
        raise error


def _follow_up_commands(recovery: RecoveryPlan, arguments: _Arguments) -> dict[str, NextStep]:
    """Return the commands that recover related objects, keyed by a description of those objects."""
    from orchestrator.core.report.recovery import further_recoveries

    return {
        subject: suggest_external("orchestrator", "recover", *what, *arguments.common_options)
        for subject, what in further_recoveries(recovery)
    }


def _hint_lines(recovery: RecoveryPlan, arguments: _Arguments) -> list[tuple[str, str]]:
    """Return the labelled output lines that suggest the follow-up commands."""
    commands_by_subject = _follow_up_commands(recovery, arguments).items()
    return [
        row
        for subject, step in commands_by_subject
        for row in (("then", f"recover {subject}:"), ("", step.to_shell("")))
    ]


def _print_manifests(recovery: RecoveryPlan, *, secrets: bool) -> None:
    """Print YAML manifests of the objects that the cluster lacks, for `kubectl apply` or Git.

    Warn about what a manifest cannot do, such as setting an owner reference or rebinding a released volume.
    """
    from orchestrator.adapters.config.yaml import write_yaml
    from orchestrator.core.objects.recovery import VOLUMES, RecoveryAction

    manifests = []
    for item in recovery.items_to_write:
        if item.action is RecoveryAction.RECONNECT and item.key.resource == VOLUMES:
            warn(f"volume {item.key.name} is Released: delete `uid` in its `claimRef`, or run this without -o")
        elif item.key.resource == "secrets" and item.action is RecoveryAction.CREATE and not secrets:
            warn(f"Secret {item.key.full_name} left out: add --show-secrets")
        elif item.action is RecoveryAction.CREATE:
            manifests.append(dict(item.value))
        if item.pending_owners or (item.action is RecoveryAction.RECONNECT and item.key.resource != VOLUMES):
            warn(f"{item.key.resource} {item.key.full_name} lacks its owner reference: run this without -o to set it")
    print("---\n".join(map(write_yaml, manifests)), end="", flush=True)
