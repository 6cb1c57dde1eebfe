"""Objects that are stored in a version that nobody serves."""

from __future__ import annotations

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.served_versions import convert_crd_to_v1, to_served_version

CLAIM = {"apiVersion": "resource.k8s.io/v1beta2", "kind": "ResourceClaim"}


def group(*versions: str) -> ApiResponse:
    served = [{"groupVersion": f"resource.k8s.io/{version}"} for version in versions]
    return ApiResponse(200, {"versions": served, "preferredVersion": served[0]})


def test_an_object_changes_its_version_only_if_it_must() -> None:
    assert to_served_version(CLAIM, group("v1", "v1beta2")) == CLAIM
    assert to_served_version(CLAIM, group("v1"))["apiVersion"] == "resource.k8s.io/v1"
    assert to_served_version(CLAIM, ApiResponse(404)) == CLAIM
    assert to_served_version({"apiVersion": "v1"}, None) == {"apiVersion": "v1"}


def test_a_definition_says_for_each_version_what_it_said_for_all() -> None:
    """The form in which Kubernetes 1.20 to 1.37 store it."""
    schema, column = {"openAPIV3Schema": {"type": "object"}}, {"name": "Size", "type": "string"}
    stored = {
        "apiVersion": "apiextensions.k8s.io/v1beta1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "version": "v1",
            "versions": [{"name": "v1", "served": True, "storage": True}],
            "validation": schema,
            "subresources": {"status": {}},
            "additionalPrinterColumns": [{**column, "JSONPath": ".spec.size"}],
            "preserveUnknownFields": False,
            "conversion": {
                "strategy": "Webhook",
                "webhookClientConfig": {"url": "u"},
                "conversionReviewVersions": ["v1"],
            },
        },
    }
    assert convert_crd_to_v1(stored) == {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "versions": [
                {
                    "name": "v1",
                    "served": True,
                    "storage": True,
                    "schema": schema,
                    "subresources": {"status": {}},
                    "additionalPrinterColumns": [{**column, "jsonPath": ".spec.size"}],
                }
            ],
            "conversion": {
                "strategy": "Webhook",
                "webhook": {"clientConfig": {"url": "u"}, "conversionReviewVersions": ["v1"]},
            },
        },
    }
    assert convert_crd_to_v1(CLAIM) == CLAIM
