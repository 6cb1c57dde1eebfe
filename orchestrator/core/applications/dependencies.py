"""What happens to the things on which applications depend: namespaces, webhooks and the network plugin."""

from collections.abc import Collection, Iterator

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.model.applications import DeadWebhook, EffectReason
from orchestrator.kubernetes.outlines import CUSTOM, Outline, is_terminating

_ADDRESS_RECORDS = {
    "Antrea": ("ippools.crd.antrea.io",),
    "Calico": ("ipamblocks.crd.projectcalico.org", "ipamblocks.projectcalico.org", "/calico"),
    "Cilium": ("ciliumendpoints.cilium.io", "ciliumidentities.cilium.io", "ciliumnodes.cilium.io", "cilium"),
    "Flannel": ("/coreos.com",),
    "Kube-OVN": ("ips.kubeovn.io",),
    "Whereabouts": ("ippools.whereabouts.cni.cncf.io",),
}
"""The resources and key prefixes in which network plugins record the addresses that are in use."""


def deletion_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    snapshot = forecast_input.snapshot
    for name, namespace in snapshot.items("Namespace"):
        with forecast_input.failures.examining(f"namespace {name}"):
            if is_terminating(namespace):
                what = "will be deleted with all its contents, because it is Terminating in the snapshot"
                yield Harm(EffectReason.NAMESPACE_TERMINATING, f"namespace {name}", what)
            elif forecast_input.is_replaced("Namespace", name):
                what = "will lose all its current contents, because the snapshot has an older namespace of that name"
                yield Harm(EffectReason.NAMESPACE_REPLACED, f"namespace {name}", what)
    for name, custom in snapshot.items(CUSTOM):
        with forecast_input.failures.examining(name):
            if is_terminating(custom):
                what = "is being deleted in the snapshot, so its controller may delete the resources that it manages"
                yield Harm(EffectReason.DELETION_RESUMES, name, what)
    in_use = {pod.namespace for pod in forecast_input.running_pods() if pod.namespace}
    for name in in_use.union(forecast_input.created("Namespace")).difference(snapshot.names("Namespace")):
        what = "will be deleted with all its contents, because it is newer than the snapshot"
        yield Harm(EffectReason.NAMESPACE_NEWER, f"namespace {name}", what)


def webhook_harms(forecast_input: ForecastInput, groups: PodGroups, dead: Collection[DeadWebhook]) -> Iterator[Harm]:
    gone_pods = {*group.gone for group in groups.by_workload.values()}
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
        for name, configuration in forecast_input.snapshot.items(kind):
            with forecast_input.failures.examining(f"webhook {name}"):
                hooks = _refusing_hooks(configuration)
                live_object = forecast_input.live_object(kind, name)
                was_removed = live_object is not None and bool(hooks.keys() - _refusing_hooks(live_object).keys())
                dead_names = {webhook.name for webhook in dead if webhook.configuration == f"{kind.lower()}s/{name}"}
                working = [hook for hook in hooks.values() if hook.name not in dead_names]
                if was_removed or (hooks and forecast_input.is_deleted(kind, name)):
                    what = "will be restored, and will reject writes while its backend is unreachable"
                    yield Harm(EffectReason.WEBHOOK_RESTORED, f"webhook {name}", what)
                elif any(_has_no_server(forecast_input, hook, gone_pods) for hook in working):
                    what = "will reject writes until its backend is ready; none of its pods in the snapshot is running"
                    yield Harm(EffectReason.WEBHOOK_WITHOUT_PODS, f"webhook {name}", what)


def _refusing_hooks(configuration: Outline) -> dict[str, Outline]:
    return {hook.name: hook for hook in configuration.webhooks if hook.failurePolicy != "Ignore"}


def _has_no_server(forecast_input: ForecastInput, hook: Outline, gone_pods: Collection[str]) -> bool:
    service = hook.clientConfig.service
    name = f"{service.namespace}/{service.name}"
    endpoints = forecast_input.snapshot.get("Endpoints", name)
    if endpoints is None:
        return bool(service.name) and name not in forecast_input.snapshot.names("Endpoints")
    targets = [address.targetRef for subset in endpoints.subsets for address in subset.addresses]
    return all(f"{target.namespace}/{target.name}" in gone_pods for target in targets)


def reverted_network_plugins(forecast_input: ForecastInput) -> list[str]:
    changed = set(forecast_input.changed_resources)
    return [plugin for plugin, resources in _ADDRESS_RECORDS.items() if changed.intersection(resources)]


def network_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    what = "will revert to older IP allocations, and may assign an address that is in use"
    for plugin in reverted_network_plugins(forecast_input):
        yield Harm(EffectReason.NETWORK_RECORDS, f"network plugin {plugin}", what)
