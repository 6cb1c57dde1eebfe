"""A deletion that waits for a recovered operator is found, although the recovery does not select it."""

import asyncio
from types import SimpleNamespace

from harness.next_steps import render_after
from orchestrator.app.objects.recover import find_endangered
from orchestrator.core.objects.deletions import Deletions, danger_error
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryPlan
from orchestrator.kubernetes.registry import ObjectKey

METADATA = {"namespace": "shop", "name": "main", "finalizers": ["example.org/drop"]}
CRD_SPEC = {"group": "example.org", "names": {"plural": "databases"}, "versions": [{"name": "v1", "served": True}]}
BINDING = {
    "metadata": {"name": "operator"},
    "roleRef": {"kind": "ClusterRole", "name": "all"},
    "subjects": [{"kind": "ServiceAccount", "namespace": "system", "name": "default"}],
}
LISTS = {
    "clusterrolebindings": [BINDING],
    "clusterroles": [
        {"metadata": {"name": "all"}, "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}
    ],
    "customresourcedefinitions": [
        {"metadata": {"name": "databases.example.org"}, "spec": CRD_SPEC},
        {"metadata": {"name": "queues.example.org"}, "spec": CRD_SPEC | {"names": {"plural": "queues"}}},
    ],
    "databases": [{"metadata": METADATA | {"deletionTimestamp": "t"}}, {"metadata": METADATA | {"name": "kept"}}],
}


def test_waiting_object_is_found_and_refused_lists_are_reported():
    async def list_all(path):
        return LISTS.get(path.rpartition("/")[2])

    pod = {"apiVersion": "v1", "kind": "Pod"}
    plan = RecoveryPlan((RecoveryItem(ObjectKey("pods", "system", "operator"), RecoveryAction.CREATE, value=pod),), {})
    warnings = []
    found, unlisted = asyncio.run(
        find_endangered(SimpleNamespace(list_all=list_all), plan, Deletions(), warnings.append)
    )
    assert found == (ObjectKey("databases.example.org", "shop", "main"),)
    assert unlisted == ("queues.example.org",)
    assert warnings[0].endswith("cannot list rolebindings, roles, queues.example.org")

    render = render_after("recover --snapshot a.db -n system")
    command = render(danger_error(found, Deletions(), {}).next_step)
    assert "databases.example.org/main" in command
    assert "-n shop" in command
    assert "system" not in command
