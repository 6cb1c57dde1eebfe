"""Write to the restored etcd before the controllers start."""

from hashlib import sha256

from orchestrator.adapters.objects.kubernetes_schema import verify_whole
from orchestrator.adapters.push_source import BytesSource
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.edit_keys import encrypts_workloads, unlock
from orchestrator.core.applications.later_moves import Values, guarded_transactions
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionResult
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.lock_out import with_lock_out
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.outline_store import OutlineStore


async def empty_store(cluster: Cluster, plan: Plan) -> OutlineStore:
    """Return the store from which a run derives those that it reads. It has the keys that the plan has pinned."""
    assert plan.cost is not None
    store = OutlineStore(plan.cost.prefix.encode())
    store.verify = verify_whole
    if plan.protection and encrypts_workloads(plan.protection.keys):
        await unlock(cluster, store, plan.protection.keys)
    return store


async def restored_member(cluster: Cluster, host: str) -> HostFacts:
    member = (await cluster.observe([host], all_must_answer=False)).facts_by_host.get(host)
    if member is None or member.member.config is None:
        raise ResponseError(f"{host} does not respond")
    return member


async def push_run_file(cluster: Cluster, plan: Plan, attempt: str, host: str, name: str, text: bytes) -> str | None:
    """Return the file's path on the host, or None if it was not written."""
    path = f"{plan.inventory.host(host).paths.state}/{plan.run}/{name}"
    outcome = await cluster.remotes[host].push(BytesSource(text), path, sha256(text).hexdigest(), attempt)
    return path if outcome.result is ActionResult.DONE else None


async def write_values(
    cluster: Cluster, plan: Plan, attempt: str, member: HostFacts, values: Values, *, is_guarded: bool = True
) -> bool:
    """Return whether etcd has taken every value. They travel in a file, because a pod may hold secrets."""
    assert plan.restored is not None
    assert plan.cost is not None
    assert member.member.config is not None
    if not values:
        return True
    revision = plan.restored.revision if is_guarded else None
    transactions = guarded_transactions(OutlineStore(plan.cost.prefix.encode()), values, revision)
    text = "".join(f"{transaction}\n" for transaction in transactions).encode()
    path = await push_run_file(cluster, plan, attempt, member.host, "transactions", text)
    if path is None:
        return False
    script = Script(file="start/transactions.sh", values={**client_values(member.member.config), "path": path})
    return (await cluster.query(member.host, with_lock_out(script, plan, attempt, member.host))).exit_code == 0
