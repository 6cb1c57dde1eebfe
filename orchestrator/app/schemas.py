"""The JSON Schemas of all files and of the documents that commands print with `--json`."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from orchestrator.core.inventory.fleet import FleetFile
from orchestrator.core.inventory.schema import DIALECT, inventory_schema, naming
from orchestrator.core.model.document import Document, documents
from orchestrator.core.model.plan import Plan
from orchestrator.core.report import fleet, objects, recovery, rehearsal, run_report  # noqa: F401 - they define documents
from orchestrator.core.snapshots import inspection  # noqa: F401 - so does this
from orchestrator.core.snapshots.backups import BackupFacts
from orchestrator.distros import DISTROS


def schemas() -> dict[str, Callable[[], dict[str, Any]]]:
    """Return a function that builds each schema, by the schema's name."""

    def made(name: str, model: type[Plan | BackupFacts | Document]) -> dict[str, Any]:
        found = model.model_json_schema(mode="serialization")
        has_inventory = "Inventory" in found.get("$defs", {})
        return {**DIALECT, **(naming(DISTROS, found) if has_inventory else found), "title": f"orchestrator {name}"}

    models: dict[str, type[Plan | BackupFacts | Document]] = {"saved-plan": Plan, "backup-facts": BackupFacts}
    models |= dict(documents())
    found = {name: partial(made, name, model) for name, model in models.items()}
    files = {
        "inventory": lambda: inventory_schema(DISTROS),
        "fleet-file": lambda: {**DIALECT, **FleetFile.model_json_schema(), "title": "orchestrator fleet-file"},
    }
    return {**files, **found}
