"""Parse what a snapshot records about kubeadm's lost masters, and what hosts report about their endpoint."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.join.node_marks import NodeMarks
from orchestrator.core.hosts.network import is_address, url_host
from orchestrator.core.hosts.rebuild.lost_cluster import (
    SOCKET_ANNOTATION,
    EndpointView,
    LostCluster,
    LostMaster,
    MasterNode,
)
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.join.kubeadm_facts import lookup, read_cluster, read_taint
from orchestrator.etcd.versions import kubernetes_minor

_SERVER_URL = re.compile(r"https://[\w.:/\[\]-]{1,300}")


def read_lost_cluster(
    masters: Mapping[str, LostMaster], objects: Sequence[Mapping[str, Any]], versions: Sequence[str] = ()
) -> LostCluster:
    """``objects`` are a snapshot's Nodes, CSINodes and kubeadm-config, and ``versions`` those of its API servers."""
    masters = _with_shared_addresses(masters)
    first = masters[min(masters)]
    minor = kubernetes_minor(f"{first.api_server.image} v{''.join(versions[-1:])}")
    endpoint = first.server
    configuration = {}
    nodes = {}
    topology_keys: set[str] = set()
    for each in objects:
        if text := lookup(each, "data", "ClusterConfiguration"):
            with suppress(ValueError):  # the archive has all that is indispensable
                declared = read_cluster({"configuration": text}, first.port)
                configuration = next(read_documents(text))
                minor = minor or declared.minor
                if declared.endpoint:
                    endpoint = f"https://{declared.endpoint}"
        for driver in lookup(each, "spec", "drivers") or ():
            topology_keys.update(driver.get("topologyKeys") or ())
        name = lookup(each, "metadata", "name")
        has_role = "node-role.kubernetes.io/control-plane" in (lookup(each, "metadata", "labels") or ())
        is_archived = any(master.node == name for master in masters.values())
        if each.get("kind") == "Node" and (has_role or is_archived):
            nodes[name] = _master_node(each)
    return LostCluster(masters, nodes, minor, endpoint, configuration, frozenset(topology_keys))


def _with_shared_addresses(masters: Mapping[str, LostMaster]) -> dict[str, LostMaster]:
    # An address that several API servers advertise is a balancer's, or belongs to the master whose etcd has it.
    counts = Counter(master.advertised for master in masters.values())
    shared = {address for address, count in counts.items() if count > 1}
    virtual = {*master.balancer.interfaces for master in masters.values()}
    return {
        host: replace(master, foreign=frozenset(virtual | (shared - {url_host(master.peer_url)})))
        for host, master in masters.items()
    }


def _master_node(node: Mapping[str, Any]) -> MasterNode:
    metadata = node["metadata"]
    addresses = lookup(node, "status", "addresses") or ()
    taints = lookup(node, "spec", "taints") or ()
    internal_address = next((each["address"] for each in addresses if each["type"] == "InternalIP"), "")
    marks = NodeMarks(metadata.get("labels") or {}, tuple(map(read_taint, taints)))
    return MasterNode(
        uid=metadata.get("uid", ""),
        address=internal_address,
        marks=marks,
        socket=lookup(metadata, "annotations", SOCKET_ANNOTATION) or "",
        provider_id=lookup(node, "spec", "providerID") or "",
    )


def read_endpoint(facts: Mapping[str, str]) -> EndpointView | None:
    """Parse the output of `observe/endpoint.sh`. Return None if it is incomplete."""
    url = facts.get("url", "").strip()
    if "answering" not in facts or not _SERVER_URL.fullmatch(url):
        return None
    addresses = filter(is_address, (url_host(url), *facts.get("addresses", "").split()))
    return EndpointView(url, frozenset(addresses), frozenset(_SERVER_URL.findall(facts["answering"])))
