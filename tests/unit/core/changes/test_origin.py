"""A write is hidden as a controller's only if something shows that it is one."""

import pytest

from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.origin import Origin, find_origin
from orchestrator.core.objects.authors import Author
from orchestrator.kubernetes.registry import ObjectKey

OWNED = {
    "ownerReferences": [{"uid": "database", "controller": True}],
    "managedFields": [{"manager": "operator", "fieldsV1": {"f:metadata": {"f:ownerReferences": {}}}}],
    "labels": {"app": "db"},
}
PROVISIONED = {"annotations": {"pv.kubernetes.io/provisioned-by": "disks.example.org"}, "finalizers": ["hold"]}
WATCHED = {"managedFields": [{"manager": "operator", "subresource": "status"}]}
SCALE = {"spec": {"replicas": 0}}
RESIZE = {"spec": {"capacity": {"storage": "2Gi"}}}


@pytest.mark.parametrize(
    ("resource", "metadata", "manager", "change", "origin"),
    [
        ("statefulsets", OWNED, "", SCALE, Origin.UNCLASSIFIED),
        ("statefulsets", OWNED, "dashboard", SCALE, Origin.UNCLASSIFIED),
        ("statefulsets", OWNED, "k9s", SCALE, Origin.PERSON),
        ("statefulsets", OWNED, "operator", SCALE, Origin.CONTROLLER),
        ("pods", OWNED, "", {"spec": {"nodeName": "worker"}}, Origin.CONTROLLER),
        ("pods", OWNED, "", {"metadata": OWNED | {"labels": {}}}, Origin.UNCLASSIFIED),
        ("persistentvolumes", {}, "csi-resizer", RESIZE, Origin.CONTROLLER),
        ("persistentvolumes", PROVISIONED, "any-driver", RESIZE, Origin.CONTROLLER),
        ("persistentvolumes", {}, "any-script", RESIZE, Origin.UNCLASSIFIED),
        ("persistentvolumes", PROVISIONED, "kubectl-edit", RESIZE, Origin.PERSON),
        ("persistentvolumes", PROVISIONED, "", {"metadata": PROVISIONED | {"finalizers": []}}, Origin.PERSON),
        ("widgets.example.com", WATCHED, "operator", {"metadata": WATCHED | {"finalizers": ["a"]}}, Origin.CONTROLLER),
        ("widgets.example.com", WATCHED, "operator", SCALE, Origin.UNCLASSIFIED),
    ],
)
def test_origin_of_an_update(resource, metadata, manager, change, origin):
    before = {"metadata": metadata}
    key = ObjectKey(resource, "", "db")
    assert find_origin(key, ChangeVerb.UPDATED, Author(manager), before, before | change) is origin
