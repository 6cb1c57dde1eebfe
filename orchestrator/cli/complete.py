"""Values for the shell's completion: from the program, the inventory and the runs that this laptop knows.

A completion that fails offers nothing: an error would land in the middle of the line that is being typed.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

if TYPE_CHECKING:
    from orchestrator.core.inventory.inventory import Inventory

VARIABLE = "ORCHESTRATOR_INVENTORY"
HERE = "orchestrator.yml"
"""The inventory if neither `-i` nor ``VARIABLE`` names one: a file in the current folder."""
Completion = Callable[[Any, str], list[str]]


def _offering(find: Callable[[Any], Iterable[str]]) -> Completion:
    def offer(context: typer.Context, incomplete: str) -> list[str]:
        try:
            return [value for value in find(context) if value.startswith(incomplete)]
        except Exception:  # noqa: BLE001 - see above
            return []

    return offer


def one_of(*values: str) -> Completion:
    """Complete one of these values."""
    return _offering(lambda _: values)


def _inventory(context: typer.Context) -> Inventory:
    from orchestrator.adapters.config.inventory_file import load_inventory

    return load_inventory(Path(context.params.get("inventory") or os.environ.get(VARIABLE) or HERE))


def _overrides(_: Any) -> Iterable[str]:
    from orchestrator.core.model.finding import OVERRIDABLE

    return OVERRIDABLE


def _runs(context: typer.Context) -> Iterable[str]:
    from orchestrator.app.session.ids import cluster_folder

    return sorted((path.name for path in cluster_folder(_inventory(context).cluster).iterdir()), reverse=True)


masters = _offering(lambda context: [host.name for host in _inventory(context).masters])
cluster = _offering(lambda context: [_inventory(context).cluster])
overrides = _offering(_overrides)
runs = _offering(_runs)
