"""ClusterRoleBindings, as the API server stores them. Source: k8s.io/api, rbac/v1/generated.proto."""

from __future__ import annotations

from typing import NamedTuple

from orchestrator.kubernetes.fields import Field, get_messages, get_text, open_object

_NAME = Field(3, "name")


class Grant(NamedTuple):
    """A ClusterRole that is bound to a subject, whose ``kind`` is `User`, `Group` or `ServiceAccount`."""

    role: str
    kind: str
    name: str


def read_grants(value: bytes) -> list[Grant]:
    """Read a ClusterRoleBinding. Raises ``ObjectError``."""
    binding = open_object(value)
    role = get_text(binding, Field(3, "roleRef"), _NAME)
    subjects = get_messages(binding, Field(2, "subjects"))
    return [Grant(role, get_text(subject, Field(1, "kind")), get_text(subject, _NAME)) for subject in subjects]
