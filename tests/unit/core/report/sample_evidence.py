"""Sample evidence of what a restored cluster contains."""

from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.cost import ResourceCount
from orchestrator.core.verification.evidence import Evidence, KeyStatistics, MemberEvidence
from tests.support import builders

SNAPSHOT = builders.snapshot_facts()


REVISION = SNAPSHOT.revision


KEYS = {
    "minions/w1": 5,
    "minions/w2": 6,
    "leases/kube-node-lease/w1": REVISION + 9,
    "leases/kube-node-lease/w2": 7,
    "masterleases/10.0.0.11": REVISION + 3,
    "masterleases/10.0.0.14": 8,
    "pods/shop/cart": 9,
    "pods/shop/new": REVISION + 20,
}


COUNTS = tuple(
    ResourceCount(resource=name, snapshot=in_snapshot, live=live)
    for name, in_snapshot, live in (("leases", 2, 2), ("masterleases", 2, 1), ("nodes", 2, 3), ("pods", 1, 12_000))
)


def member(number: int, **changed: object) -> MemberEvidence:
    plan = builders.plan()
    facts, ids = plan.facts[number], plan.predicted_ids.members
    default = MemberEvidence(
        host=facts.host,
        member=facts.member,
        id=ids[facts.member],
        id_predicted=ids[facts.member],
        version="3.5.1",
        revision=REVISION + 20,
        compacted_revision=-1,
        hash_kv=SNAPSHOT.hash_kv,
        keys_then=SNAPSHOT.live_keys,
        keys_now=SNAPSHOT.live_keys + 1,
    )
    return default.model_copy(update=changed)


def evidence(**changed: object) -> Evidence:
    key_statistics = KeyStatistics("/registry/", REVISION)
    for key, revision in KEYS.items():
        key_statistics.add(f"/registry/{key}".encode(), revision)
    default = Evidence(
        revision=REVISION,
        snapshot_keys=SNAPSHOT.live_keys,
        members=tuple(member(number) for number in range(3)),
        resources=key_statistics.resource_counts(COUNTS),
        stale=key_statistics.stale_objects(builders.masters()["master-1"], IN_RUNBOOK),
    )
    return default.model_copy(update=changed)
