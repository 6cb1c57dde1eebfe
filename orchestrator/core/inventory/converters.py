"""Build a draft inventory from a list of Kubernetes Nodes or from the JSON of `terraform output`.

In each function, ``name`` is the cluster's name; if it is empty, the name is taken from the input or derived from the
masters' names.

Sources: Kubernetes' Node API; kubeone's page "Terraform Integration".
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import zip_longest
from typing import Any

from orchestrator.core.inventory.ansible_groups import as_variables
from orchestrator.core.inventory.ansible_roles import GroupChoice
from orchestrator.core.inventory.draft import BastionCollector, Draft, DraftHost, derive_cluster_name
from orchestrator.core.inventory.file_kinds import as_mapping
from orchestrator.core.inventory.terraform_roles import (
    HostLists,
    assign_output_roles,
    hosts_in,
    read_outputs,
    with_addresses,
)
from orchestrator.core.inventory.values import Login, is_host_key
from orchestrator.core.text import join_names
from orchestrator.errors import UsageError

KUBEONE_HOSTS_OUTPUT = "kubeone_hosts"
"""The name of the Terraform output in which kubeone expects the control plane hosts."""
_KUBEONE_WORKERS = "kubeone_static_workers"
_MASTER_LABELS = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


def draft_from_nodes(nodes: Iterable[Mapping[str, Any]], name: str, distribution: str) -> Draft:
    """Return the draft for a list of Node objects from the API server. Raises UsageError if none is a master."""
    masters: list[DraftHost] = []
    workers: list[DraftHost] = []
    for node in nodes:
        labels = node["metadata"].get("labels") or {}
        group = masters if any(label in labels for label in _MASTER_LABELS) else workers
        group.append(DraftHost(node["metadata"]["name"], _node_address(node) or node["metadata"]["name"]))
    if not masters:
        raise UsageError("no Node has a control plane label: query a master with `orchestrator init USER@MASTER`")
    return _make_draft(name, distribution, masters, workers)


def _node_address(node: Mapping[str, Any]) -> str:
    address_by_type = {entry["type"]: entry["address"] for entry in reversed(node["status"].get("addresses") or ())}
    return str(address_by_type.get("InternalIP") or address_by_type.get("ExternalIP") or "")


def draft_from_terraform(data: Mapping[str, Any], name: str, distribution: str, choice: GroupChoice | None) -> Draft:
    """Return the draft for Terraform's output, in kubeone's format or any other. Raises UsageError."""
    values = {key: output["value"] for key, output in data.items()}
    control = as_mapping(as_mapping(values.get(KUBEONE_HOSTS_OUTPUT)).get("control_plane"))
    if control and not choice:
        return _draft_from_kubeone(control, values, name, distribution)
    all_lists = read_outputs(values)
    lists = with_addresses(all_lists)
    roles = assign_output_roles(lists, choice or GroupChoice())
    masters = hosts_in(lists, roles.masters)
    api_servers = _without_addresses_of(hosts_in(lists, roles.control_plane), masters)
    workers = _without_addresses_of(hosts_in(lists, roles.workers), masters + api_servers)
    used = {*roles.masters, *roles.control_plane, *roles.workers}
    unchosen = lists.keys() - used
    candidates = {key: hosts for key, hosts in all_lists.items() if key not in unchosen}
    left_out = list(_hosts_without_address(candidates, masters + api_servers + workers))
    left_out += [f"the output {key}: not chosen with --masters or --workers" for key in lists if key in unchosen]
    with_hosts = {key.partition(".")[0] for key in all_lists}
    left_out += [f"the output {key}: no host's address" for key in values if key not in with_hosts]
    draft = replace(
        _make_draft(name, distribution, masters, workers),
        api_servers=tuple(api_servers),
        guess="the file does not specify one",
        left_out=tuple(left_out),
    )
    return draft.with_defaults()


def _hosts_without_address(lists: HostLists, drafted: Iterable[DraftHost]) -> Iterator[str]:
    """Yield a note for each list with such hosts, unless another list has supplied their addresses."""
    drafted_names = {host.name for host in drafted}
    for key, hosts in lists.items():
        without_address = [host.name for host in hosts if not host.address]
        missing = [name for name in without_address if name not in drafted_names]
        if missing:
            yield f"{join_names(missing)} in the output {key}: no address"


def _without_addresses_of(hosts: list[DraftHost], others: list[DraftHost]) -> list[DraftHost]:
    addresses = {host.address for host in others}
    return [host for host in hosts if host.address not in addresses]


def _draft_from_kubeone(
    control: Mapping[str, object], values: Mapping[str, object], name: str, distribution: str
) -> Draft:
    pools = {pool: as_mapping(hosts) for pool, hosts in as_mapping(values.get(_KUBEONE_WORKERS)).items()}
    bastions = BastionCollector(
        host for pool in (control, *pools.values()) for host in _as_strings(pool.get("hostnames"))
    )
    masters = list(_kubeone_hosts(control, bastions))
    workers = [*_kubeone_hosts(pool, bastions) for pool in pools.values()]
    left_out = [
        f"the workers {pool}: machine-controller creates them; add them under `workers`"
        for pool in as_mapping(values.get("kubeone_workers"))
    ]
    left_out += [
        f"ssh_agent_socket of {pool}: set IdentityAgent in your ssh_config"
        for pool, hosts in {"control_plane": control, **pools}.items()
        if hosts.get("ssh_agent_socket") not in (None, "", "env:SSH_AUTH_SOCK")
    ]
    for pool, hosts in {"control_plane": control, **pools}.items():
        for position, (*addresses, _) in enumerate(_kubeone_rows(hosts), 1):
            if not any(addresses):
                left_out.append(f"number {position} in {pool}: no address")
    draft = _make_draft(name or str(control.get("cluster_name") or ""), distribution, masters, workers)
    return replace(draft, bastions=bastions.hosts, left_out=tuple(left_out)).with_defaults()


def _kubeone_hosts(pool: Mapping[str, object], bastions: BastionCollector) -> Iterator[DraftHost]:
    """Yield the hosts of one pool, which is the control plane or a group of static workers.

    kubeone logs in to the bastion with the same private key as to the hosts and, by default, as the same user.
    """
    settings = as_variables(pool)
    user, key = settings.get("ssh_user", ""), settings.get("ssh_private_key_file", "")
    jump = ""
    if address := settings.get("bastion"):
        host_key, port = _as_host_key(settings.get("bastion_host_key", "")), _as_port(settings.get("bastion_port", ""))
        jump = bastions.add([DraftHost(address, address, host_key, settings.get("bastion_user") or user, port, key)])
    for name, public, private, host_key in _kubeone_rows(pool):
        if address := public or private or name:
            yield DraftHost(
                name or address,
                address,
                _as_host_key(host_key),
                user,
                _as_port(settings.get("ssh_port", "")),
                key,
                jump,
            )


def _kubeone_rows(pool: Mapping[str, object]) -> Iterator[tuple[str, ...]]:
    """Yield each host's name, public address, private address and host key."""
    columns = ("hostnames", "public_address", "private_address", "ssh_hosts_keys")
    return zip_longest(*(_as_strings(pool.get(column)) for column in columns), fillvalue="")


def _as_strings(value: object) -> list[str]:
    return [str(item or "") for item in value] if isinstance(value, list) else []


def _as_port(text: str) -> int | None:
    return int(text) or None if text.isdecimal() else None


def _as_host_key(text: str) -> str:
    return text.strip() if is_host_key(text.strip()) else ""


def _make_draft(name: str, distribution: str, masters: list[DraftHost], workers: list[DraftHost]) -> Draft:
    if not masters:
        raise UsageError("the file does not list any master")
    cluster = name or derive_cluster_name(tuple(masters))
    return Draft(cluster, distribution, Login("", "", None), "", tuple(masters), workers=tuple(workers))
