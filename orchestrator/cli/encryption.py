"""The option `--unencrypted`, which `backup`, `backup schedule` and `fleet` share."""

import sys
from collections.abc import Sequence
from typing import Annotated

import typer

from orchestrator.errors import UsageError, suggest_retry
lazy from orchestrator.core.backups.plaintext import Plaintext

Unencrypted = Annotated[
    bool, typer.Option("--unencrypted", description="Allow a remote store to get every Secret in plain text.")
]


def refuse_contradiction(encrypt_to: Sequence[str] | None, unencrypted: bool) -> None:
    if encrypt_to and unencrypted:
        raise UsageError("--unencrypted contradicts --encrypt-to", suggest_retry(unencrypted=False))


def choose_plaintext(unencrypted: bool) -> Plaintext:
    # Python has no `sys.stdin` if a daemon has closed it.
    return Plaintext.choose(unencrypted=unencrypted, is_at_terminal=sys.stdin is not None and sys.stdin.isatty())
