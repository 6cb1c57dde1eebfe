"""Ask a machine that is to be rebuilt for whatever its archived files need. This changes nothing."""

from __future__ import annotations

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.bare_machine import BareMachine, read_bare_machine
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.opened_paths import HostNeeds
from orchestrator.core.hosts.start_requirements import qualified_image_name
from orchestrator.core.plans.steps import query_script
from orchestrator.core.text import printable
from orchestrator.engine.observe import unreachable_reason
from orchestrator.errors import RefusedError, suggest_command


async def examine_machine(cluster: Cluster, present: HostFacts, needs: HostNeeds) -> BareMachine:
    """Return the machine's answer. Raises RefusedError if it gives none."""
    cgroups = needs.kubelet.cgroup_paths if needs.kubelet else ()
    values: dict[str, str | tuple[str, ...]] = {
        "hung": " ".join(present.machine.hung_runtimes),
        "wanted": "\n".join(f"{image} {qualified_image_name(image)}" for image in needs.images),
        "paths": (*(opened.path for opened in needs.lacking), *cgroups),
    }
    if kubelet := needs.kubelet:
        values |= {"kubelet": kubelet.program, "runtime": kubelet.runtime, "sandbox": kubelet.sandbox_image}
    output = await cluster.query(present.host, query_script("observe/machine.sh", values))
    if output.exit_code != 0:
        reason = printable(unreachable_reason(output))
        raise RefusedError(f"{present.host}: cannot check what kubelet needs: {reason}", suggest_command("check"))
    return read_bare_machine(parse_facts(output.text))
