"""The command `schema`: the JSON Schema of each file, and of each document that a command prints with `--json`."""

from __future__ import annotations

from typing import Annotated

import typer

from orchestrator.cli.exit import run_command
from orchestrator.errors import UsageError, suggest_external

commands = typer.Typer()


def names() -> list[str]:
    """The names of all schemas, for the shell's completion."""
    from orchestrator.app.schemas import schemas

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

        from orchestrator.app.schemas import schemas

        known = schemas()
        if name not in known:
            raise UsageError(
                f"unknown schema {name!r} (expected one of: {', '.join(sorted(known))})",
                suggest_external("orchestrator", "schema", "--help"),
            )
        print(json.dumps(known[name](), indent=2, sort_keys=True), flush=True)

    run_command(work)
