"""What a plan stores about rebuilding kubeadm's masters on other machines, or with new certificates."""

from __future__ import annotations

from enum import StrEnum

from pydantic import Field

from orchestrator.frozen import Frozen


class ServingPair(StrEnum):
    """What becomes of the certificate and key that kubelet's settings name: they stay, or kubelet makes its own."""

    KEPT = "kept"
    OWN = "own"


class Successor(Frozen):
    """How a machine's files are made from those of an archived master. They hold secrets, so no plan has them.

    Attributes:
        model: The archived master whose files the machine gets.
        renames: What the machine has in place of each name and address of the model; empty if it has the same.
        kubelet_flags: The flags of kubelet that are the machine's own.
        is_issued: Whether kubeadm issues new certificates and kubeconfigs.
        is_new_instance: Whether the old Node's providerID is not known to be the machine's.
        is_intact: Whether the machine is a master that has survived, and keeps its own files.
        serving_pair: None unless kubelet's settings name an archived certificate, and ``is_issued``.
    """

    host: str
    node: str
    address: str
    member: str
    peer_url: str
    model: str
    renames: dict[str, str]
    kubelet_flags: tuple[str, ...] = ()
    is_issued: bool = False
    is_new_instance: bool = False
    is_intact: bool = False
    serving_pair: ServingPair | None = None


class Move(Frozen):
    """The machines that take the place of the archived masters.

    Attributes:
        endpoint: The URL at which clients reach the rebuilt cluster.
        gone_nodes: The UID of each Node that the run deletes, by name.
        heirs: What replaces each name and address that no master has any more.
        old_masters: The address of every old master, by its Node's name. A plan before format 8 has none, and leaves
            the balancers' files and the kubeconfigs as they are.
        virtual_addresses: The addresses that belong to no one master.
        summary: What changes, in sentences.
    """

    successors: tuple[Successor, ...]
    endpoint: str
    gone_nodes: dict[str, str]
    heirs: dict[str, str]
    old_masters: dict[str, str] = Field(default_factory=dict)
    virtual_addresses: tuple[str, ...] = ()
    summary: tuple[str, ...] = ()

    @property
    def url_heirs(self) -> dict[str, str]:
        """The ``heirs``, as they are written in a URL."""
        return {_bracketed(old): _bracketed(new) for old, new in self.heirs.items()}


def _bracketed(host: str) -> str:
    return f"[{host}]" if ":" in host else host
