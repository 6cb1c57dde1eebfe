"""The `version` command, which prints the versions that a bug report needs."""

import platform
from importlib.metadata import PackageNotFoundError, version

import typer

lazy from orchestrator.adapters.build import release_label

commands = typer.Typer()
PACKAGES = ("asyncssh", "cryptography", "pydantic", "rich", "typer", "obstore")
"""The dependencies whose versions are printed."""


@commands.command("version")
def show_version() -> None:
    """Show the versions for a bug report.

    Example: orchestrator version
    """
    print(format_versions())


def format_versions() -> str:
    """Return the versions of the orchestrator, Python, the operating system and the main packages, one per line."""
    system = f"{platform.system()} {platform.release()} {platform.machine()}"
    lines = [f"orchestrator {release_label()}", f"python {platform.python_version()}", system]
    return "\n".join((*lines, *(f"{name} {_package_version(name)}" for name in PACKAGES)))


def _package_version(name: str) -> str:
    try:
        return version(name)
    except PackageNotFoundError:
        return "not installed"
