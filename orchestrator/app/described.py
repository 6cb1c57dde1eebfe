"""`init --from`: an inventory from the file of another tool."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, cast

from orchestrator.adapters.inventory_file import MADE_BY, listed_by_ansible, recognise
from orchestrator.adapters.kubectl import Kubectl
from orchestrator.core.hosts.api_calls import Request
from orchestrator.core.inventory.ansible import draft_of, read_groups
from orchestrator.core.inventory.described import Kind, draft_of_nodes, draft_of_terraform
from orchestrator.core.inventory.draft import Draft
from orchestrator.errors import UnreachableError, UsageError, program


async def read_described(path: Path, name: str) -> tuple[Draft, tuple[str, ...]]:
    """Return a draft of our inventory, and what the file does not say. A kubeconfig's API server is asked for its
    Nodes. Raises UsageError, UnreachableError."""
    text, document, kind = recognise(path)
    match kind:
        case Kind.ANSIBLE:
            return _of_ansible(path, text, document.data, name)
        case Kind.KUBECONFIG:
            return await _ask_api(path, name), ("how to log in: set `user` under `defaults` if ssh needs it",)
        case Kind.TERRAFORM:
            return draft_of_terraform(cast(Mapping[str, Any], document.data), name, MADE_BY), ()
        case _:
            known = "an inventory of Ansible, a kubeconfig, or the output of `terraform output -json`"
            raise UsageError(f"{path} names no hosts (expected {known})", program("ls", "-l", str(path)))


def _of_ansible(path: Path, text: str, data: object, name: str) -> tuple[Draft, tuple[str, ...]]:
    """Ansible's own program knows more than the file; without it, the file alone counts."""
    unread: tuple[str, ...] = ()
    try:
        data = listed_by_ansible(path) or data
    except ValueError as error:
        unread = (f"what `group_vars` and `host_vars` say: ansible-inventory failed: {error}",)
    draft, unknown = draft_of(read_groups(text, data), name, MADE_BY)
    return draft, (*unknown, *unread)


async def _ask_api(kubeconfig: Path, name: str) -> Draft:
    with Kubectl(kubeconfig) as api:
        (answer,) = await api.ask([Request("GET", "/api/v1/nodes")])
        if not answer.is_good:
            raise UnreachableError(
                f"the API server {api.server} does not list its Nodes: {answer.status or 'no answer'}"
            )
        return draft_of_nodes(answer.body["items"], name or api.cluster, MADE_BY)
