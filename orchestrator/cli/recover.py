"""The command `recover`."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.confirm import confirm_name, refuse_other_name
from orchestrator.cli.exit import fail, print_json, run_alone, run_command, warn
from orchestrator.cli.session import opened, read_alone
from orchestrator.errors import NextStep, UsageError, suggest_external

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from orchestrator.app.objects.recover import RecoverySession
    from orchestrator.app.objects.recovery_source import Wanted
    from orchestrator.core.objects.recovery import Recovery

commands = typer.Typer()
_OVERRIDES = ("being-deleted", "other-cluster", "unhashed")


def _known_overrides(names: list[str] | None) -> list[str] | None:
    """Accept the checks of `restore`, too: a script may pass one list to both commands."""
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
        help="Override this check: proceed although it blocks.",
        callback=_known_overrides,
        autocompletion=one_of(*_OVERRIDES),
    ),
]
Output = Annotated[
    str,
    typer.Option(
        "-o", "--output", metavar="yaml", help="Only print what it would create.", autocompletion=one_of("yaml")
    ),
]


@commands.command()
def recover(
    inventory: options.Inventory,
    snapshot: options.Snapshot,
    what: Annotated[
        list[str] | None, typer.Argument(metavar="WHAT", help="KIND, or each KIND/NAME; default: all of -n.")
    ] = None,
    namespace: Annotated[
        list[str] | None,
        typer.Option("-n", "--namespace", metavar="NAME", help="Only objects of this namespace; repeatable."),
    ] = None,
    labels: Annotated[
        str,
        typer.Option("-l", "--selector", metavar="LABELS", help="Only objects with these labels: app=web,tier!=db."),
    ] = "",
    replaces: Annotated[bool, typer.Option("--replace", help="Replace objects that differ, also newer ones.")] = False,
    empty_volumes: Annotated[
        bool, typer.Option("--empty-volumes", help="Give claims an empty volume if theirs is gone.")
    ] = False,
    kubeconfig: Annotated[
        Path | None,
        typer.Option("--kubeconfig", metavar="FILE", help="Ask this cluster with kubectl; no host is asked."),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the plan and exit.")] = False,
    out: Output = "",
    show_secrets: Annotated[bool, typer.Option("--show-secrets", help="With -o: print Secrets, too.")] = False,
    encryption_config: options.EncryptionConfig = None,
    override: Override = None,
    confirm: options.Confirm = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Bring deleted objects back from a snapshot. The cluster keeps running: its API server creates them again. The
    command shows first what it would create, and leaves alone what exists.

    Example: orchestrator recover -i cluster.yml --snapshot backup.db -n shop
    """
    from orchestrator.app.objects.recover import RecoverySession, session_on_master
    from orchestrator.app.objects.recovery_source import Wanted

    namespaces = tuple(dict.fromkeys(name for names in namespace or () for name in names.split(",") if name))
    words = _with_kinds([word for word in what or () if word])
    if not (words or namespaces or labels):
        fail(UsageError("name an object, a kind, a namespace with -n, or labels with -l"), None)
    if out not in ("", "yaml") or (out and (as_json or replaces)):
        fail(UsageError("-o takes yaml, and goes with neither --json nor --replace"), None)
    wanted = Wanted(words, namespaces, labels, replaces, empty_volumes, tuple(override or ()))
    same = ["--kubeconfig", str(kubeconfig)] if kubeconfig else []
    same += ["-i", str(inventory)] if inventory.exists() else []
    same += ["--snapshot", snapshot, *(word for name in wanted.overrides for word in ("--override", name))]
    same += ["--identity", str(identity)] if identity else []
    same += ["--encryption-config", encryption_config] if encryption_config else []
    asked = _Asked(wanted, tuple(same), confirm, dry_run, as_json, bool(out), show_secrets)

    async def through_master() -> None:
        opening = opened(inventory, quiet=quiet, confirm=confirm)
        with _continues_alone():
            async with session_on_master(snapshot, opening, encryption_config) as session:
                await _recover(session, asked)

    def through_kubectl(file: Path) -> None:
        import asyncio

        from orchestrator.adapters.objects.kubectl import Kubectl
        from orchestrator.app.objects.encryption_keys import read_keys

        keys = read_keys(encryption_config, opened(inventory, quiet=True))
        with read_alone(snapshot, inventory, quiet=quiet) as (source, reporter), Kubectl(file) as api:
            refuse_other_name(api.cluster, confirm)
            asyncio.run(_recover(RecoverySession(api, api.cluster, source, keys, reporter), asked))

    if kubeconfig:
        run_alone(lambda: through_kubectl(kubeconfig))
    else:
        run_command(through_master, inventory)


@dataclass(frozen=True, slots=True)
class _Asked:
    """What was typed."""

    wanted: Wanted
    same_options: tuple[str, ...]  # for another `recover` from this snapshot into this cluster
    confirm: str | None
    dry_run: bool
    as_json: bool
    as_yaml: bool
    show_secrets: bool


@contextmanager
def _continues_alone() -> Iterator[None]:
    """Say how an interrupted recovery continues: no run is open on any host."""
    from asyncio import CancelledError

    from orchestrator.engine.stop import interruption

    try:
        yield
    except CancelledError as error:
        what = "interrupted; what is created stays, and the same command continues"
        raise interruption(what) from error


def _with_kinds(words: Sequence[str]) -> tuple[str, ...]:
    """Turn kubectl's `KIND NAME...` into `KIND/NAME...`."""
    if len(words) > 1 and not any("/" in word for word in words):
        return tuple(f"{words[0]}/{name}" for name in words[1:])
    return tuple(words)


async def _recover(session: RecoverySession, asked: _Asked) -> None:
    """Run the recovery with a prompt for the cluster's name, and print the plan or the result."""
    from orchestrator.adapters.screen.pieces import print_pairs
    from orchestrator.adapters.screen.reporters import stderr, stdout
    from orchestrator.app.objects.recover import export_error
    from orchestrator.app.objects.recovery_apply import recovery_error
    from orchestrator.core.objects.recovery import Outcome
    from orchestrator.core.report.recovery import recovery_json, recovery_lines, result_lines

    address, name = session.snapshot.address, session.cluster_name

    def plan_lines(recovery: Recovery) -> tuple[tuple[str, str], ...]:
        return (*recovery_lines(address, name, recovery), *_hint_lines(recovery, asked))

    async def confirm(recovery: Recovery) -> None:
        with session.reporter.suspended():
            print_pairs(stderr(), plan_lines(recovery))
            await confirm_name(name, asked.confirm)

    recovery, outcome = await session.recover(asked.wanted, None if asked.dry_run or asked.as_yaml else confirm)
    if asked.as_yaml:
        with session.reporter.suspended():
            print_pairs(stderr(), plan_lines(recovery))
            _print_manifests(recovery, secrets=asked.show_secrets)
        if error := export_error(recovery):
            raise error
        return
    if asked.as_json:
        print_json(recovery_json(address, name, recovery, outcome))
    elif outcome is None:
        print_pairs(stdout(), plan_lines(recovery))
    else:
        hints = () if recovery.missing else _hint_lines(recovery, asked)
        print_pairs(stdout(), (*result_lines(recovery, outcome), *hints))
    for_missing = next(iter(_follow_ups(recovery, asked).values())) if recovery.missing else None
    if not asked.dry_run and (error := recovery_error(recovery, outcome or Outcome({}), for_missing)):
        raise error


def _follow_ups(recovery: Recovery, asked: _Asked) -> dict[str, NextStep]:
    """Return the commands that recover related objects, by a description of those objects."""
    from orchestrator.core.report.recovery import following_words

    return {
        subject: suggest_external("orchestrator", "recover", *what, *asked.same_options)
        for subject, what in following_words(recovery)
    }


def _hint_lines(recovery: Recovery, asked: _Asked) -> list[tuple[str, str]]:
    commands_by_subject = _follow_ups(recovery, asked).items()
    return [
        row for subject, step in commands_by_subject for row in (("then", f"recover {subject}:"), ("", step.line("")))
    ]


def _print_manifests(made: Recovery, *, secrets: bool) -> None:
    """Print the objects that are missing in the cluster, for `kubectl apply` or Git."""
    from orchestrator.adapters.config.yaml import write_yaml
    from orchestrator.core.objects.recovery import VOLUMES, RecoveryAction

    values = []
    for it in made.written:
        if it.fate is RecoveryAction.RECONNECT and it.key.resource == VOLUMES:
            warn(f"volume {it.key.name} is Released: delete `uid` in its `claimRef`, or run this without -o")
        elif it.key.resource == "secrets" and it.fate is RecoveryAction.CREATE and not secrets:
            warn(f"Secret {it.key.full_name} left out: add --show-secrets")
        elif it.fate is RecoveryAction.CREATE:
            values.append(dict(it.value))
        if it.later_owners or (it.fate is RecoveryAction.RECONNECT and it.key.resource != VOLUMES):
            warn(f"{it.key.resource} {it.key.full_name} gets its owner reference only without -o")
    print("---\n".join(map(write_yaml, values)), end="", flush=True)
