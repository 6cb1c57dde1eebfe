"""Every built-in resource that etcd can store maps to its API group."""

import json

from orchestrator.adapters.objects.kubernetes_schema import SCHEMA_PATH
from orchestrator.kubernetes.registry import api_resource
from tools.schema.__main__ import format_table

NEVER_STORED = {
    "": "bindings componentstatuses ephemeralcontainers podstatusresults rangeallocations",
    "apidiscovery.k8s.io": "apigroupdiscoveries",
    "apiextensions.k8s.io": "customresourcedefinitions",  # its key has the group
    "apps": "scales",
    "authentication.k8s.io": "selfsubjectreviews tokenrequests tokenreviews",
    "authorization.k8s.io": "localsubjectaccessreviews selfsubjectaccessreviews selfsubjectrulesreviews "
    "subjectaccessreviews",
    "autoscaling": "scales",
    "batch": "jobtemplates",
    "events.k8s.io": "events",  # stored as the core group's
    "extensions": "daemonsets deployments ingresses networkpolicies podsecuritypolicies replicasets scales",  # moved
    "imagepolicy.k8s.io": "imagereviews",
    "lifecycle.k8s.io": "evictions",
    "policy": "evictions",
    "testapigroup.apimachinery.k8s.io": "carps",
}


def plural(kind: str) -> str:
    name = kind.lower()
    if name in ("endpoints", "ephemeralcontainers"):
        return name
    if name.endswith("s"):
        return f"{name}es"
    return f"{name[:-1]}ies" if name.endswith("y") and name[-2] not in "aeiou" else f"{name}s"


def test_the_committed_table_has_the_format_that_the_generator_writes() -> None:
    assert SCHEMA_PATH.read_bytes() == format_table(json.loads(SCHEMA_PATH.read_bytes()))


def test_every_stored_kind_maps_to_its_api_resource() -> None:
    """The table of kinds is generated from Kubernetes' modules, so a kind added by a new version fails this test."""
    kinds = json.loads(SCHEMA_PATH.read_bytes())["kinds"]
    named = {(api.rpartition("/")[0], plural(kind)) for api, kind in (name.split() for name in kinds)}
    stored = {(group, name) for group, name in named if name not in NEVER_STORED.get(group, "").split()}
    assert len(stored) > 70
    assert [f"{group}/{name}" for group, name in sorted(stored) if api_resource(name) != f"{group}/{name}"] == []
