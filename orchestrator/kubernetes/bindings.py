"""ClusterRoleBindings, as the API server stores them."""

from typing import NamedTuple

from orchestrator.kubernetes.outlines import read_outline


class Grant(NamedTuple):
    """A ClusterRole that is bound to a subject, whose ``kind`` is `User`, `Group` or `ServiceAccount`."""

    role: str
    kind: str
    name: str


def read_grants(value: bytes) -> list[Grant]:
    """Read a ClusterRoleBinding. Raises ``ObjectError``."""
    binding = read_outline("ClusterRoleBinding", value, checks_text=True)
    return [Grant(binding.roleRef.name, subject.kind, subject.name) for subject in binding.subjects]
