"""The steps that add the peers' names to a master's hosts file, and remove them."""

from collections.abc import Mapping, Sequence

from orchestrator.core import timeouts
from orchestrator.core.hosts.hostsfile import hosts_file_block, missing_names, needed_names
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Phase, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import make_phase, probe_all, query_script, script_step
from orchestrator.core.text import pluralize


def remove_names_step(master: Master, undone: str = "") -> Step:
    """Return the step that removes the lines of the run ``undone``, or else those of the master's own run."""
    hosts = master.host.paths.hosts
    title = f"remove {'the' if undone else 'this'} run's lines from {hosts}"
    values = {"hosts": hosts, "undone": undone} if undone else {"hosts": hosts}
    return script_step(StepName.RELEASE_HOSTS, master, title, values, rerunnable=True)


def resolve_phase(masters: Sequence[Master], names: Mapping[str, str]) -> Phase:
    """Return the resolve phase. It ends by checking that every master resolves every peer to the right address."""
    steps = []
    for master in masters:
        if missing := missing_names(master.facts, names):
            path = master.host.paths.hosts
            title = f"add {pluralize(len(missing), 'name')} to {path}"
            values = {"hosts": path, "lines": hosts_file_block(missing)}
            step = script_step(StepName.RESOLVE_HOSTS, master, title, values, rerunnable=True, undo="remove the lines")
            steps.append(step)

    def resolved_query(master: Master) -> Script:
        pairs = tuple(f"{name}={address}" for name, address in sorted(needed_names(master.facts, names).items()))
        return query_script("resolve/is_resolved.sh", {"pairs": pairs}, "every name resolves to its address")

    barrier = probe_all(masters, resolved_query, wait_s=timeouts.RESOLVE_WAIT_S)
    note = "" if steps else "every master already resolves every peer"
    return make_phase(PhaseName.RESOLVE, tuple(steps), barrier=barrier, note=note)
