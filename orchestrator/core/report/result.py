"""The last lines of a finished run, for people. Pure; `adapters/screen` draws them."""

from __future__ import annotations

from orchestrator.core.backups.host_changes import folder_of
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.proof import Proof
from orchestrator.core.model.restored import Restored
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.proof.old_pods import END_OLD_PODS
from orchestrator.core.proof.served import Served
from orchestrator.core.report.down import DOWN_LABEL, down_lines
from orchestrator.core.report.plan import Lines, kept_words, masters_words, reboots_workers, restarted_workers
from orchestrator.core.report.served import served_lines
from orchestrator.core.runs.late import without_options
from orchestrator.core.runs.result import Result
from orchestrator.core.text import format_duration, join_names, printable, truncate_list
from orchestrator.errors import NextStep, suggest_command, suggest_external


def result_lines(
    plan: Plan, result: Result, total_s: float, inventory: str, served: Served | None = None, identity: str = ""
) -> Lines:
    """The last lines of a run, at most nine, and those about API servers. ``total_s`` is the time of the whole
    command. ``identity`` is the file that decrypts backups, for the next command."""
    lines = [("result", _verdict(plan, result))]
    if plan.snapshot:
        lines.append(("outage", _outage(plan, result)))
    is_part = result.outage_s is not None and result.outage_s > total_s  # an earlier attempt stopped the services
    lines.append(("this attempt" if is_part else "total time", format_duration(total_s)))
    if plan.restored:
        lines += _proof_lines(plan, plan.restored, result)
    elif proof := result.proof:
        lines.append(("members", f"{masters_words(plan)}; cluster id {proof.cluster_id}"))
        lines.append(("proof", f"HashKV {proof.hash_kv} at revision {proof.revision} on every member"))
    lines += served_lines(served) if served else ()
    if plan.phase(PhaseName.WORKERS):
        lines.append(("workers", _workers_words(plan, result)))
    lines += [("old pods", f"{host}: {', '.join(truncate_list(names))}") for host, names in result.old_pods.items()]
    if kept := kept_words(plan):
        back = "`rollback` puts it back, " if plan.kind == "restore" and plan.had_quorum else ""
        lines.append(("old data", f"kept in {kept}; {back}`finish` deletes it{_same_id(plan, result)}"))
    if hosts := hosts_file_kept(plan):
        lines.append(
            ("hosts file", f"this run's lines stay on {join_names(hosts)}: peers may be unreachable without them")
        )
    if plan.inventory.left_out and plan.kind in ("restore", "rollback"):
        lines.append(("left out", _left_out_words(plan)))
    lines += [(DOWN_LABEL, line) for line in down_lines(result.down)]
    lines.append(("next", next_command(plan, result, served, identity).line(inventory)))
    return tuple((label, printable(text)) for label, text in lines)


def _same_id(plan: Plan, result: Result) -> str:
    """A warning if the new cluster has the old one's id, because the vendor's aided restore used the old token."""
    before = {fact.cluster_id for fact in plan.facts if fact.cluster_id}
    before |= set() if plan.token else {plan.predicted_ids.cluster}
    if plan.kind == "rollback" or not result.proof or result.proof.cluster_id not in before:
        return ""
    return "; never start a member on it yourself: it would join the others and corrupt them"


def _proof_lines(plan: Plan, restored: Restored, result: Result) -> Lines:
    proof = result.proof
    hash_kv, revision = (proof or restored).hash_kv, (proof or restored).revision
    whence = "" if proof else ", as an earlier attempt proved"
    cluster = f"; cluster id {proof.cluster_id}" if proof else ""
    return (
        ("members", masters_words(plan) + cluster),
        ("proof", f"HashKV {hash_kv} at revision {revision} on every member, as in the snapshot{whence}{_late(proof)}"),
    )


def _late(proof: Proof | None) -> str:
    """Members that were compacted before they could show the snapshot's hash. `core.proof` says why they are proven."""
    if not proof or not proof.late:
        return ""
    late = list(proof.late)
    return f"; {join_names(late)}, started late, by comparison with the others at revision {proof.members[late[0]].revision}"


def _left_out_words(plan: Plan) -> str:
    gone = [host.name for host in plan.inventory.left_out]
    old = "it on its old disk" if len(gone) == 1 else "them on their old disks"
    return f"{join_names(gone)}: never start {old}; with an empty one: `join {gone[0]}`"


def next_command(plan: Plan, result: Result, served: Served | None = None, identity: str = "") -> NextStep:
    """The next command. It is never `finish`: nobody should delete data before looking at the cluster."""
    if result.failed_workers:
        return result.next_step or suggest_command("resume", plan.run)
    if result.down:  # an unlock has left a failed member down
        return suggest_command("join", next(iter(result.down)))
    if served and served.next_step:
        return served.next_step
    if result.old_pods:
        return END_OLD_PODS
    if plan.kind == "schedule":
        return suggest_command("backup status")
    if plan.kind == "put-back":
        return _after_put_back(plan, identity)
    if plan.kind == "abort" and any(step.name == StepName.COMMIT_OLD_FILES for it in plan.phases for step in it.steps):
        return suggest_command("check")
    if plan.kind == "abort" and plan.snapshot_path:  # the cluster had no quorum before the restore
        manual = ("--strategy", "manual") if plan.inventory.left_out else ()
        return suggest_command("plan", "--snapshot", plan.snapshot_path, *without_options(plan), *manual)
    if _lacks_quorum(plan):
        gone = [word for host in plan.inventory.left_out for word in ("--without", host.name)]
        return suggest_command("check", *gone)
    if plan.inventory.left_out and plan.kind == "restore":
        return suggest_command("join", plan.inventory.left_out[0].name)
    return suggest_external("kubectl", "get", "nodes,pods", "--all-namespaces")


def _after_put_back(plan: Plan, identity: str) -> NextStep:
    """The command for masters that have their files again: a restore of the backup beside the archive, or a join if the
    others have a quorum."""
    written = [step.host for phase in plan.phases for step in phase.steps if step.name == StepName.COMMIT_FILES]
    alive = [fact.host for fact in plan.facts if fact.cluster_id and fact.host not in written]
    if 2 * len(alive) > len(plan.masters):
        return suggest_command("join", written[0])
    secret = ("--identity", identity) if identity else ()
    gone = [word for host in plan.inventory.left_out for word in ("--without", host.name)]
    return suggest_command("restore", "--snapshot", folder_of(plan.snapshot_path), *secret, *gone)


def _lacks_quorum(plan: Plan) -> bool:
    """Whether an undo has left too few masters for a quorum: see `core.plans.leave_out`."""
    return plan.kind in ("abort", "rollback") and len(plan.inventory.left_out) >= len(plan.masters)


_UNDOES = {
    "abort": "aborted: run {run} is undone",
    "rollback": "rolled back: every member runs on the data from before run {run}, and all agree",
    "finish": "finished: the files and old data of run {run} are deleted; its safety snapshot, if any, stays",
    "unlock": "unlocked: run {run} no longer holds a master",
}


def _verdict(plan: Plan, result: Result) -> str:
    if plan.kind == "workers":
        return "not all workers are restarted" if result.failed_workers else "the workers are restarted"
    if plan.kind == "schedule":
        return "written: the masters' schedules are as shown; no backup has run by them yet"
    if plan.kind == "put-back":
        return "written: every path is as in the archive; no service was started"
    if plan.kind == "join":
        return "rejoined: the member has the others' data, and all agree"
    restored = "restored: every member is proven to hold the snapshot"
    if _lacks_quorum(plan):
        restored = f"undone: run {plan.undoes} is undone, but too few masters are left for a quorum; restore on them"
    elif plan.is_undo:
        restored = _UNDOES[plan.kind].format(run=plan.undoes)
        restored += "; the cluster has no quorum, as before that run" if plan.snapshot_path else ""
    return f"{restored}; not all workers are restarted" if result.failed_workers else restored


def _outage(plan: Plan, result: Result) -> str:
    if result.outage_s is None:
        return "unknown: an earlier attempt stopped the services"
    apart = [f"{format_duration(result.etcd_outage_s)} without etcd"] if result.etcd_outage_s else []
    apart += [f"{format_duration(result.dwell_s)} of it fixed waits"] if result.dwell_s else []
    apart += (
        [f"{format_duration(result.paused_s)} for the persistent volumes not counted"] if round(result.paused_s) else []
    )
    api = plan.phase(PhaseName.API)
    span = "from the first service stopped to the last member proven"
    if api and api.barrier:
        values = {name for look in api.barrier.looks if isinstance(look.call, Script) for name in look.call.values}
        has_controllers = not values.isdisjoint(("controller_pods", "controller_units"))
        span = "from the first service stopped until the API servers are ready"
        span += " and the controllers run" if has_controllers else ""
    return f"{format_duration(result.outage_s)}, {span}" + (f" ({', '.join(apart)})" if apart else "")


def _workers_words(plan: Plan, result: Result) -> str:
    if result.failed_workers:
        return f"failed: {join_names(result.failed_workers)}; the watches of hosts that are not restarted are stale"
    skipped = join_names([host.name for host in plan.inventory.skipped])
    if restarted := restarted_workers(plan):
        verb = "rebooted" if reboots_workers(plan) else "restarted"
        return f"{len(restarted)} {verb} and Ready" + (f"; skipped: {skipped}" if skipped else "")
    if skipped:
        return f"skipped: {skipped}"
    phase = plan.phase(PhaseName.WORKERS)
    return phase.note if phase and phase.note else "none"


def hosts_file_kept(plan: Plan) -> tuple[str, ...]:
    """The masters to whose hosts files this plan adds lines that it does not remove."""
    steps = [step for phase in plan.phases for step in phase.steps]
    removed = {step.host for step in steps if step.name == StepName.RELEASE_HOSTS}
    return tuple(step.host for step in steps if step.name == StepName.RESOLVE_HOSTS and step.host not in removed)
