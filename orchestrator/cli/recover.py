"""The command `recover`."""

from __future__ import annotations

import signal
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.confirm import confirm_name, refuse_other_name
from orchestrator.cli.exit import fail, print_json, run_alone, run_command, warn
from orchestrator.cli.session import opened, read_alone, with_snapshot
from orchestrator.errors import InterruptedRunError, UsageError, again

if TYPE_CHECKING:
    from collections.abc import Iterator

    from orchestrator.app.located import Located
    from orchestrator.app.recovery import Wanted
    from orchestrator.core.snapshots.recovery import Recovery
    from orchestrator.ports import ApiServer, Reporter

Output = Annotated[
    str,
    typer.Option(
        "-o", "--output", metavar="yaml", help="Only print what it would create.", autocompletion=one_of("yaml")
    ),
]


def recover(
    inventory: options.Inventory,
    snapshot: options.Snapshot,
    what: Annotated[str, typer.Argument(metavar="WHAT", help="KIND or KIND/NAME; default: all of -n.")] = "",
    namespace: Annotated[
        str, typer.Option("-n", "--namespace", metavar="NAME", help="Only objects of this namespace.")
    ] = "",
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
    override: options.Override = None,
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
    from orchestrator.app.recovery import Wanted

    if not (what or namespace or labels):
        fail(UsageError("name an object, a kind, a namespace with -n, or labels with -l"), None)
    if out not in ("", "yaml") or (out and (as_json or replaces)):
        fail(UsageError("-o takes yaml, and goes with neither --json nor --replace"), None)
    wanted = Wanted(what, namespace, labels, replaces, empty_volumes, "unhashed" in (override or ()))
    asked = _Asked(wanted, confirm, dry_run, as_json, bool(out), show_secrets)

    async def through_master() -> None:
        from orchestrator.app.api_servers import find_api

        with _continues_alone():
            async with with_snapshot(snapshot, opened(inventory, quiet=quiet, confirm=confirm)) as (cluster, source):
                await _recover(await find_api(cluster), cluster.inventory.cluster, source, cluster.reporter, asked)

    def through_kubectl(file: Path) -> None:
        import asyncio

        from orchestrator.adapters.kubectl import Kubectl

        with read_alone(snapshot, inventory, quiet=quiet) as (source, reporter), Kubectl(file) as api:
            refuse_other_name(api.cluster, confirm)
            asyncio.run(_recover(api, api.cluster, source, reporter, asked))

    if kubeconfig:
        run_alone(lambda: through_kubectl(kubeconfig))
    else:
        run_command(through_master, inventory)


@dataclass(frozen=True, slots=True)
class _Asked:
    """What was typed."""

    wanted: Wanted
    confirm: str | None
    dry_run: bool
    as_json: bool
    as_yaml: bool
    show_secrets: bool


@contextmanager
def _continues_alone() -> Iterator[None]:
    """Say how an interrupted recovery continues: no run is open on any host."""
    from asyncio import CancelledError

    from orchestrator.app.terminal import last_signal

    try:
        yield
    except CancelledError as error:
        what = "interrupted; what is created stays, and the same command continues"
        raise InterruptedRunError(what, again(), signal_number=last_signal() or signal.SIGINT) from error


async def _recover(api: ApiServer, name: str, source: Located, reporter: Reporter, asked: _Asked) -> None:
    """Plan, confirm, write, report."""
    from orchestrator.adapters.clock import SystemClock
    from orchestrator.adapters.screen.pieces import print_pairs
    from orchestrator.adapters.screen.reporters import stderr, stdout
    from orchestrator.app.recovery import carry_out, plan_recovery, recovery_error
    from orchestrator.core.report.recovery import recovery_json, recovery_lines, result_lines
    from orchestrator.core.snapshots.recovery import WRITTEN

    made = await plan_recovery(api, source.path, asked.wanted, reporter)
    lines, failed = tuple(recovery_lines(source.address, name, made)), None
    if asked.as_yaml:
        with reporter.aside():
            print_pairs(stderr(), lines)
            _print_manifests(made, secrets=asked.show_secrets)
        others = tuple(it for it in made.items if it.fate not in WRITTEN)  # no exit code may say that it has written
        if error := recovery_error(replace(made, items=others), {}):
            raise error
        return
    if made.written and not asked.dry_run:
        with reporter.aside():
            print_pairs(stderr(), lines)
            await confirm_name(name, asked.confirm)
        failed = await carry_out(api, made, SystemClock(), reporter)
        lines = tuple(result_lines(made, failed))
    if asked.as_json:
        print_json(recovery_json(source.address, name, made, failed))
    else:
        print_pairs(stdout(), lines)
    if not asked.dry_run and (error := recovery_error(made, failed or {})):
        raise error


def _print_manifests(made: Recovery, *, secrets: bool) -> None:
    """Print the objects that are missing in the cluster, for `kubectl apply` or Git."""
    from orchestrator.adapters.yaml import write_yaml
    from orchestrator.core.snapshots.recovery import Fate

    values = []
    for it in made.written:
        if it.fate is Fate.RECONNECT:
            warn(f"volume {it.key.name} is Released: delete `uid` in its `claimRef`, or run this without -o")
        elif it.key.resource == "secrets" and not secrets:
            warn(f"Secret {it.key.full_name} left out: add --show-secrets")
        else:
            values.append(dict(it.value))
    print("---\n".join(map(write_yaml, values)), end="", flush=True)
