"""Objects that are stored in an API version that the cluster does not serve."""

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.served_versions import convert_crd_to_v1, served_version

CLAIM = {"apiVersion": "resource.k8s.io/v1beta2", "kind": "ResourceClaim"}


def serving(*kinds: str) -> ApiResponse:
    return ApiResponse(200, {"resources": [{"name": f"{kind.lower()}s", "kind": kind} for kind in kinds]})


def test_version_changes_only_if_it_does_not_serve_the_kind() -> None:
    discovery = {"other/v1": serving("Route"), "g/v1": serving("Route", "Grant"), "g/v1beta1": serving("Grant")}
    assert served_version("g/v1beta1", "Route", discovery) == "g/v1"
    assert served_version("g/v1beta1", "Grant", discovery) == "g/v1beta1"
    assert served_version("g/v1beta1", "Absent", discovery) == "g/v1beta1"
    assert served_version("g/v2", "Route", discovery | {"g/v2": ApiResponse(503)}) == "g/v2"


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
