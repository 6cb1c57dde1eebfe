"""The `init` command: write an inventory from a master, an Ansible inventory, a kubeconfig or Terraform output."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, cast

from orchestrator.adapters.config.drafts import UnparsedInventoryError, offer_groups, read_ansible, with_absolute_paths
from orchestrator.adapters.config.inventory_file import no_hosts_error, read_and_detect_format, unused_name
from orchestrator.adapters.file_status import exists
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.objects.kubectl import Kubectl
from orchestrator.adapters.templates import read_templates
from orchestrator.app.init.from_master import ClusterDiscovery, discover_cluster, draft_to_inventory, read_topology
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.core.hosts.api_calls import ApiRequest
from orchestrator.core.inventory.ansible_roles import GroupChoice, UnknownMastersError
from orchestrator.core.inventory.converters import draft_from_nodes, draft_from_terraform
from orchestrator.core.inventory.document import MarkedDocument, faults_error
from orchestrator.core.inventory.draft import (
    Draft,
    distinctive_name,
    render_draft,
    to_valid_name,
)
from orchestrator.core.inventory.file_kinds import HostFileKind, is_dynamic_inventory
from orchestrator.core.inventory.values import parse_login
from orchestrator.core.report.init_result import InitResult
from orchestrator.core.text import shell_line
from orchestrator.distros import DISTROS
from orchestrator.distros.recognition import DEFAULT_DISTRIBUTION, guess_from_labels
from orchestrator.errors import UnreachableError, UsageError, suggest_external, suggest_retry

_GROUPS_NEED_FILE = "--masters and --workers need --from with an Ansible inventory or Terraform's output"


@dataclass(frozen=True, slots=True)
class InitRequest:
    """Where to discover the hosts: in another tool's file (``described``), or else over SSH from ``master``."""

    out: Path
    master: str | None = None
    described: Path | None = None
    name: str = ""
    distribution: str = ""
    key: Path | None = None
    snapshot: SnapshotRequest | None = None
    groups: GroupChoice | None = None

    def __post_init__(self) -> None:
        if exists(self.out):
            unused = unused_name(self.out)
            raise UsageError(f"{self.out} already exists: choose another name with -o", suggest_retry(out=unused))
        check_distribution(self.distribution)
        if self.groups and not self.described:
            raise UsageError(_GROUPS_NEED_FILE)

    def conversion_options(self) -> list[str]:
        """Return the options that convert the same file again."""
        values = {
            "--from": self.described,
            "-o": self.out,
            "--name": self.name,
            "--distribution": self.distribution,
            "--key": self.key,
        }
        return [word for option, value in values.items() if value for word in (option, str(value))]

    @property
    def key_path(self) -> str:
        return str(self.key.expanduser().absolute()) if self.key else ""


async def init(request: InitRequest, session: Session) -> InitResult:
    name = request.name
    if request.described:
        try:
            draft, unknown = await draft_from_file(request.described, request.name, request.groups)
        except UnknownMastersError as error:
            raise offer_groups(request.described, error, request.conversion_options()) from error
        found = ClusterDiscovery(draft, unknown=unknown)
    elif request.master is None:
        raise UsageError("specify a master, or use --from with a file that lists the hosts")
    elif request.distribution:
        raise UsageError("--distribution needs --from: a master reports its own distribution")
    else:
        login = parse_login(request.master)
        backup = await read_topology(request.snapshot, session) if request.snapshot else None
        if backup and backup.cluster and not name:  # only under that name are its backups and archives found
            name = backup.cluster
        found = await discover_cluster(login, request.key_path, name, backup, session)
    draft = apply_options(found.draft, request.out, name=name, distribution=request.distribution, key=request.key_path)
    write_inventory(draft, request.out)
    snapshot = request.snapshot.typed if request.snapshot and found.is_reinstalled else None
    return InitResult(str(request.out), draft, found.unreachable, found.unknown, snapshot)


async def draft_from_file(path: Path, name: str, groups: GroupChoice | None = None) -> tuple[Draft, tuple[str, ...]]:
    """Draft an inventory from another tool's file. Return the draft, and hints about settings that the file lacks.

    ``name`` is the cluster's name, and may be empty. If the file is a kubeconfig, the hosts are the Nodes that its API
    server lists. Raises UsageError or UnreachableError.
    """
    text, document, kind = _read_static_file(path)
    match kind:
        case HostFileKind.ANSIBLE:
            try:
                return read_ansible(path, text, name, groups)
            except UnparsedInventoryError as error:
                raise _offer_listing(path, error.message) from error
        case HostFileKind.TERRAFORM:
            draft = draft_from_terraform(cast(Mapping[str, Any], document.data), name, DEFAULT_DISTRIBUTION, groups)
            return with_absolute_paths(draft, path.parent), ()
        case HostFileKind() if groups:
            raise UsageError(_GROUPS_NEED_FILE)
        case HostFileKind.KUBECONFIG:
            return await _draft_from_api(path, name), (
                "the SSH user: set `user` under `defaults`, unless your ssh_config has it",
            )
        case _ if document.data is None and document.faults:
            raise faults_error(str(path), document.faults)
        case _:
            formats = "an Ansible inventory, a kubeconfig, or the JSON of `ansible-inventory` or `terraform output`"
            raise no_hosts_error(f"{path} does not list any hosts (expected {formats})")


def _read_static_file(path: Path) -> tuple[str, MarkedDocument, HostFileKind | None]:
    if Path(path).is_dir():
        raise _offer_listing(path, f"{path} is a directory")
    text, document, kind = read_and_detect_format(path)
    if is_dynamic_inventory(text, document.data):
        raise _offer_listing(path, f"{path} is a program, or the settings of an inventory plugin")
    return text, document, kind


def _offer_listing(path: Path, problem: str) -> UsageError:
    """Return an error whose command lets Ansible read the inventory, and converts its output."""
    # Beside the inventory, relative paths of keys keep their meaning.
    listing = unused_name(path.parent / f"{path.stem or 'inventory'}.json")
    # By default, Ansible only warns about a mistake, and lists the hosts that it has read until then.
    program = "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED=true ansible-inventory"
    arguments = shell_line(("--list", "-i", str(path), "--output", listing))
    step = replace(suggest_external(program), commands=(arguments,), then=(suggest_retry(from_=listing),))
    advice = f"If Ansible can read it, convert its output. Then delete {listing}, which may contain passwords."
    return UsageError(f"{problem}\n  {advice}", step)


async def _draft_from_api(kubeconfig: Path, name: str) -> Draft:
    with Kubectl(kubeconfig) as api:
        (response,) = await api.send_requests([ApiRequest("GET", "/api/v1/nodes")])
        if not response.is_success:
            refusal = f"the API server {api.server} does not list its Nodes: " if response.status else ""
            raise UnreachableError(refusal + response.message)
        nodes = response.body["items"]
        distribution, guess = guess_from_labels(
            label for node in nodes for label in node["metadata"].get("labels") or ()
        )
        return replace(draft_from_nodes(nodes, name or api.cluster, distribution), guess=guess)


def check_distribution(name: str) -> None:
    """Raise UsageError unless ``name`` is empty or names a known distribution."""
    if name and name not in DISTROS:
        raise UsageError(f"unknown distribution {name!r} (expected one of {', '.join(DISTROS)})")


def apply_options(draft: Draft, path: Path, *, name: str, distribution: str, key: str) -> Draft:
    """Apply the command's options to a draft that will be written to ``path``. Empty options count as not given."""
    if distribution:
        draft = replace(draft, distribution=distribution, guess="")
    return replace(
        draft, cluster=to_valid_name(name) if name else distinctive_name(draft, path.stem), key=key or draft.key
    )


def write_inventory(draft: Draft, path: Path) -> None:
    """Write a draft as an inventory file.

    Raises UsageError if the draft is invalid, or if the file already exists or cannot be written.
    """
    draft_to_inventory(draft)
    try:
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644), "w", encoding="utf-8") as file:  # noqa: PTH123
            file.write(render_draft(draft, read_templates()))
    except FileExistsError as error:
        raise UsageError(f"{path} already exists: choose another name with -o") from error
    except OSError as error:
        raise UsageError(f"cannot write {path}: {error.strerror}", suggest_listing(path.parent)) from error
