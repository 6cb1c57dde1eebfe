"""Check that the data has the ClusterRoleBindings from which kubeadm's certificates get their rights.

`kubeadm init` and `kubeadm upgrade` create them, and an API server does not. Source: kubeadm,
app/phases/certs/certlist.go, and kubernetes/kubernetes#138957.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from orchestrator.core.hosts.completion import SUPER_ADMIN
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.trust import CertificateSubject
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.kubectl import choose_kubectl, kubectl_on
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.etcd.versions import split_version
from orchestrator.kubernetes.bindings import Grant

_ADMINS = "kubeadm:cluster-admins"
_KUBELET_CLIENT = "kube-apiserver-kubelet-client"
_FIRST_PATCH_WITHOUT_GROUP = {33: 12, 34: 8, 35: 5, 36: 1}
"""By minor version: from this patch on, the API server's certificate for kubelet has no group."""
_WEAK_ROLES = frozenset({"view", "edit", "admin"})


class _Binding(NamedTuple):
    name: str
    grant: Grant

    @property
    def creation(self) -> tuple[str, ...]:
        role, kind, subject = self.grant
        return "create", "clusterrolebinding", self.name, f"--clusterrole={role}", f"--{kind.lower()}={subject}"


_FOR_ADMINS = _Binding(_ADMINS, Grant("cluster-admin", "Group", _ADMINS))
_FOR_KUBELET = _Binding("kubeadm:apiserver-kubelet-client", Grant("system:kubelet-api-admin", "User", _KUBELET_CLIENT))


def issued_subjects(kubeadm_version: str) -> tuple[CertificateSubject, ...]:
    """Return the subjects that need a binding, of the certificates that this kubeadm issues for a master."""
    _, minor, patch = split_version(kubeadm_version) or (0, 0, 0)
    if minor < 29:
        return ()
    admin = CertificateSubject("kubernetes-admin", (_ADMINS,))
    if minor >= min(_FIRST_PATCH_WITHOUT_GROUP) and patch >= _FIRST_PATCH_WITHOUT_GROUP.get(minor, 0):
        return (admin, CertificateSubject(_KUBELET_CLIENT))
    return (admin, CertificateSubject(_KUBELET_CLIENT, (_ADMINS,)))


def check_snapshot_bindings(
    inventory: Inventory, hosts: Iterable[HostFacts], grants: Collection[Grant]
) -> Iterator[Finding]:
    for facts in hosts:
        yield from check_bindings(inventory, facts.host, facts.needs.subjects, grants)


def check_bindings(
    inventory: Inventory,
    host: str,
    subjects: Iterable[CertificateSubject],
    grants: Collection[Grant],
    *,
    is_live: bool = False,
) -> Iterator[Finding]:
    """``grants`` are the snapshot's, or the running cluster's. Every cluster has some, so empty means unknown."""
    data = "the cluster" if is_live else "the snapshot"
    for subject in subjects:
        binding = _needed_binding(subject)
        roles = _roles_of(subject, grants)
        if binding is None or "cluster-admin" in roles:
            continue
        use = "admin.conf"
        if subject.user == _KUBELET_CLIENT:
            use = "`kubectl logs` and `exec`"
            if _FOR_KUBELET.grant.role in roles:
                continue
        repair = _describe_repair(binding, inventory, host, is_live=is_live)
        if not grants or roles - _WEAK_ROLES:  # a role of the operator's own may be enough
            what = f"whether {data} grants the permissions for {use}"
            yield unchecked(Check.ROLE_BINDING, host, what, f"if you get `Forbidden` afterwards, {repair}")
            continue
        what = f"{data} lacks the ClusterRoleBinding {binding.name}: with this host's certificates, {use} would fail"
        remedy = f"first {repair}" if is_live else f"add --override role-binding, and after the restore {repair}"
        yield block(Check.ROLE_BINDING, host, what, remedy, can_override=True)


def _needed_binding(subject: CertificateSubject) -> _Binding | None:
    if "system:masters" in subject.groups:  # the API server allows this group everything
        return None
    if _ADMINS in subject.groups:
        return _FOR_ADMINS
    return _FOR_KUBELET if subject.user == _KUBELET_CLIENT else None


def _roles_of(subject: CertificateSubject, grants: Iterable[Grant]) -> set[str]:
    names = {("Group", group) for group in subject.groups} | {("User", subject.user)}
    return {grant.role for grant in grants if (grant.kind, grant.name) in names}


def _describe_repair(binding: _Binding, inventory: Inventory, host: str, *, is_live: bool) -> str:
    if is_live:
        return f"run {choose_kubectl(inventory).in_sentence(*binding.creation)}"
    if binding is _FOR_KUBELET:
        return f"run {kubectl_on(inventory.host(host), Paths().kubeconfig, inventory).in_sentence(*binding.creation)}"
    # admin.conf cannot give itself rights, and only the first master has a super-admin.conf.
    command = kubectl_on(inventory.host(host), SUPER_ADMIN, inventory).in_sentence(*binding.creation)
    return f"run {command}; it needs {SUPER_ADMIN}, which `kubeadm init phase kubeconfig super-admin` creates on {host}"
