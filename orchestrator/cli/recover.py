"""The command `recover`."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.confirm import confirm_name, refuse_other_name
from orchestrator.cli.exit import fail, print_json, run_alone, run_command, warn
from orchestrator.cli.session import opened, read_alone, with_snapshot
from orchestrator.errors import NextStep, UsageError, program

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator, Sequence

    from orchestrator.adapters.at_rest import Keys
    from orchestrator.app.located import Located
    from orchestrator.app.recovery.source import Wanted
    from orchestrator.core.objects.recovery import Recovery
    from orchestrator.ports import ApiServer, Reporter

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
    from orchestrator.app.recovery.source import Wanted
    from orchestrator.cli.keys import keys_through, read_keys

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
        from orchestrator.app.recovery.api_servers import find_api

        with _continues_alone():
            async with with_snapshot(snapshot, opened(inventory, quiet=quiet, confirm=confirm)) as (cluster, source):
                named = await keys_through(cluster, encryption_config) if encryption_config else None
                keys = partial(_given, named) if named else partial(keys_through, cluster, None)
                api = await find_api(cluster)
                await _recover(api, cluster.inventory.cluster, source, keys, cluster.reporter, asked)

    def through_kubectl(file: Path) -> None:
        import asyncio

        from orchestrator.adapters.kubectl import Kubectl

        keys = partial(_given, read_keys(encryption_config, inventory))
        with read_alone(snapshot, inventory, quiet=quiet) as (source, reporter), Kubectl(file) as api:
            refuse_other_name(api.cluster, confirm)
            asyncio.run(_recover(api, api.cluster, source, keys, reporter, asked))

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


async def _given(keys: Keys) -> Keys:
    return keys


async def _recover(
    api: ApiServer, name: str, file: Located, keys: Callable[[], Awaitable[Keys]], reporter: Reporter, asked: _Asked
) -> None:
    """Plan, confirm, write, report."""
    from orchestrator.adapters.clock import SystemClock
    from orchestrator.adapters.screen.pieces import print_pairs
    from orchestrator.adapters.screen.reporters import stderr, stdout
    from orchestrator.app.objects import open_intact_store
    from orchestrator.app.recovery.live import Live
    from orchestrator.app.recovery.planning import plan_recovery
    from orchestrator.app.recovery.source import Source
    from orchestrator.app.recovery.writing import carry_out, recovery_error
    from orchestrator.core.objects.recovery import WRITTEN, Outcome
    from orchestrator.core.report.recovery import following_words, recovery_json, recovery_lines, result_lines

    store = open_intact_store(file.path, reporter, allow_unhashed="unhashed" in asked.wanted.overrides)
    live = Live(api, SystemClock(), reporter)
    made = await plan_recovery(live, Source(store, keys), asked.wanted)
    following = {what: _recover_also(words, asked) for what, words in following_words(made)}
    hints = [line for what, step in following.items() for line in (("then", f"recover {what}:"), ("", step.line("")))]
    lines, outcome = (*recovery_lines(file.address, name, made), *hints), None
    if asked.as_yaml:
        with reporter.aside():
            print_pairs(stderr(), lines)
            _print_manifests(made, secrets=asked.show_secrets)
        others = tuple(it for it in made.items if it.fate not in WRITTEN)  # no exit code may say that it has written
        if error := recovery_error(replace(made, items=others, missing={}), Outcome({}), None):
            raise error
        return
    if made.written and not asked.dry_run:
        with reporter.aside():
            print_pairs(stderr(), lines)
            await confirm_name(name, asked.confirm)
        outcome = await carry_out(live, made)
        lines = (*result_lines(made, outcome), *(() if made.missing else hints))
    if asked.as_json:
        print_json(recovery_json(file.address, name, made, outcome))
    else:
        print_pairs(stdout(), lines)
    for_missing = next(iter(following.values())) if made.missing else None
    if not asked.dry_run and (error := recovery_error(made, outcome or Outcome({}), for_missing)):
        raise error


def _recover_also(what: Sequence[str], asked: _Asked) -> NextStep:
    return program("orchestrator", "recover", *what, *asked.same_options)


def _print_manifests(made: Recovery, *, secrets: bool) -> None:
    """Print the objects that are missing in the cluster, for `kubectl apply` or Git."""
    from orchestrator.adapters.yaml import write_yaml
    from orchestrator.core.objects.recovery import VOLUMES, Fate

    values = []
    for it in made.written:
        if it.fate is Fate.RECONNECT and it.key.resource == VOLUMES:
            warn(f"volume {it.key.name} is Released: delete `uid` in its `claimRef`, or run this without -o")
        elif it.key.resource == "secrets" and it.fate is Fate.CREATE and not secrets:
            warn(f"Secret {it.key.full_name} left out: add --show-secrets")
        elif it.fate is Fate.CREATE:
            values.append(dict(it.value))
        if it.later_owners or (it.fate is Fate.RECONNECT and it.key.resource != VOLUMES):
            warn(f"{it.key.resource} {it.key.full_name} gets its owner reference only without -o")
    print("---\n".join(map(write_yaml, values)), end="", flush=True)
