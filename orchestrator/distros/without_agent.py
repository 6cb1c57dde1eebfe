"""The behaviour shared by etcd setups without an agent, which is a vendor's own binary that manages etcd."""

from __future__ import annotations

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.distros import common


class WithoutAgent:
    """A base class with the agent-related methods of ``EtcdSetup``, for setups that have no agent."""

    aided = False  # no agent can do the restore

    def specification_query(self, host: Host) -> Script | None:
        """Return None, because only an agent has a cluster specification."""
        return None

    def take_snapshot(self, host: Host, facts: HostFacts) -> Script:
        """Return the script that saves a snapshot of the current data through etcd's HTTP gateway."""
        return common.gateway_snapshot_script(facts)

    def schedule_restore(self, host: Host, facts: HostFacts, snapshot: str, sha256: str) -> Script:
        """Raise NotImplementedError, because only an agent can schedule a restore."""
        raise NotImplementedError("no agent that restores")

    def replace_member(self, facts: HostFacts) -> tuple[str, Script]:
        """Raise NotImplementedError, because only an agent can replace a member in one step."""
        raise NotImplementedError("no agent that rejoins a member")
