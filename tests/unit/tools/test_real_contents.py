"""Test how the real lab compares the objects that API servers return."""

from typing import Any

from harness.real.contents import changes, identity


def _object(kind: str, uid: str = "u1", **content: Any) -> dict[str, Any]:
    return {"kind": kind, "metadata": {"name": "a", "uid": uid, "resourceVersion": "7"}, **content}


def test_new_missing_and_changed_objects_are_listed() -> None:
    before = {"ConfigMap//a": "u1 x", "ConfigMap//b": "u2 x", "ConfigMap//c": "u3 x"}
    after = {"ConfigMap//b": "u2 y", "ConfigMap//c": "u3 x", "ConfigMap//d": "u4 x"}
    assert changes(before, after) == ["made since: ConfigMap//d", "missing: ConfigMap//a", "changed: ConfigMap//b"]
    assert changes(before, before) == []


def test_identity_ignores_status_and_resource_version() -> None:
    other = _object("Deployment", spec={"replicas": 2}, status={"replicas": 1})
    other["metadata"]["resourceVersion"] = "8"
    assert identity(_object("Deployment", spec={"replicas": 2})) == identity(other)
    assert identity(_object("Deployment", spec={"replicas": 3})) != identity(other)


def test_recreated_object_has_a_new_identity() -> None:
    assert identity(_object("ConfigMap")) != identity(_object("ConfigMap", uid="u2"))


def test_renewed_lease_keeps_its_identity() -> None:
    assert identity(_object("Lease", spec={"renewTime": "1"})) == identity(_object("Lease", spec={"renewTime": "2"}))
