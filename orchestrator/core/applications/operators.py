"""The general warning about operators that replicate data, and that `core.leaders` does not know."""

from collections import Counter
from collections.abc import Iterator

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroups, Workload
from orchestrator.core.model.applications import EffectReason
from orchestrator.core.text import join_names
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import qualified_kind
from orchestrator.kubernetes.parked_pods import has_lasting_volume

_KNOWN_OWNERS = (
    "Cluster.postgresql.cnpg.io",
    "PostgresCluster.postgres-operator.crunchydata.com",
    "postgresql.acid.zalan.do",
)


def operator_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    snapshot = forecast_input.snapshot
    replicas: Counter[Workload] = Counter()
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            owner = _custom_owner(snapshot, workload)
            if owner and owner.kind not in _KNOWN_OWNERS:
                pods = filter(None, (snapshot.get("Pod", name) for name in group.stored))
                replicas[owner] += sum(has_lasting_volume(pod) and pod.spec.restartPolicy == "Always" for pod in pods)
    if owners := sorted(str(owner) for owner, count in replicas.items() if count > 1):
        what = "may record a leader in etcd; after a failover, reverting that record can promote a stale replica"
        yield Harm(EffectReason.REPLICATED_DATA, join_names(owners), what)


def _custom_owner(snapshot: OutlineStore, workload: Workload) -> Workload | None:
    if "." in workload.kind:
        return workload
    controller = snapshot.get(*workload) if workload.kind in ("Deployment", "StatefulSet") else None
    if controller is None:
        return None
    for owner in controller.metadata.ownerReferences:
        kind = qualified_kind(owner.kind, owner.apiVersion)
        if "." in kind:
            return Workload(kind, f"{workload.name.partition('/')[0]}/{owner.name}")
    return None
