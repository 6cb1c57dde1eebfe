"""Clusters as the files of other tools describe them: which tool's a file is, and the hosts that it names. Pure.

Sources: Kubernetes' Node API; kubeone's page "Terraform Integration"; the configuration pages of RKE and k0sctl.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import zip_longest
from typing import Any

from orchestrator.core.inventory.ansible import CONTROL_PLANE, ETCD, WORKERS, names_for_role
from orchestrator.core.inventory.ansible_groups import as_variables
from orchestrator.core.inventory.draft import Bastions, Draft, DraftHost, cluster_name
from orchestrator.core.inventory.kinds import as_mapping
from orchestrator.core.inventory.login import Login
from orchestrator.core.inventory.values import is_host_key
from orchestrator.errors import UsageError

KUBEONE = "kubeone_hosts"
_KUBEONE_WORKERS = "kubeone_static_workers"
_MASTER_LABELS = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


def draft_of_nodes(nodes: Iterable[Mapping[str, Any]], name: str, distribution: str) -> Draft:
    """Return the draft for a list of Nodes, as the API server shows them. Raises UsageError without a master."""
    masters: list[DraftHost] = []
    workers: list[DraftHost] = []
    for node in nodes:
        labels = node["metadata"].get("labels") or {}
        group = masters if any(label in labels for label in _MASTER_LABELS) else workers
        group.append(DraftHost(node["metadata"]["name"], _address(node) or node["metadata"]["name"]))
    if not masters:
        raise UsageError("no Node has the label of a control plane: ask a master, with `orchestrator init USER@MASTER`")
    return _draft(name, distribution, masters, workers)


def _address(node: Mapping[str, Any]) -> str:
    shown = {it["type"]: it["address"] for it in reversed(node["status"].get("addresses") or ())}
    return str(shown.get("InternalIP") or shown.get("ExternalIP") or "")


def draft_of_terraform(data: Mapping[str, Any], name: str, distribution: str) -> Draft:
    """Return the draft for kubeone's output, or for lists of addresses under names such as `masters` and `workers`.
    Raises UsageError without a master."""
    values = {key: output["value"] for key, output in data.items()}
    if control := as_mapping(as_mapping(values.get(KUBEONE)).get("control_plane")):
        return _draft_of_kubeone(control, values, name, distribution)
    used = [names_for_role(values, role) for role in (ETCD, CONTROL_PLANE, WORKERS)]
    etcd, control_plane, workers = ([host for key in keys for host in _hosts(values[key])] for keys in used)
    masters = etcd or control_plane
    api_servers = _except(control_plane, masters)
    others = [key for key in values if not any(key in keys for keys in used)]
    return replace(
        _draft(name, distribution, masters, _except(workers, masters + api_servers)),
        api_servers=tuple(api_servers),
        guess="the file does not name one",
        left_out=tuple(f"the output {key}: no known role" for key in others),
    )


def _except(hosts: list[DraftHost], others: list[DraftHost]) -> list[DraftHost]:
    addresses = {host.address for host in others}
    return [host for host in hosts if host.address not in addresses]


def _draft_of_kubeone(
    control: Mapping[str, object], values: Mapping[str, object], name: str, distribution: str
) -> Draft:
    pools = {pool: as_mapping(hosts) for pool, hosts in as_mapping(values.get(_KUBEONE_WORKERS)).items()}
    bastions = Bastions(host for pool in (control, *pools.values()) for host in _texts(pool.get("hostnames")))
    masters = list(_kubeone_hosts(control, bastions))
    workers = [host for pool in pools.values() for host in _kubeone_hosts(pool, bastions)]
    left_out = [
        f"the workers {pool}: machine-controller creates them; add them under `workers`"
        for pool in as_mapping(values.get("kubeone_workers"))
    ]
    left_out += [
        f"ssh_agent_socket of {pool}: set IdentityAgent in your ssh_config"
        for pool, hosts in {"control_plane": control, **pools}.items()
        if hosts.get("ssh_agent_socket") not in (None, "", "env:SSH_AUTH_SOCK")
    ]
    draft = _draft(name or str(control.get("cluster_name") or ""), distribution, masters, workers)
    return replace(draft, bastions=bastions.hosts, left_out=tuple(left_out)).with_defaults()


def _kubeone_hosts(pool: Mapping[str, object], bastions: Bastions) -> Iterator[DraftHost]:
    """Yield the hosts of one pool. kubeone logs in to the bastion with the hosts' key, and by default their user."""
    settings = as_variables(pool)
    user, key = settings.get("ssh_user", ""), settings.get("ssh_private_key_file", "")
    jump = ""
    if address := settings.get("bastion"):
        host_key, port = _host_key(settings.get("bastion_host_key", "")), _port(settings.get("bastion_port", ""))
        jump = bastions.add([DraftHost(address, address, host_key, settings.get("bastion_user") or user, port, key)])
    columns = [
        _texts(pool.get(column)) for column in ("hostnames", "public_address", "private_address", "ssh_hosts_keys")
    ]
    for name, public, private, host_key in zip_longest(*columns, fillvalue=""):
        if address := public or private or name:
            yield DraftHost(
                name or address, address, _host_key(host_key), user, _port(settings.get("ssh_port", "")), key, jump
            )


def _texts(value: object) -> list[str]:
    return [str(item or "") for item in value] if isinstance(value, list) else []


def _port(text: str) -> int | None:
    return int(text) or None if text.isdecimal() else None


def _host_key(text: str) -> str:
    return text.strip() if is_host_key(text.strip()) else ""


def _hosts(value: object) -> Iterator[DraftHost]:
    """Yield hosts by name, or addresses alone."""
    if isinstance(value, Mapping):
        yield from (DraftHost(str(name), str(address)) for name, address in value.items())
    else:
        yield from (DraftHost(address, address) for address in _texts([value] if isinstance(value, str) else value))


def _draft(name: str, distribution: str, masters: list[DraftHost], workers: list[DraftHost]) -> Draft:
    if not masters:
        raise UsageError("the file names no master")
    cluster = name or cluster_name(tuple(masters))
    return Draft(cluster, distribution, Login("", "", None), "", tuple(masters), workers=tuple(workers))
