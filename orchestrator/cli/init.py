"""The `init` command, which writes the first inventory of a cluster."""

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
    from orchestrator.app.init.from_master import ClusterDiscovery

commands = typer.Typer()


@commands.command()
def init(
    master: Annotated[
        str | None, typer.Argument(metavar="[USER@]HOST[:PORT]", help="Any reachable master.", show_default=False)
    ] = None,
    out: Annotated[Path, typer.Option("-o", "--out", metavar=options.FILE, help="Inventory to create.")] = Path(
        complete.DEFAULT_INVENTORY
    ),
    described: Annotated[
        Path | None,
        typer.Option("--from", metavar=options.FILE, help="Ansible inventory, kubeconfig or Terraform output."),
    ] = None,
    name: Annotated[
        str, typer.Option("--name", metavar="CLUSTER", help="Cluster name; default: from the masters' names.")
    ] = "",
    distribution: Annotated[
        str, typer.Option("--distribution", metavar="NAME", help="With --from: kubeadm, kublr or systemd.")
    ] = "",
    key: Annotated[
        Path | None,
        typer.Option("--key", metavar=options.FILE, help="Private SSH key; default: the one ssh would use."),
    ] = None,
    snapshot: Annotated[
        str | None,
        typer.Option("--snapshot", metavar=options.LOCATION, help="Backup to read the hosts from, if etcd is down."),
    ] = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Discover a cluster from one master and write its inventory.

    Changes nothing on any host.

    Example: orchestrator init ops@10.0.0.11
    """

    async def work() -> None:
        from orchestrator.adapters.screen.reporters import make_reporter
        from orchestrator.app.init.from_file import draft_from_file
        from orchestrator.core.inventory.values import parse_login

        if out.exists():
            raise UsageError(f"{out} already exists: choose another name with -o")
        converted = await draft_from_file(described, name) if described else None
        from orchestrator.app.init import from_master

        from_master.check_distribution(distribution)
        key_path = str(key.expanduser().absolute()) if key else ""
        if converted:
            discovery = from_master.ClusterDiscovery(converted[0], unknown=converted[1])
        elif master is None:
            raise UsageError("name a master, or use --from with a file that lists the hosts")
        elif distribution:
            raise UsageError("--distribution needs --from: a master reports its own distribution")
        else:
            login = parse_login(master)
            with make_reporter(quiet=quiet) as reporter:
                backup = await from_master.read_topology(snapshot, reporter) if snapshot else None
                discovery = await from_master.discover_cluster(
                    login, key_path, name, backup, _confirm_host_keys, reporter
                )
        draft = from_master.apply_options(discovery.draft, out, name=name, distribution=distribution, key=key_path)
        _write_inventory(replace(discovery, draft=draft), out, as_json=as_json)

    run_command(work)  # the inventory does not exist yet, so a suggested command cannot name it


async def _confirm_host_keys(keys: Mapping[str, str]) -> bool:
    """Ask the operator whether to trust these host key fingerprints. Without a terminal, return False."""
    from orchestrator.app.session.terminal import ask

    if not sys.stdin.isatty():
        return False
    lines = "\n".join(f"  {host}  {fingerprint}" for host, fingerprint in keys.items())
    reply = await ask(
        f"These host keys are new:\n{lines}\nCompare them with the output of "
        "`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the hosts' consoles.\n"
        "Type yes to trust them and record them in the inventory: "
    )
    return reply == "yes"


def _write_inventory(discovery: ClusterDiscovery, out: Path, *, as_json: bool) -> None:
    """Write the inventory file, and print what was discovered."""
    from orchestrator.adapters.screen.layout import print_pairs
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.init.from_master import write_inventory
    from orchestrator.core.report.init_result import init_json, init_lines

    write_inventory(discovery.draft, out)
    fields = (str(out), discovery.draft, discovery.unreachable, discovery.unknown)
    if as_json:
        print_json(init_json(*fields))
    else:
        next_command = suggest_command("check").to_shell(str(out))
        print_pairs(stdout_console(), (*init_lines(*fields), ("next", next_command)))
