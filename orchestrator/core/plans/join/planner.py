"""The plan that lets one new or failed member join the cluster and copy the data of the other members.

The other members keep serving throughout. If the distribution has an agent that can replace the member, the plan asks
it to. Otherwise the plan removes the member, sets its data aside, adds it again and starts it (see
``rejoin.py``). Only the joining member's own data is discarded, and the other members have a copy of that data.
"""

from collections.abc import Mapping
from copy import replace
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.checks.join.member import agent_can_join
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Phase, Probe, Step, ToolFile
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.join.rejoin import RejoinPlanner
from orchestrator.core.plans.master import Master, build_masters
from orchestrator.core.plans.safeguard import safeguard_phase
from orchestrator.core.plans.steps import (
    claim_phase,
    equal_data_probe,
    probe_all,
    probe_one,
    query_script,
    release_step,
)


@dataclass(frozen=True, slots=True)
class JoinPlanner:
    """The planner for joining one member to the cluster.

    Attributes:
        host: The name of the master whose member joins.
        etcd_binary: The etcd binary that the operator supplies, if any.
    """

    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    run: str
    laptop: str
    host: str
    etcd_binary: ToolFile | None = None

    def phases(self) -> tuple[Phase, ...]:
        """Check the others' quorum before each phase that may stop a voter: a run may be resumed a day later."""
        phases = list(self._unguarded_phases())
        question = "this member has a quorum"
        quorum = probe_all(
            self._healthy_peers, lambda peer: query_script("stop/has_quorum.sh", client_values(peer.etcd), question)
        )
        names = [phase.name for phase in phases]
        for name in (PhaseName.STOP, PhaseName.DOWN) if PhaseName.STOP in names else (PhaseName.COMMIT,):
            at = names.index(name)
            barrier = phases[at - 1].barrier or Probe(looks=())
            barrier = replace(barrier, looks=(*barrier.looks, *quorum.looks))
            phases[at - 1] = replace(phases[at - 1], barrier=barrier)
            phases[at] = replace(phases[at], requires=quorum)  # only a resumed run checks this
        return tuple(phases)

    def _unguarded_phases(self) -> tuple[Phase, ...]:
        before = (
            claim_phase(self._masters, self.laptop),
            safeguard_phase(tuple(master for master in self._masters if master.name != self.host), self.distro),
        )
        if self.distro.etcd.aided and agent_can_join(Membership(self.inventory, self.facts_by_host), self.host):
            title = "verify that all members agree"
            start = Phase(name=PhaseName.START, title=title, barrier=self._equal_data_probe, destructive=True)
            return (*before, self._agent_phase(), start, self._release_phase())
        rejoin = RejoinPlanner(
            self._joining, self._healthy_peers, self.distro, self.inventory.policies.stop_timeout, self.etcd_binary
        )
        after = (
            rejoin.start_phase(self._equal_data_probe),
            *rejoin.api_phases(),
            self._release_phase(*rejoin.release_steps()),
        )
        return (*before, *rejoin.phases_before_start(), *after)

    @property
    def _masters(self) -> tuple[Master, ...]:
        return build_masters(self.inventory, self.facts_by_host, self.run)

    @property
    def _joining(self) -> Master:
        (joining,) = (master for master in self._masters if master.name == self.host)
        return joining

    @property
    def _healthy_peers(self) -> tuple[Master, ...]:
        """The other masters that report a quorum. A preflight check has verified that there are enough of them."""
        peers = [master for master in self._masters if master.name != self.host]
        return tuple(peer for peer in peers if peer.facts.member.has_quorum)

    def _agent_phase(self) -> Phase:
        """Return the phase in which the distribution's agent deletes the member's data and lets the member rejoin."""
        master = self._joining
        data = master.etcd.data
        values = {"state": master.state, "run": master.run, "data": data}
        is_replaced = query_script("commit/is_reinitialized.sh", values, "the pod has left a new command-result")
        title, request = self.distro.etcd.replace_member(master.facts)
        step = Step(
            id=f"{StepName.COMMIT_REINIT}/{master.name}",
            host=master.name,
            title=title,
            act=request,
            done_if=probe_one(master, is_replaced, wait_s=timeouts.VERIFICATION_WAIT_S),
            rerunnable=True,
        )
        phase_title = "remove the member, and rejoin it to the cluster"
        return Phase(name=PhaseName.COMMIT, title=phase_title, steps=(step,), destructive=True)

    @property
    def _equal_data_probe(self) -> Probe:
        """The check that all members have equal data, and the cluster id that the other members report."""
        others = [facts.member for name, facts in self.facts_by_host.items() if name != self.host]
        cluster_ids = {member.live.cluster_id for member in others if member.live}
        expected = {"cluster_id": cluster_ids.pop()} if len(cluster_ids) == 1 else {}
        return equal_data_probe(self._masters, expected, serving=True)

    def _release_phase(self, *first_steps: Step) -> Phase:
        steps = (*first_steps, *(release_step(master) for master in self._masters))
        return Phase(name=PhaseName.RELEASE, title="unlock the hosts", steps=steps)
