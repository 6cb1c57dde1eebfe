"""Objects that are stored in an API version that the cluster does not serve."""

from __future__ import annotations

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.served_versions import convert_crd_to_v1, to_served_version

CLAIM = {"apiVersion": "resource.k8s.io/v1beta2", "kind": "ResourceClaim"}


def group(*versions: str) -> ApiResponse:
    served = [{"groupVersion": f"resource.k8s.io/{version}"} for version in versions]
    return ApiResponse(200, {"versions": served, "preferredVersion": served[0]})


def test_version_changes_only_if_it_is_not_served() -> None:
    assert to_served_version(CLAIM, group("v1", "v1beta2")) == CLAIM
    assert to_served_version(CLAIM, group("v1"))["apiVersion"] == "resource.k8s.io/v1"
    assert to_served_version(CLAIM, ApiResponse(404)) == CLAIM
    assert to_served_version({"apiVersion": "v1"}, None) == {"apiVersion": "v1"}


def test_crd_conversion_moves_shared_fields_into_each_version() -> None:
    """Kubernetes 1.20 to 1.37 store CRDs in this v1beta1 form."""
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
