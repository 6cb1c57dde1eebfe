"""Mapping etcd keys to objects, and detecting the registry prefix."""

import pytest

from orchestrator.kubernetes.registry import OTHER_KEYS, KeyCounter, ObjectKey, parse_key

KEYS = {
    "configmaps/shop/cart": ("configmaps", "shop", "cart"),
    "minions/worker-1": ("nodes", "", "worker-1"),
    "masterleases/10.0.0.1": ("masterleases", "", "10.0.0.1"),
    "services/specs/shop/web": ("services", "shop", "web"),
    "services/endpoints/shop/web": ("endpoints", "shop", "web"),
    "ranges/serviceips": ("ranges", "", "serviceips"),
    "clusterroles/system:node": ("clusterroles", "", "system:node"),
    "example.com/widgets/shop/blue": ("widgets.example.com", "shop", "blue"),
    "example.com/gadgets/red": ("gadgets.example.com", "", "red"),
    "apiregistration.k8s.io/apiservices/v1.apps": ("apiservices.apiregistration.k8s.io", "", "v1.apps"),
    "events/shop/web.17a/b": ("events", "shop", "web.17a/b"),
    "alone": (OTHER_KEYS, "", "alone"),
}


@pytest.mark.parametrize("key", KEYS)
@pytest.mark.parametrize("prefix", ["/registry/", "/kubernetes.io/", "/a/b/"])
def test_keys_of_objects_are_parsed(prefix: str, key: str) -> None:
    assert parse_key(prefix.encode(), f"{prefix}{key}".encode()) == ObjectKey(*KEYS[key])


def test_key_outside_prefix_is_other() -> None:
    assert parse_key(b"/registry/", b"compact_rev_key") == (OTHER_KEYS, "", "compact_rev_key")
    assert parse_key(b"/registry/", b"\xff\0") == (OTHER_KEYS, "", "\N{REPLACEMENT CHARACTER}\0")


def test_full_names() -> None:
    assert ObjectKey("pods", "shop", "web").full_name == "shop/web"
    assert ObjectKey("nodes", "", "worker-1").full_name == "worker-1"


def prefix_of(*keys: str) -> bytes:
    counter = KeyCounter()
    for key in keys:
        counter.add(key.encode())
    return counter.prefix()


def test_prefix_is_found() -> None:
    assert prefix_of() == b"/registry/"
    assert prefix_of("compact_rev_key", "/registry", "minions/w") == b"/registry/"
    assert prefix_of("/kubernetes.io/minions/w") == b"/kubernetes.io/"
    assert prefix_of("/clusters/a/namespaces/kube-system") == b"/clusters/a/"


def test_custom_resource_with_builtin_name_does_not_change_prefix() -> None:
    lookalikes = [f"/x/example.com/minions/{number}" for number in range(50)]
    pvcs = [f"/x/example.com/persistentvolumeclaims/n{number}/a" for number in range(50)]
    assert prefix_of("/x/namespaces/kube-system", *lookalikes, *pvcs) == b"/x/"
    assert prefix_of("/x/minions/w", "/x/masterleases/10.0.0.1", *lookalikes) == b"/x/"
