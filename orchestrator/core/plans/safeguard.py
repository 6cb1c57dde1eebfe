"""The safeguard phase, which takes a safety snapshot of the live cluster before anything changes."""

from collections.abc import Sequence

from orchestrator.core.checks.volume import has_room_for_snapshot
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.plan import Order, Phase, Push, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import make_phase, probe_all, probe_one, query_script


def safeguard_phase(masters: Sequence[Master], distro: Distro) -> Phase:
    """Return the phase that snapshots the member with the highest revision and copies the file to a second master.

    Only members with a quorum are considered. If no snapshot can be taken, the phase has no steps, and its note says
    why.
    """
    live = [master for master in masters if master.facts.member.has_quorum]
    if not live:
        return make_phase(PhaseName.SAFEGUARD, (), note="no safety snapshot: the cluster has no quorum")
    if any(master.facts.member.live and master.facts.member.live.requires_user for master in live):
        return make_phase(PhaseName.SAFEGUARD, (), note="no safety snapshot: etcd requires an authenticated user")
    sources = [master.facts for master in live]
    roomy = [master for master in masters if has_room_for_snapshot(master.facts, sources)]
    candidates = [master for master in live if master in roomy]
    if not candidates:
        return make_phase(PhaseName.SAFEGUARD, (), note="no safety snapshot: it would leave no room for etcd's WAL")
    best = max(candidates, key=lambda master: master.facts.member.revision)
    others = [master for master in roomy if master.name != best.name]
    take = Step(
        id=f"{StepName.SAFEGUARD_TAKE}/{best.name}",
        host=best.name,
        title="take a safety snapshot",
        act=distro.etcd.take_snapshot(best.host, best.facts),
        rerunnable=True,
    )
    copies = tuple(
        Step(
            id=f"{StepName.SAFEGUARD_COPY}/{other.name}",
            host=other.name,
            title=f"copy the safety snapshot from {best.name}",
            act=Push(source_host=best.name, source_path=f"{best.run_dir}/safety.db", path=f"{other.run_dir}/safety.db"),
            requires=probe_one(other, _has_room_query(other, best.facts.volume.database_bytes)),
            rerunnable=True,
        )
        for other in others[:1]
    )
    barrier = probe_all((best, *others[:1]), _has_copy_query)
    return make_phase(PhaseName.SAFEGUARD, (take, *copies), order=Order.SEQUENCE, barrier=barrier)


def _has_copy_query(master: Master) -> Exec:
    return Exec(argv=("test", "-s", f"{master.run_dir}/safety.db"), question="the safety snapshot exists")


def _has_room_query(master: Master, size_bytes: int) -> Script:
    values = {"folder": master.run_dir, "member": master.etcd.member_path, "size": str(size_bytes)}
    return query_script("safeguard/has_room.sh", values, "the copy leaves room for etcd's WAL")
