"""The `init --from` command: draft an inventory from an Ansible inventory, a kubeconfig or Terraform output."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

from orchestrator.adapters.config.drafts import read_ansible, with_absolute_paths
from orchestrator.adapters.config.inventory_file import read_and_detect_format
from orchestrator.adapters.objects.kubectl import Kubectl
from orchestrator.core.hosts.api_calls import ApiRequest
from orchestrator.core.inventory.converters import draft_from_nodes, draft_from_terraform
from orchestrator.core.inventory.document import faults_error
from orchestrator.core.inventory.draft import Draft
from orchestrator.core.inventory.file_kinds import HostFileKind
from orchestrator.distros.recognition import DEFAULT_DISTRIBUTION, guess_from_labels
from orchestrator.errors import UnreachableError, UsageError, suggest_external


async def draft_from_file(path: Path, name: str) -> tuple[Draft, tuple[str, ...]]:
    """Draft an inventory from another tool's file. Return the draft, and hints about settings that the file lacks.

    ``name`` is the cluster's name, and may be empty. If the file is a kubeconfig, the hosts are the Nodes that its API
    server lists. Raises UsageError or UnreachableError.
    """
    text, document, kind = read_and_detect_format(path)
    match kind:
        case HostFileKind.ANSIBLE:
            return read_ansible(path, text, name, use_ansible_inventory=True)
        case HostFileKind.KUBECONFIG:
            return await _draft_from_api(path, name), (
                "the SSH user: set `user` under `defaults`, unless your ssh_config has it",
            )
        case HostFileKind.TERRAFORM:
            draft = draft_from_terraform(cast(Mapping[str, Any], document.data), name, DEFAULT_DISTRIBUTION)
            return with_absolute_paths(draft, path.parent), ()
        case _ if document.data is None and document.faults:
            raise faults_error(str(path), document.faults)
        case _:
            formats = "an Ansible inventory, a kubeconfig, or the JSON of `ansible-inventory` or `terraform output`"
            raise UsageError(f"{path} names no hosts (expected {formats})", suggest_external("ls", "-l", str(path)))


async def _draft_from_api(kubeconfig: Path, name: str) -> Draft:
    with Kubectl(kubeconfig) as api:
        (response,) = await api.send_requests([ApiRequest("GET", "/api/v1/nodes")])
        if not response.is_success:
            raise UnreachableError(
                f"the API server {api.server} does not list its Nodes: {response.status or 'no response'}"
            )
        nodes = response.body["items"]
        distribution, guess = guess_from_labels(
            label for node in nodes for label in node["metadata"].get("labels") or ()
        )
        return replace(draft_from_nodes(nodes, name or api.cluster, distribution), guess=guess)
