"""Shell completion for fixed choices, for names from the inventory, and for the ids of runs recorded on this machine.

A completion that fails offers nothing, because an error message would corrupt the line that is being typed.
"""

import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import typer

from orchestrator.core.option_values import DEFAULT_INVENTORY, OVERRIDABLE
lazy from orchestrator.adapters.config.inventory_file import load_inventory
lazy from orchestrator.app.session.ids import cluster_directory
lazy from orchestrator.core.inventory.inventory import Inventory

INVENTORY_VARIABLE = "ORCHESTRATOR_INVENTORY"
"""The environment variable that names the inventory file."""
Completer = Callable[[Any, str], list[str]]
"""A function that takes Typer's context and a partly typed word, and returns the possible completions."""


def _make_completer(list_values: Callable[[Any], Iterable[str]]) -> Completer:
    def complete(context: typer.Context, incomplete: str) -> list[str]:
        try:
            return [value for value in list_values(context) if value.startswith(incomplete)]
        except Exception:  # noqa: BLE001 - see the module's docstring
            return []

    return complete


def one_of(*values: str) -> Completer:
    """Return a completer that offers these values."""
    return _make_completer(lambda _: values)


def _load_inventory(context: typer.Context) -> Inventory:
    return load_inventory(
        Path(context.params.get("inventory") or os.environ.get(INVENTORY_VARIABLE) or DEFAULT_INVENTORY)
    )


def _list_runs(context: typer.Context) -> Iterable[str]:
    return sorted((path.name for path in cluster_directory(_load_inventory(context).cluster).iterdir()), reverse=True)


master_names = _make_completer(lambda context: [host.name for host in _load_inventory(context).masters])
"""A completer that offers the names of the inventory's masters."""
cluster_name = _make_completer(lambda context: [_load_inventory(context).cluster])
"""A completer that offers the name of the inventory's cluster."""
override_names = one_of(*OVERRIDABLE)
"""A completer that offers the names of the checks that `--override` accepts."""
run_ids = _make_completer(_list_runs)
"""A completer that offers the ids of the cluster's runs that are recorded on this machine, newest first."""
