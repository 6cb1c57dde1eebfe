"""Behaviour that etcd parts without a vendor's agent share."""

from __future__ import annotations

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.distros import common


class WithoutAgent:
    """Part of ``distros.pair.EtcdPart``."""

    aided = False

    def specification(self, host: Host) -> Script | None:
        return None

    def take_snapshot(self, host: Host, view: HostFacts) -> Script:
        return common.save(view)

    def schedule(self, host: Host, view: HostFacts, snapshot: str, sha256: str) -> Script:
        raise NotImplementedError("no agent that restores")

    def replace_member(self, view: HostFacts) -> tuple[str, Script]:
        raise NotImplementedError("no agent that rejoins a member")
