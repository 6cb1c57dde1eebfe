"""Judging whether an API server can read the objects of a snapshot."""

import contextlib

from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.rehearsal.api import (
    ResourceListing,
    evaluate_listings,
    group_versions,
    listable_resources,
    read_listings,
    resources_to_list,
)
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.contents import Contents, ContentsReader, ObjectCount


def contents(**objects: int) -> Contents:
    counts = tuple(ObjectCount(resource=name, namespace="shop", objects=count) for name, count in objects.items())
    return ContentsReader().result().model_copy(update={"objects": counts})


def test_listable_resources_are_discovered_for_every_group_version() -> None:
    versions = [{"groupVersion": "cilium.io/v2"}, {"groupVersion": "cilium.io/v2alpha1"}]
    groups = ApiResponse(200, {"groups": [{"name": "cilium.io", "versions": versions}]})
    assert list(group_versions(groups)) == ["/api/v1", "/apis/cilium.io/v2", "/apis/cilium.io/v2alpha1"]
    resources = [
        {"name": "deployments", "verbs": ["get", "list"]},
        {"name": "deployments/scale", "verbs": ["get", "list"]},
        {"name": "bindings", "verbs": ["create"]},
    ]
    listable = listable_resources("/apis/apps/v1", ApiResponse(200, {"resources": resources}))
    assert list(listable) == [("apps/deployments", "/apis/apps/v1/deployments")]


def test_every_object_in_the_snapshot_must_be_listed() -> None:
    listings = (
        ResourceListing("/pods", 3),
        ResourceListing("/configmaps", 9),  # the API server has written one more
        ResourceListing("/events", 0),  # they expire
        ResourceListing("/secrets", 0, "unable to transform key"),
        ResourceListing("example.com/widgets", 0, "conversion webhook for example.com/v1, Kind=Widget failed"),
    )
    result = evaluate_listings(
        contents(pods=4, configmaps=8, events=5, secrets=2, jobs=1, masterleases=3), listings, "v1.34.3", 4.04
    )
    assert result.faults == (
        "secrets: unable to transform key",
        "pods: 3 of 4 objects are listed",
        "batch/jobs: the API server does not serve this resource, but the file has 1 object",
    )
    assert result.unread == ("example.com/widgets",)
    assert (result.resources, result.objects, result.ready_s) == (5, 12, 4.0)


STARTED = "10.5 14.5 Kubernetes v1.34.3\n"


def test_listings_from_a_host_are_evaluated_by_the_same_rules() -> None:
    output = STARTED + '/pods 200 4 \n/secrets 500 0 {"message":"no key"}\nbatch/jobs 404 0 not found\n'
    result = read_listings(contents(pods=4, secrets=2, jobs=1), output)
    assert result.faults == (
        "secrets: no key",
        "batch/jobs: the API server does not serve this resource, but the file has 1 object",
    )
    assert (result.version, result.ready_s, result.objects) == ("v1.34.3", 4.0, 4)


def test_only_valid_resource_names_are_sent_to_a_host() -> None:
    assert resources_to_list(contents(**{"pods": 1, "*.a b": 1, "masterleases": 1})) == ("/namespaces", "/pods")


@given(st.sampled_from(["", STARTED, f"{STARTED}/pods ", f"{STARTED}/pods 500 "]), st.text())
def test_malformed_listing_raises_only_response_error(prefix: str, text: str) -> None:
    with contextlib.suppress(ResponseError):
        read_listings(contents(pods=1), prefix + text)
