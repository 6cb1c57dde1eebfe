"""The commands that give pods new addresses, without taking a whole workload down."""

from collections.abc import Iterator

from orchestrator.core.model.applications import Applications, Effect, EffectKind
from orchestrator.core.text import shell_line

_HAS_ALL_REPLICAS = "{{if .status.readyReplicas}}{{ge .status.readyReplicas .spec.replicas}}{{end}}"
_IS_READY = {
    "Deployment": _HAS_ALL_REPLICAS,
    "StatefulSet": _HAS_ALL_REPLICAS,
    "DaemonSet": "{{ge .status.numberReady .status.desiredNumberScheduled}}",
}
"""Templates for kubectl. A rollout would stop all pods with the strategy `Recreate`, and none with `OnDelete`."""


def recreation_advice(applications: Applications) -> Iterator[tuple[str, str]]:
    ready = {f"{one.kind} {one.namespace}/{one.name}": one.replicas for one in applications.ready}
    for effect in applications.effects:
        if effect.kind is EffectKind.ADDRESS_UNALLOCATED:
            yield from _advice(effect, ready.get(effect.subject))


def _advice(effect: Effect, ready: int | None) -> Iterator[tuple[str, str]]:
    kind, _, full_name = effect.subject.partition(" ")
    namespace, _, name = full_name.partition("/")
    target = f"{kind.lower()}/{name}"

    def kubectl(*arguments: str) -> str:
        return shell_line(("kubectl", "-n", namespace, *arguments))

    need = f"{effect.subject} needs new addresses."
    is_single = kind == "Deployment" and ready == len(effect.pods) == 1  # a rollout can start the new pod first
    if kind in _IS_READY and (is_single or not effect.pods):  # plan format 10 does not list the pods
        commands = [kubectl("rollout", verb, target) for verb in ("restart", "status")]
        yield f"{need} Recreate its pods:", " && ".join(commands)
    elif kind in _IS_READY:
        query = kubectl("get", target, "-o", f"go-template={_IS_READY[kind]}")
        wait = f"until {query} | grep -q true; do echo waiting for all pods to be ready; sleep 5; done"
        deletion = kubectl("delete", "pod", "--ignore-not-found")
        command = f'for pod in {shell_line(effect.pods)}; do {wait}; {deletion} "$pod" || break; done'
        yield f"{need} Repair or delete any unready pod first. Then recreate one pod at a time:", command
    elif kind == "Pod":
        file = f"{namespace}-{name}.yaml"
        yield (
            f"{need} It has no controller, so save it:",
            f"{kubectl('get', target, '-o', 'yaml')} >{shell_line([file])}",
        )
        sentence = (
            "Remove any ephemeralContainers from that file. Then recreate the pod, which loses its emptyDir data:"
        )
        yield sentence, kubectl("replace", "--force", "-f", file)
    else:
        for pod in effect.pods:
            yield (
                f"{need} When its other pods are ready, and this pod may be interrupted:",
                kubectl("delete", "pod", pod),
            )
