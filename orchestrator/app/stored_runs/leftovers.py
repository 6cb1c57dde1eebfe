"""Find the files that a run, such as a restore, has left on the masters: old etcd data, snapshots and tools.

This changes nothing on the hosts.
"""

import asyncio
from collections.abc import Mapping

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.master import Master, build_masters
from orchestrator.core.plans.undo.target import RunLeftovers
from orchestrator.core.plans.undo.wal_period import parse_wal_period
from orchestrator.core.text import to_int
from orchestrator.errors import UnreachableError, suggest_command


async def find_leftovers(cluster: Cluster, run: str, facts_by_host: Mapping[str, HostFacts]) -> dict[str, RunLeftovers]:
    """Return what the run has left on each master. Raises UnreachableError."""
    masters = build_masters(cluster.inventory, facts_by_host, run)
    results = await asyncio.gather(*(_query_leftovers(cluster, master) for master in masters))
    return {master.name: leftovers for master, leftovers in zip(masters, results, strict=True)}


async def _query_leftovers(cluster: Cluster, master: Master) -> RunLeftovers:
    wal = (master.kept_wal_path, master.staged_wal_path) if master.kept_wal_path else ()
    uploads = (master.tool_path, f"{master.run_dir}/etcd", master.archive_path, master.unpack_dir)
    others = (*uploads, master.staged_path, master.kept_manifests, *wal)
    values: ScriptValues = {
        "state": master.state,
        "run": master.run,
        "data": master.etcd.data,
        "member": master.etcd.member_path,
        "kept": master.kept_path,
        "kept_wal": master.kept_wal_path,
        "others": others,
    }
    output = await cluster.query(master.name, Script(file="observe/leftovers.sh", values=values))
    if output.exit_code != 0:
        raise UnreachableError(
            f"{master.name}: cannot check what run {master.run} left: {output.reason}", suggest_command("check")
        )
    facts = parse_facts(output.text)
    lines = (line.partition("\t") for line in facts.get("made", "").splitlines())
    return RunLeftovers(
        kept=facts.get("kept", "").strip(),
        paths=tuple((path, to_int(kib) * 1024) for kib, _, path in lines),
        released="released" in facts,
        is_missing="missing" in facts,
        wal_period=parse_wal_period(facts.get("wal_times", "")),
    )
