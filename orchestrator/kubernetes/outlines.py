"""Read and edit the outline of a stored object: the few fields that decide what a restore does to an application.

An outline is a message of the `protobuf` package, whose fields are named as in JSON. A missing field reads as empty.
That package decodes in C, which 50,000 pods need, and it keeps the fields that it does not know. A unit test compares
the field numbers with the table that is generated from Kubernetes' sources.
"""

import json
from base64 import b64decode
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from functools import cache, lru_cache
from typing import Any

from google.protobuf.message import DecodeError

from orchestrator.etcd.descriptors import message_classes
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError, read_document

Outline = Any
Patch = Mapping[str, Any]
"""A JSON merge patch: None removes a field, and a list replaces the whole list. Keys such as "0" patch its items."""

CUSTOM = "Custom"
"""The kind under which the metadata of any custom resource is read."""
CONFIGURATION_KINDS = {"configmaps": "ConfigMap", "secrets": "Secret"}
KINDS = {
    **CONFIGURATION_KINDS,
    "cronjobs": "CronJob",
    "csinodes": "CSINode",
    "daemonsets": "DaemonSet",
    "deployments": "Deployment",
    "endpoints": "Endpoints",
    "jobs": "Job",
    "mutatingwebhookconfigurations": "MutatingWebhookConfiguration",
    "namespaces": "Namespace",
    "nodes": "Node",
    "persistentvolumeclaims": "PersistentVolumeClaim",
    "persistentvolumes": "PersistentVolume",
    "pods": "Pod",
    "replicasets": "ReplicaSet",
    "serviceaccounts": "ServiceAccount",
    "services": "Service",
    "statefulsets": "StatefulSet",
    "validatingwebhookconfigurations": "ValidatingWebhookConfiguration",
    "volumeattachments": "VolumeAttachment",
}
"""The kinds that have an outline, by resource."""
NODE_CLAIMS = "nodeclaims.karpenter.sh"
MACHINES = "machines.cluster.x-k8s.io"
MACHINE_CLUSTERS = "clusters.cluster.x-k8s.io"
MACHINE_KINDS = {NODE_CLAIMS: "NodeClaim", MACHINES: "Machine", MACHINE_CLUSTERS: "MachineCluster"}
OTHER_KINDS = {
    **MACHINE_KINDS,
    "clusterrolebindings": "ClusterRoleBinding",
    "clusterroles": "ClusterRole",
    "csidrivers": "CSIDriver",
    "endpointslices": "EndpointSlice",
    "leases": "Lease",
    "rolebindings": "RoleBinding",
    "roles": "Role",
    "clusters.postgresql.cnpg.io": "PostgresCluster",
    "mariadbs.k8s.mariadb.com": "MariaDB",
    "replicas.longhorn.io": "LonghornReplica",
    "virtualmachineinstances.kubevirt.io": "VirtualMachineInstance",
}
"""Further kinds, whose live objects are read only on demand."""
VIEWS = {
    "AttachmentMetadata": "VolumeAttachment",
    "Authorship": "Pod",  # or any other built-in kind
    "ClaimBinding": "PersistentVolumeClaim",
    "ClaimConditions": "PersistentVolumeClaim",
    "ConfigMapMetadata": "ConfigMap",
    "CronJobRuns": "CronJob",
    "CronJobUses": "CronJob",
    "DaemonSetUses": "DaemonSet",
    "DeploymentUses": "Deployment",
    "EndpointSliceAddresses": "EndpointSlice",
    "EndpointSlicePlaces": "EndpointSlice",
    "JobPods": "Job",
    "JobRuns": "Job",
    "EndpointsMetadata": "Endpoints",
    "Finalizers": "VolumeAttachment",
    "MutatingWebhookScope": "MutatingWebhookConfiguration",
    "NamespaceMetadata": "Namespace",
    "NodeCapacity": "Node",
    "NodeConditions": "Node",
    "NodeImages": "Node",
    "NodeMarks": "Node",
    "NodeReport": "Node",
    "PodAddresses": "Pod",
    "PodBindings": "Pod",
    "PodDemands": "Pod",
    "PodImages": "Pod",
    "PodMetadata": "Pod",
    "PodProbes": "Pod",
    "PodReport": "Pod",
    "PodGates": "Pod",
    "PodResources": "Pod",
    "PodScheduling": "Pod",
    "PodUses": "Pod",
    "ServiceSelector": "Service",
    "StatefulSetUses": "StatefulSet",
    "ValidatingWebhookScope": "ValidatingWebhookConfiguration",
    "VolumeAccess": "PersistentVolume",
}
"""Other outlines of some kinds, with fields that are seldom needed, and too large to decode for every object."""

_INLINED = "inlined"  # JSON has the fields of such a message in its parent
_WEBHOOK_SCOPE = (
    "2 clientConfig WebhookClient, 3 rules []WebhookRule, 4 failurePolicy string, 5 namespaceSelector Selector"
)
_MESSAGES = {
    "Time": "1 seconds int64",
    "Meta": "5 uid string, 8 creationTimestamp Time, 9 deletionTimestamp Time, 10 deletionGracePeriodSeconds int64, "
    "13 ownerReferences []Owner, 17 managedFields []Manager",
    "Manager": "1 manager string",
    "Owner": "1 kind string, 3 name string, 4 uid string, 5 apiVersion string, 6 controller bool",
    "Authorship": "1 metadata AuthoredMeta",
    "AuthoredMeta": "1 name string, 5 uid string, 8 creationTimestamp Time, 9 deletionTimestamp Time, "
    "11 labels []TextEntry, 12 annotations []TextEntry, 13 ownerReferences []Owner, 17 managedFields []ManagedFields",
    "ManagedFields": "1 manager string, 2 operation string, 4 time Time, 7 fieldsV1 FieldSet, 8 subresource string",
    "FieldSet": "1 raw bytes",
    "Reference": "1 kind string, 2 namespace string, 3 name string, 4 uid string, 5 apiVersion string, "
    "6 resourceVersion string",
    "Phase": "1 phase string",
    CUSTOM: "1 metadata Meta",
    "Namespace": "1 metadata Meta",
    "ReplicaSet": "1 metadata Meta",
    "CSINode": "1 metadata Meta",
    **dict.fromkeys(MACHINE_KINDS.values(), "1 metadata Meta"),
    "Service": "1 metadata Meta, 2 spec ServiceSpec",
    "ServiceSpec": "4 type string",
    "ServiceAccount": "1 metadata Meta",
    "PersistentVolumeClaim": "1 metadata Meta",
    "PersistentVolume": "1 metadata Meta, 2 spec VolumeSpec, 3 status Phase",
    "VolumeSpec": "4 claimRef Reference, 5 persistentVolumeReclaimPolicy string",
    "Node": "1 metadata Meta, 2 spec NodeSpec, 3 status NodeStatus",
    "NodeSpec": "1 podCIDR string, 4 unschedulable bool, 5 taints []Taint, 7 podCIDRs []string",
    "NodeMarks": "1 metadata LabeledMeta, 2 spec NodeSpec",
    "NodeConditions": "3 status ReportedConditions",
    "ReportedConditions": "4 conditions []Condition, 7 nodeInfo NodeInfo",
    "NodeInfo": "3 bootID string",
    "NodeReport": "1 metadata NamedMeta, 3 status ReportedNode",
    "NamedMeta": "1 name string, 11 labels []TextEntry, 12 annotations []TextEntry",
    "ReportedNode": "4 conditions []NodeCondition, 5 addresses []NodeAddress, 7 nodeInfo NodeVersions",
    "NodeCondition": "1 type string, 2 status string, 3 lastHeartbeatTime Time",
    "NodeAddress": "1 type string, 2 address string",
    "NodeVersions": "7 kubeletVersion string",
    "Taint": "1 key string, 2 value string, 3 effect string",
    "NodeStatus": "3 phase string, 9 volumesInUse []string, 10 volumesAttached []AttachedVolume",
    "AttachedVolume": "1 name string, 2 devicePath string",
    "VolumeAttachment": "1 metadata Meta, 2 spec AttachmentSpec, 3 status AttachmentStatus",
    "AttachmentSpec": "1 attacher string, 2 source AttachmentSource, 3 nodeName string",
    "AttachmentSource": "1 persistentVolumeName string",
    "AttachmentStatus": "1 attached bool, 2 attachmentMetadata []TextEntry, 3 attachError AttachmentError, "
    "4 detachError AttachmentError",
    "AttachmentError": "2 message string",
    "AttachmentMetadata": "1 metadata LabeledMeta",
    "Finalizers": "1 metadata FinalizedMeta",
    "FinalizedMeta": "14 finalizers []string",
    "VolumeAccess": "2 spec AccessSpec",
    "AccessSpec": f"2 {_INLINED} DiskSource, 3 accessModes []string",
    "DiskSource": "22 csi CSISource",
    "CSISource": "1 driver string, 2 volumeHandle string",
    "CSIDriver": "2 spec CSIDriverSpec",
    "CSIDriverSpec": "1 attachRequired bool",
    "Pod": "1 metadata Meta, 2 spec PodSpec, 3 status PodStatus",
    "PodStatus": "1 phase string, 2 conditions []Condition, 9 qosClass string, 11 nominatedNodeName string",
    "Template": "2 spec PodSpec",
    "PodSpec": "1 volumes []Volume, 2 containers []Container, 3 restartPolicy string, 10 nodeName string, "
    "19 schedulerName string, 20 initContainers []Container",
    "Container": "1 name string, 2 image string, 24 restartPolicy string",
    "Volume": f"1 name string, 2 {_INLINED} LastingSource",
    "LastingSource": "1 hostPath HostPath, 7 nfs Share, 10 persistentVolumeClaim ClaimName",
    "HostPath": "1 path string",
    "Share": "1 server string",
    "ClaimName": "1 claimName string",
    "Deployment": "1 metadata Meta, 2 spec DeploymentSpec, 3 status DeploymentStatus",
    "DeploymentSpec": "1 replicas int32, 3 template Template, 4 strategy Strategy",
    "Strategy": "1 type string",
    "DeploymentStatus": "7 readyReplicas int32",
    "StatefulSet": "1 metadata Meta, 2 spec StatefulSetSpec, 3 status StatefulSetStatus",
    "StatefulSetStatus": "3 readyReplicas int32",
    "StatefulSetSpec": "1 replicas int32, 3 template Template",
    "DaemonSet": "1 metadata Meta, 2 spec DaemonSetSpec, 3 status DaemonSetStatus",
    "DaemonSetSpec": "2 template Template",
    "DaemonSetStatus": "4 numberReady int32",
    "Job": "1 metadata Meta, 2 spec JobSpec, 3 status JobStatus",
    "JobSpec": "2 completions int32, 8 ttlSecondsAfterFinished int32, 10 suspend bool",
    "JobStatus": "1 conditions []JobCondition, 2 startTime Time, 3 completionTime Time, 5 succeeded int32, "
    "6 failed int32, 7 completedIndexes string, 10 failedIndexes string",
    "JobCondition": "1 type string, 2 status string, 3 lastProbeTime Time, 4 lastTransitionTime Time, "
    "5 reason string, 6 message string",
    "Condition": "1 type string, 2 status string",
    "CronJob": "1 metadata Meta, 2 spec CronJobSpec, 3 status CronJobStatus",
    "CronJobSpec": "1 schedule string, 2 startingDeadlineSeconds int64, 4 suspend bool, 8 timeZone string",
    "CronJobStatus": "1 active []Reference, 4 lastScheduleTime Time, 5 lastSuccessfulTime Time",
    "CronJobRuns": "2 spec RunsSpec",
    "JobRuns": "2 spec RunSpec",
    "JobPods": "3 status PodCounts",
    "PodCounts": "1 conditions []JobCondition, 4 active int32, 5 succeeded int32, 6 failed int32, "
    "8 uncountedTerminatedPods UncountedPods, 11 terminating int32",
    "UncountedPods": "1 succeeded []string, 2 failed []string",
    "RunsSpec": "5 jobTemplate RunTemplate, 6 successfulJobsHistoryLimit int32, 7 failedJobsHistoryLimit int32",
    "RunTemplate": "2 spec RunSpec",
    "RunSpec": "6 template RunPod, 8 ttlSecondsAfterFinished int32",
    "RunPod": "2 spec RunPodSpec",
    "RunPodSpec": "8 serviceAccountName string",
    **dict.fromkeys(("Role", "ClusterRole"), "2 rules []PolicyRule"),
    "PolicyRule": "1 verbs []string, 2 apiGroups []string, 3 resources []string, 4 resourceNames []string",
    **dict.fromkeys(("RoleBinding", "ClusterRoleBinding"), "2 subjects []Subject, 3 roleRef RoleRef"),
    "Subject": "1 kind string, 3 name string, 4 namespace string",
    "RoleRef": "2 kind string, 3 name string",
    "MutatingWebhookConfiguration": "1 metadata Meta, 2 webhooks []Webhook",
    "ValidatingWebhookConfiguration": "1 metadata Meta, 2 webhooks []Webhook",
    "Webhook": "1 name string, 2 clientConfig WebhookClient, 4 failurePolicy string",
    "WebhookClient": "1 service ServiceName",
    "ServiceName": "1 namespace string, 2 name string",
    "Endpoints": "1 metadata Meta, 2 subsets []Subset",
    "Subset": "1 addresses []Address",
    "Address": "2 targetRef Reference",
    "ConfigMap": "1 metadata Meta, 2 data []TextEntry, 3 binaryData []BytesEntry",
    "Secret": "1 metadata Meta, 2 data []BytesEntry",
    "TextEntry": "1 key string, 2 value string",
    "BytesEntry": "1 key string, 2 value bytes",
    "NodeImages": "3 status StoredImages",
    "StoredImages": "8 images []ImageNames",
    "ImageNames": "1 names []string",
    "PodImages": "3 status ReportedImages",
    "ReportedImages": "8 containerStatuses []ReportedImage, 10 initContainerStatuses []ReportedImage",
    "ReportedImage": "1 name string, 6 image string",
    "CronJobUses": "2 spec JobTemplateUses",
    "JobTemplateUses": "5 jobTemplate JobUses",
    "JobUses": "2 spec JobSpecUses",
    "JobSpecUses": "6 template PodUses",
    "DaemonSetUses": "2 spec DaemonSetSpecUses",
    "DaemonSetSpecUses": "2 template PodUses",
    "DeploymentUses": "2 spec ReplicasSpecUses",
    "StatefulSetUses": "2 spec ReplicasSpecUses",
    "ReplicasSpecUses": "3 template PodUses",
    "PodUses": "2 spec PodSpecUses",
    "PodSpecUses": "1 volumes []VolumeUses, 2 containers []ContainerUses, 20 initContainers []ContainerUses",
    "ContainerUses": "7 env []Variable, 19 envFrom []Variables",
    "Variable": "3 valueFrom VariableSource",
    "VariableSource": "3 configMapKeyRef OneKey, 4 secretKeyRef OneKey",
    "Variables": "2 configMapRef AllKeys, 3 secretRef AllKeys",
    "VolumeUses": f"2 {_INLINED} FileSource",
    "FileSource": "6 secret SecretFiles, 19 configMap Files, 26 projected Projections",
    "Projections": "1 sources []Projection",
    "Projection": "1 secret Files, 3 configMap Files",
    "SecretFiles": "1 secretName string, 2 items []Key",
    "Files": f"1 {_INLINED} Name, 2 items []Key",
    "OneKey": f"1 {_INLINED} Name, 2 key string",
    "AllKeys": f"1 {_INLINED} Name",
    "Name": "1 name string",
    "Key": "1 key string",
    "LabeledMeta": "11 labels []TextEntry, 12 annotations []TextEntry, 13 ownerReferences []Owner",
    "ConfigMapMetadata": "1 metadata LabeledMeta",
    "EndpointsMetadata": "1 metadata LabeledMeta, 2 subsets []Subset",
    "PodMetadata": "1 metadata LabeledMeta",
    "EndpointSlice": "1 metadata LabeledMeta, 2 endpoints []Endpoint",
    "Endpoint": "2 conditions EndpointConditions, 4 targetRef Reference, 6 nodeName string",
    "EndpointConditions": "1 ready bool, 2 serving bool",
    "EndpointSliceAddresses": "2 endpoints []AddressedEndpoint",
    "AddressedEndpoint": "1 addresses []string, 2 conditions EndpointConditions, 4 targetRef Reference",
    "EndpointSlicePlaces": "2 endpoints []PlacedEndpoint",
    "PlacedEndpoint": "1 addresses []string, 2 conditions EndpointConditions, 4 targetRef Reference, "
    "6 nodeName string, 7 zone string, 8 hints EndpointHints",
    "EndpointHints": "1 forZones []Name",
    "ServiceSelector": "2 spec SelectingSpec",
    "SelectingSpec": "2 selector []TextEntry",
    "NodeCapacity": "3 status Allocatable",
    "Allocatable": "2 allocatable []QuantityEntry",
    "PodDemands": "2 spec DemandingSpec, 3 status Phase",
    "DemandingSpec": "2 containers []DemandingContainer, 10 nodeName string, 20 initContainers []DemandingContainer, "
    "32 overhead []QuantityEntry, 40 resources Resources",
    "DemandingContainer": "6 ports []ContainerPort, 8 resources Resources, 24 restartPolicy string",
    "ContainerPort": "2 hostPort int32, 4 protocol string",
    "PodAddresses": "1 metadata Meta, 3 status ReportedAddresses",
    "ReportedAddresses": "6 podIP string, 12 podIPs []PodIP",
    "PodIP": "1 ip string",
    "PodBindings": "2 spec BoundSpec",
    "BoundSpec": "1 volumes []BoundVolume, 4 terminationGracePeriodSeconds int64, 8 serviceAccountName string, "
    "15 imagePullSecrets []Name, 39 resourceClaims []Name",
    "BoundVolume": f"2 {_INLINED} BoundSource",
    "BoundSource": "10 persistentVolumeClaim ClaimName, 28 csi InlineDisk, 29 ephemeral EphemeralSource",
    "InlineDisk": "1 driver string",
    "EphemeralSource": "1 volumeClaimTemplate ClaimTemplate",
    "ClaimTemplate": "2 spec ClaimSpec",
    "ClaimSpec": "1 accessModes []string",
    "PodResources": "1 metadata Meta, 2 spec SizedSpec",
    "SizedSpec": "2 containers []SizedContainer, 20 initContainers []SizedContainer, 40 resources Resources",
    "SizedContainer": "1 name string, 8 resources Resources",
    "Resources": "1 limits []QuantityEntry, 2 requests []QuantityEntry",
    "QuantityEntry": "1 key string, 2 value Quantity",
    "Quantity": "1 string string",
    "PodScheduling": "1 metadata LabeledMeta, 2 spec SchedulingSpec, 3 status Phase",
    "SchedulingSpec": "10 nodeName string, 18 affinity Affinity, 22 tolerations []Toleration, "
    "33 topologySpreadConstraints []Spread",
    "Toleration": "1 key string, 2 operator string, 3 value string, 4 effect string",
    "Spread": "3 whenUnsatisfiable string, 4 labelSelector Selector",
    "Affinity": "2 podAffinity PodAffinity, 3 podAntiAffinity PodAffinity",
    "PodAffinity": "1 requiredDuringSchedulingIgnoredDuringExecution []AffinityTerm",
    "AffinityTerm": "1 labelSelector Selector, 2 namespaces []string, 3 topologyKey string, "
    "4 namespaceSelector Selector",
    "Selector": "1 matchLabels []TextEntry, 2 matchExpressions []Requirement",
    "Requirement": "1 key string, 2 operator string, 3 values []string",
    "NamespaceMetadata": "1 metadata LabeledMeta",
    "MutatingWebhookScope": "2 webhooks []MutatingScope",
    "MutatingScope": f"{_WEBHOOK_SCOPE}, 11 objectSelector Selector, 12 matchConditions []Name",
    "ValidatingWebhookScope": "2 webhooks []ValidatingScope",
    "ValidatingScope": f"{_WEBHOOK_SCOPE}, 10 objectSelector Selector, 11 matchConditions []Name",
    "WebhookRule": f"1 operations []string, 2 {_INLINED} RuleTargets",
    "RuleTargets": "1 apiGroups []string, 3 resources []string",
    "ClaimBinding": "2 spec BoundClaim",
    "BoundClaim": "3 volumeName string",
    "ClaimConditions": "3 status ClaimStatus",
    "ClaimStatus": "4 conditions []Condition",
    "PodProbes": "2 spec ProbedSpec",
    "ProbedSpec": "2 containers []ProbedContainer, 7 nodeSelector []TextEntry, 18 affinity AffinityToNodes, "
    "20 initContainers []ProbedContainer",
    "AffinityToNodes": "1 nodeAffinity NodeAffinity",
    "NodeAffinity": "1 requiredDuringSchedulingIgnoredDuringExecution NodeSelector",
    "NodeSelector": "1 nodeSelectorTerms []NodeSelectorTerm",
    "NodeSelectorTerm": "1 matchExpressions []Requirement, 2 matchFields []Requirement",
    "ProbedContainer": "11 readinessProbe Probe, 22 startupProbe Probe",
    "Probe": "4 periodSeconds int32",  # the API server sets it in every probe
    "PodGates": "2 spec GatedSpec, 3 status GatedStatus",
    "GatedSpec": "28 readinessGates []ReadinessGate",
    "ReadinessGate": "1 conditionType string",
    "GatedStatus": "2 conditions []JobCondition",  # a pod's conditions have the same fields
    "PodReport": "3 status KubeletReport",
    "KubeletReport": "2 conditions bytes, 3 message bytes, 4 reason bytes, 5 hostIP bytes, 6 podIP bytes, "
    "7 startTime bytes, 8 containerStatuses bytes, 10 initContainerStatuses bytes, 12 podIPs bytes, "
    "13 ephemeralContainerStatuses bytes, 14 resize bytes, 16 hostIPs bytes, 17 observedGeneration int64, "
    "19 allocatedResources bytes, 20 resources bytes, 22 volumeHealth bytes",
    "Lease": "2 spec LeaseSpec",
    "LeaseSpec": "1 holderIdentity string",
    # Custom resources are never stored as protobuf, so their field numbers are arbitrary.
    "PostgresCluster": "1 metadata LabeledMeta, 2 spec PostgresSpec, 3 status PostgresStatus",
    "PostgresSpec": "1 failoverDelay int32, 2 replica ReplicaCluster",
    "ReplicaCluster": "1 enabled bool, 2 primary string, 3 self string",
    "PostgresStatus": "1 currentPrimary string, 2 targetPrimary string, 3 timelineID int64, 4 instanceNames []string, "
    "5 systemID string, 6 pgDataImageInfo PostgresImage",
    "PostgresImage": "1 majorVersion int32",
    "MariaDB": "2 spec MariaDBSpec, 3 status MariaDBStatus",
    "MariaDBSpec": "1 replication Switch",
    "Switch": "1 enabled bool",
    "MariaDBStatus": "1 currentPrimaryPodIndex int32",
    "LonghornReplica": "2 spec LonghornReplicaSpec",
    "LonghornReplicaSpec": "1 healthyAt string, 2 failedAt string",
    "VirtualMachineInstance": "3 status Placement",
    "Placement": "1 nodeName string",
}
_ENVELOPES = {f"Stored{kind}": f"2 raw {kind}" for kind in (*KINDS.values(), *OTHER_KINDS.values(), *VIEWS, CUSTOM)}
_ANY_KIND = {
    "StoredAnyKind": "1 typeMeta bytes, 2 raw AnyKind",
    "AnyKind": "1 metadata RawMeta, 2 spec bytes",
    "RawMeta": "5 uid bytes, 9 deletionTimestamp bytes, 13 ownerReferences []RawOwner, 17 managedFields []bytes",
    "RawOwner": "4 uid bytes",
    # Unknown fields are encoded after the known ones. With only these, an object keeps the order of its fields.
    "StoredDeleted": "1 typeMeta bytes, 2 raw Deleted",
    "Deleted": "1 metadata DeletionMark",
    "DeletionMark": "9 deletionTimestamp bytes, 10 deletionGracePeriodSeconds int64",
}
_CLASSES = message_classes(_MESSAGES | _ENVELOPES | _ANY_KIND)


def read_outline(kind: str, value: bytes, *, checks_text: bool = False) -> Outline:
    """Decode a stored value. Raises ObjectError if it is encrypted or damaged."""
    if value.startswith(PROTOBUF_PREFIX):
        return read_envelope(kind, value, checks_text=checks_text).raw
    outline = _CLASSES[kind]()
    document = read_document(value)
    try:
        _merge_into_outline(outline, document)
    except (TypeError, ValueError, AttributeError, IndexError, OverflowError) as error:
        raise ObjectError("a field of the object has the wrong type") from error
    return outline


def read_any_kind(value: bytes) -> Outline:
    """Return the envelope of a protobuf value, with its type and its spec left as bytes. Raises ObjectError."""
    return read_envelope("AnyKind", value)


def read_envelope(kind: str, value: bytes, *, checks_text: bool = False) -> Outline:
    """Decode a protobuf value. Its outline is the field `raw`. Raises ObjectError."""
    classes = _checking_classes() if checks_text else _CLASSES
    try:
        return classes[f"Stored{kind}"].FromString(value[len(PROTOBUF_PREFIX) :])
    except (DecodeError, UnicodeDecodeError) as error:
        raise ObjectError("the object is damaged") from error


def as_stored(envelope: Outline) -> bytes:
    return PROTOBUF_PREFIX + bytes(envelope.SerializeToString(deterministic=True))


def patch_object(kind: str, value: bytes, patch: Patch) -> bytes:
    """Return a stored value with other fields of its outline. CBOR is returned as JSON. Raises ObjectError."""
    if value.startswith(PROTOBUF_PREFIX):
        envelope = read_envelope(kind, value)
        _merge_into_outline(envelope.raw, patch)
        return as_stored(envelope)
    return json.dumps(_merge_documents(read_document(value), patch)).encode()


def without_kubelet_report(pod: bytes) -> bytes:
    """Keep only the status that kubelet would not write again, such as the scheduler's claims for devices."""
    fields = _CLASSES["KubeletReport"].DESCRIPTOR.fields_by_name
    return patch_object("PodReport", pod, {"status": dict.fromkeys(fields)})


def as_document(outline: Outline) -> dict[str, Any]:
    """Return the fields that are set, as JSON has them."""
    document = {}
    for field, value in outline.ListFields():
        if field.message_type is None:
            document[field.name] = value
        elif field.message_type.name != "Time":
            is_list = not hasattr(value, "ListFields")
            document[field.name] = [as_document(item) for item in value] if is_list else as_document(value)
        elif value.seconds:
            document[field.name] = f"{datetime.fromtimestamp(value.seconds, UTC):%Y-%m-%dT%H:%M:%SZ}"
    return document


def cached_by_view[T](function: Callable[[Outline], T], size: int = 4096) -> Callable[[Outline], T]:
    """Cache by the fields that a view has, which a workload's pods share. The argument loses its other fields."""

    @lru_cache(maxsize=size)
    def decoding(message_class: Outline, fields: bytes) -> T:
        return function(message_class.FromString(fields))

    def cached(outline: Outline) -> T:
        outline.DiscardUnknownFields()
        return decoding(outline.__class__, outline.SerializeToString())

    return cached


def as_mapping(entries: Iterable[Outline]) -> dict[str, str]:
    return {entry.key: entry.value for entry in entries}


def as_selector(selector: Outline) -> dict[str, Any]:
    return as_document(selector) | {"matchLabels": as_mapping(selector.matchLabels)}


def qualified_kind(kind: str, api_version: str) -> str:
    """Return `KIND.GROUP` for a custom resource, as kubectl takes it. OpenKruise has a `StatefulSet` too."""
    group = api_version.rpartition("/")[0]
    return f"{kind}.{group}" if "." in group else kind


def short_kind(qualified: str) -> str:
    """Leave out the API group, unless the kind could then be taken for a built-in one."""
    kind = qualified.partition(".")[0]
    return qualified if kind in KINDS.values() else kind


def display_kind(kind: str) -> str:
    """Plans store CloudNativePG's kind as `PostgresCluster`, which is the name of another operator's kind."""
    return "CloudNativePG Cluster" if kind == "PostgresCluster" else kind


def is_terminating(outline: Outline) -> bool:
    return bool(outline.metadata.deletionTimestamp.seconds)


def has_finished(job: Outline) -> bool:
    return bool(true_conditions(job) & {"Complete", "Failed"})


def true_conditions(outline: Outline) -> set[str]:
    return {condition.type for condition in outline.status.conditions if condition.status == "True"}


@cache
def _checking_classes() -> Mapping[str, Any]:
    return message_classes(_MESSAGES | _ENVELOPES, checks_text=True)


def _merge_into_outline(outline: Outline, document: Patch) -> None:
    if not isinstance(document, dict):
        raise TypeError("not an object")
    for field in outline.DESCRIPTOR.fields:
        if field.name == _INLINED:
            _merge_into_outline(outline.inlined, document)
        elif field.name in document:
            _set_field(outline, field, document[field.name])


def _set_field(outline: Outline, field: Any, value: Any) -> None:
    current = getattr(outline, field.name)
    if value is None:
        outline.ClearField(field.name)
    elif isinstance(value, list) and field.message_type:
        del current[:]
        for item in value:
            _merge_into_outline(current.add(), item)
    elif isinstance(value, list):
        current[:] = value
    elif field.message_type is None:
        setattr(outline, field.name, value)
    elif field.message_type.name == "TextEntry":
        merged = _merge_documents(as_mapping(current), value)
        _set_field(outline, field, [{"key": key, "value": text} for key, text in merged.items()])
    elif field.message_type.name == "BytesEntry":
        for key, text in value.items():
            current.add(key=key, value=b64decode(text or ""))
    elif field.message_type.name == "QuantityEntry":
        for key, text in value.items():
            current.add(key=key, value={"string": str(text)})
    elif field.message_type.name == "Time":
        current.seconds = int(datetime.fromisoformat(value).timestamp())
    elif field.message_type.name == "Selector" and not value:  # unlike a missing selector, it matches everything
        current.SetInParent()
    elif hasattr(current, "ListFields"):
        _merge_into_outline(current, value)
    else:
        for position, item in value.items():
            _merge_into_outline(current[int(position)], item)


def _merge_documents(document: Patch, patch: Patch) -> Patch:
    merged = dict(document)
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        elif isinstance(value, dict) and isinstance(merged.get(name), list):
            merged[name] = [_merge_documents(item, value.get(str(at), {})) for at, item in enumerate(merged[name])]
        elif isinstance(value, dict):
            merged[name] = _merge_documents(merged.get(name) or {}, value)
        else:
            merged[name] = value
    return merged
