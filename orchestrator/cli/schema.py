"""The `schema` command, which prints the JSON Schema of a file format or of a command's `--json` output."""

import json
from typing import Annotated

import typer

from orchestrator.errors import UsageError, suggest_external
lazy from orchestrator.app.schemas import schemas

commands = typer.Typer()


def schema_names() -> list[str]:
    """Return the names of all schemas, for shell completion."""
    return sorted(schemas())


@commands.command()
def schema(
    name: Annotated[
        str,
        typer.Argument(description="inventory, saved-plan, or the kind of a JSON output.", autocompletion=schema_names),
    ],
) -> None:
    """Print the JSON Schema of a file format or of JSON output.

    Use it in editors, and in programs that read the output of `--json`.

    Example: orchestrator schema inventory > inventory.schema.json
    """
    builders = schemas()
    if name not in builders:
        raise UsageError(
            f"unknown schema {name!r} (expected one of: {', '.join(sorted(builders))})",
            suggest_external("orchestrator", "schema", "--help"),
        )
    print(json.dumps(builders[name](), indent=2, sort_keys=True), flush=True)
