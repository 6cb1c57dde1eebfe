"""The commands that give pods new addresses, without taking a whole workload down."""

from collections.abc import Iterator

from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.applications import Applications, Effect, EffectKind
from orchestrator.core.text import shell_line

_HAS_ALL_REPLICAS = "{{if .status.readyReplicas}}{{ge .status.readyReplicas .spec.replicas}}{{end}}"
_IS_READY = {
    "Deployment": _HAS_ALL_REPLICAS,
    "StatefulSet": _HAS_ALL_REPLICAS,
    "DaemonSet": "{{ge .status.numberReady .status.desiredNumberScheduled}}",
}
"""Templates for kubectl. A rollout would stop all pods with the strategy `Recreate`, and none with `OnDelete`."""
_PRINT_FOR_CREATION = ("--dry-run=client", "--type=merge", "-oyaml", "-p", "spec: {ephemeralContainers: null}")
"""The API server refuses to create a pod that has ephemeral containers."""


def recreation_advice(applications: Applications, kubectl: KubectlCommand) -> Iterator[tuple[str, str]]:
    ready = {f"{one.kind} {one.namespace}/{one.name}": one.replicas for one in applications.ready}
    for effect in applications.effects:
        if effect.kind is EffectKind.ADDRESS_UNALLOCATED:
            yield from _advice(effect, ready.get(effect.subject), kubectl)


def _advice(effect: Effect, ready: int | None, kubectl: KubectlCommand) -> Iterator[tuple[str, str]]:
    kind, _, full_name = effect.subject.partition(" ")
    namespace, _, name = full_name.partition("/")
    target = f"{kind.lower()}/{name}"
    scope = ("-n", namespace)
    pods = [f"pod/{pod}" for pod in effect.pods]
    need = f"{effect.subject} needs new addresses."
    is_single = kind == "Deployment" and ready == len(pods) == 1  # a rollout can start the new pod first
    if kind in _IS_READY and (is_single or not pods):  # plan format 10 does not list the pods
        calls = [kubectl.call(*scope, "rollout", verb, target) for verb in ("restart", "status")]
        yield f"{need} Recreate its pods:", kubectl.script(" && ".join(calls))
    elif kind in _IS_READY:
        query = kubectl.call(*scope, "get", target, "-o", f"go-template={_IS_READY[kind]}")
        wait = f"until {query} | grep -q true; do echo waiting for all pods to be ready; sleep 5; done"
        deletion = kubectl.call(*scope, "delete", "--ignore-not-found")
        loop = f'for pod in {shell_line(pods)}; do {wait}; {deletion} "$pod" || break; done'
        yield f"{need} Repair or delete any unready pod first. Then recreate one pod at a time:", kubectl.script(loop)
    elif kind == "Pod":
        file = f"./{namespace}-{name}.yaml"
        save = kubectl.line_writing(file, *scope, "patch", target, *_PRINT_FOR_CREATION)
        yield f"{need} It has no controller, so save it:", save
        recreate = kubectl.line_reading(file, *scope, "replace", "--force")
        yield "Then recreate the pod from that file, which loses its emptyDir data:", recreate
    else:
        for pod in pods:
            sentence = f"{need} When its other pods are ready, and this pod may be interrupted:"
            yield sentence, kubectl.line(*scope, "delete", pod)
