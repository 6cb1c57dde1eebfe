"""Map a resource, as its etcd key names it, to the API group that serves it.

The key of a custom resource contains its group. The key of a built-in resource does not, so a table supplies it.

Source: kubernetes/kubernetes v1.20 to v1.37, pkg/kubeapiserver/default_storage_factory_builder.go
(SpecialDefaultResourcePrefixes) and the storage providers in pkg/registry/*/rest/storage_*.go.
"""

from orchestrator.kubernetes.registry import OTHER_KEYS

NOT_SERVED = frozenset(("masterleases", "peerserverleases", "ranges", OTHER_KEYS))
"""The resources in etcd that no API serves.

These are the API servers' own leases, the addresses and ports that they allocated, and keys that are not objects.
"""
_BUILT_IN = {
    "": "configmaps endpoints events limitranges namespaces nodes persistentvolumeclaims persistentvolumes pods "
    "podtemplates replicationcontrollers resourcequotas secrets serviceaccounts services",
    "admissionregistration.k8s.io": "mutatingadmissionpolicies mutatingadmissionpolicybindings "
    "mutatingwebhookconfigurations validatingadmissionpolicies "
    "validatingadmissionpolicybindings validatingwebhookconfigurations",
    "apps": "controllerrevisions daemonsets deployments replicasets statefulsets",
    "autoscaling": "horizontalpodautoscalers",
    "batch": "cronjobs jobs",
    "certificates.k8s.io": "certificatesigningrequests clustertrustbundles podcertificaterequests",
    "coordination.k8s.io": "leasecandidates leases",
    "discovery.k8s.io": "endpointslices",
    "flowcontrol.apiserver.k8s.io": "flowschemas prioritylevelconfigurations",
    "internal.apiserver.k8s.io": "storageversions",
    "lifecycle.k8s.io": "evictionrequests",
    "networking.k8s.io": "clustercidrs ingressclasses ingresses ipaddresses networkpolicies servicecidrs",
    "node.k8s.io": "runtimeclasses",
    "policy": "poddisruptionbudgets podsecuritypolicies",
    "rbac.authorization.k8s.io": "clusterrolebindings clusterroles rolebindings roles",
    "resource.k8s.io": "deviceclasses devicetaintrules podschedulingcontexts resourceclaims resourceclaimtemplates "
    "resourceclasses resourcepoolstatusrequests resourceslices",
    "scheduling.k8s.io": "compositepodgroups podgroups priorityclasses workloads",
    "storage.k8s.io": "csidrivers csinodes csistoragecapacities storageclasses volumeattachments "
    "volumeattributesclasses",
    "storagemigration.k8s.io": "storageversionmigrations",
}
_GROUPS = {resource: group for group, resources in _BUILT_IN.items() for resource in resources.split()}
_STORED_AS = {"controllers": "replicationcontrollers", "ingress": "ingresses"}
"""Resources that etcd stores under another name. `kubernetes.registry` handles nodes, services and endpoints."""


def api_resource(resource: str) -> str:
    """Return `GROUP/RESOURCE` for the ``resource`` of an ``ObjectKey``, such as `apps/deployments` or `/pods`.

    Return "" if no known API serves the resource, as for address ranges and the leases of API servers.
    """
    name, _, group = resource.partition(".")
    if group:
        return f"{group}/{name}"
    name = _STORED_AS.get(name, name)
    return f"{_GROUPS[name]}/{name}" if name in _GROUPS else ""
