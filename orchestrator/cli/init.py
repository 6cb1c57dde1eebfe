"""The command `init`."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.exit import print_json, run_command
from orchestrator.errors import UsageError, suggest_command

if TYPE_CHECKING:
    from orchestrator.app.init.from_master import Found

commands = typer.Typer()


@commands.command()
def init(
    master: Annotated[
        str | None, typer.Argument(metavar="[USER@]HOST[:PORT]", help="Any master that answers.", show_default=False)
    ] = None,
    out: Annotated[Path, typer.Option("-o", "--out", metavar=options.FILE, help="Inventory to create.")] = Path(
        complete.HERE
    ),
    described: Annotated[
        Path | None,
        typer.Option("--from", metavar=options.FILE, help="Ansible's inventory, kubeconfig, Terraform output."),
    ] = None,
    name: Annotated[
        str, typer.Option("--name", metavar="CLUSTER", help="Name of the cluster; default: from its masters' names.")
    ] = "",
    distribution: Annotated[
        str, typer.Option("--distribution", metavar="NAME", help="With --from: kubeadm, kublr or systemd.")
    ] = "",
    key: Annotated[
        Path | None, typer.Option("--key", metavar=options.FILE, help="Private key; default: as ssh finds it.")
    ] = None,
    snapshot: Annotated[
        str | None,
        typer.Option("--snapshot", metavar=options.PLACE, help="A backup that names the hosts, if etcd is down."),
    ] = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Write an inventory: ask one master for its cluster. Changes nothing on any host.

    Example: orchestrator init ops@10.0.0.11
    """

    async def work() -> None:
        from orchestrator.adapters.screen.reporters import make_reporter
        from orchestrator.app.init.from_file import read_described
        from orchestrator.core.inventory.login import parse_login

        if out.exists():
            raise UsageError(f"{out} exists already: choose another name with -o")
        converted = await read_described(described, name) if described else None
        from orchestrator.app.init import from_master as finding

        finding.check_distribution(distribution)
        path = str(key.expanduser().absolute()) if key else ""
        if converted:
            found = finding.Found(converted[0], unknown=converted[1])
        elif master is None:
            raise UsageError("name a master, or with --from a file that names the hosts")
        elif distribution:
            raise UsageError("--distribution needs --from: a master reports its own distribution")
        else:
            login = parse_login(master)
            with make_reporter(quiet=quiet) as reporter:
                backup = await finding.read_backup(snapshot, reporter) if snapshot else None
                found = await finding.find_cluster(login, path, name, backup, _confirm, reporter)
        draft = finding.with_choices(found.draft, out, name=name, distribution=distribution, key=path)
        _finish(replace(found, draft=draft), out, as_json=as_json)

    run_command(work)  # the inventory is not there yet: no next step can name it


async def _confirm(keys: Mapping[str, str]) -> bool:
    """Ask the operator whether these host keys are right."""
    from orchestrator.app.session.terminal import ask

    if not sys.stdin.isatty():
        return False
    lines = "\n".join(f"  {host}  {fingerprint}" for host, fingerprint in keys.items())
    said = await ask(
        f"These host keys are new:\n{lines}\nCompare them with the output of "
        "`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the hosts' consoles.\n"
        "Type yes to trust them; the inventory will name them: "
    )
    return said == "yes"


def _finish(found: Found, out: Path, *, as_json: bool) -> None:
    from orchestrator.adapters.screen.pieces import print_pairs
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.app.init.from_master import write
    from orchestrator.core.report.found import found_json, found_lines

    write(found.draft, out)
    told = (str(out), found.draft, found.silent, found.unknown)
    if as_json:
        print_json(found_json(*told))
    else:
        following = suggest_command("check").line(str(out))
        print_pairs(stdout(), (*found_lines(*told), ("next", following)))
