"""The versions that matter in a bug report."""

from __future__ import annotations

import platform
from importlib.metadata import PackageNotFoundError, version

import typer

commands = typer.Typer()
PACKAGES = ("asyncssh", "cryptography", "pydantic", "rich", "typer", "obstore")


@commands.command("version")
def show_version() -> None:
    """Show the versions for a bug report.

    Example: orchestrator version
    """
    print(versions())


def versions() -> str:
    """The program's version, then Python, the system and the packages: one line each."""
    from orchestrator.adapters.build import this_release

    system = f"{platform.system()} {platform.release()} {platform.machine()}"
    lines = [f"orchestrator {this_release()}", f"python {platform.python_version()}", system]
    return "\n".join((*lines, *(f"{name} {_version(name)}" for name in PACKAGES)))


def _version(name: str) -> str:
    try:
        return version(name)
    except PackageNotFoundError:
        return "not installed"
