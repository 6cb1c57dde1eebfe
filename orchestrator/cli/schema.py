"""The command `schema`: the JSON Schema of each file, and of each document that a command prints with `--json`."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Annotated, Any

import typer

from orchestrator.cli.exit import run_command
from orchestrator.errors import UsageError, program

commands = typer.Typer()


def names() -> list[str]:
    """The names of all schemas, for the shell's completion."""
    return sorted(schemas())


@commands.command()
def schema(
    name: Annotated[str, typer.Argument(help="inventory, saved-plan, or a document's kind.", autocompletion=names)],
) -> None:
    """Print the JSON Schema of a file or a document. For editors, and for programs that read `--json`.

    Example: orchestrator schema inventory > inventory.schema.json
    """

    async def work() -> None:
        import json

        known = schemas()
        if name not in known:
            raise UsageError(
                f"unknown schema {name!r} (expected one of: {', '.join(sorted(known))})",
                program("orchestrator", "schema", "--help"),
            )
        print(json.dumps(known[name](), indent=2, sort_keys=True), flush=True)

    run_command(work)


def schemas() -> dict[str, Callable[[], dict[str, Any]]]:
    """What makes each schema, by its name."""
    from orchestrator.core.inventory.fleet import FleetFile
    from orchestrator.core.inventory.schema import DIALECT, inventory_schema, naming
    from orchestrator.core.model.document import Document, documents
    from orchestrator.core.model.plan import Plan
    from orchestrator.core.report import fleet, objects, recovery, rehearsal, run_report  # noqa: F401 - they define documents
    from orchestrator.core.snapshots import inspection  # noqa: F401 - so does this
    from orchestrator.core.snapshots.backups import BackupFacts
    from orchestrator.distros import DISTROS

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
