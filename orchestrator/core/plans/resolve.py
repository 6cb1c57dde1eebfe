"""The resolve phase, which adds entries to the hosts file of any master that cannot resolve a peer's name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.hostsfile import hosts_file_block, missing_names, needed_names, peer_names
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import make_phase, probe_all, query_script, script_step


def resolve_phase(masters: Sequence[Master], facts_by_host: Mapping[str, HostFacts]) -> Phase:
    """Return the resolve phase. It ends by checking that every master resolves every peer to the right address."""
    names = peer_names({master.name: master.host for master in masters}, facts_by_host)
    steps = tuple(
        script_step(
            StepName.RESOLVE_HOSTS,
            master,
            f"add {len(missing)} names to {master.host.paths.hosts}",
            {"hosts": master.host.paths.hosts, "lines": hosts_file_block(missing)},
            rerunnable=True,
            undo="remove the lines",
        )
        for master in masters
        if (missing := missing_names(master.facts, names))
    )

    def resolved_query(master: Master) -> Script:
        pairs = tuple(f"{name}={address}" for name, address in sorted(needed_names(master.facts, names).items()))
        return query_script("resolve/is_resolved.sh", {"pairs": pairs}, "every name resolves to its address")

    barrier = probe_all(masters, resolved_query, wait_s=timeouts.RESOLVE_WAIT_S)
    note = "" if steps else "every master already resolves every peer"
    return make_phase(PhaseName.RESOLVE, steps, barrier=barrier, note=note)
