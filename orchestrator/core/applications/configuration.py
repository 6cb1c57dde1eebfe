"""Which workloads get older data from a Secret or a ConfigMap, such as a password that their database has replaced.

Only names leave this module: neither the data, nor its keys or a hash of it.
"""

from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import NamedTuple, override

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.text import join_names
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, cached_by_view, read_outline

_TEMPLATE_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob")
_ROOT_CERTIFICATE = "/kube-root-ca.crt"
"""Every pod mounts this ConfigMap, and a controller corrects it at once."""


class DataSource(NamedTuple):
    """A Secret or a ConfigMap. ``name`` is `NAMESPACE/NAME`."""

    kind: str
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


Use = tuple[DataSource, str]
"""A source, and one of its keys. The empty key means all keys."""


def rewritten_sources(snapshot: OutlineStore, live: OutlineStore) -> Iterator[DataSource]:
    """Yield what was written since the snapshot. The data may be the same."""
    for kind in ("Secret", "ConfigMap"):
        for name in snapshot.names(kind):
            if live.has_same_value(snapshot, kind, name) or name.endswith(_ROOT_CERTIFICATE):
                continue
            if live.value(kind, name):
                yield DataSource(kind, name)


def older_configuration(forecast_input: ForecastInput, groups: PodGroups) -> dict[Workload, str]:
    """Return the rest of a sentence about each workload whose configuration is reverted, for plans and results."""
    snapshot = forecast_input.snapshot
    live = forecast_input.live
    if live is None:
        return {}
    rewritten = set(rewritten_sources(snapshot, live))
    namespaces = {source.name.partition("/")[0] for source in rewritten}
    changed_keys = cache(partial(_changed_keys, snapshot, live))
    workloads = {Workload(kind, name) for kind in _TEMPLATE_KINDS for name in snapshot.names(kind)}
    sentences = {}
    for workload in workloads.union(groups.by_workload):
        with forecast_input.failures.examining(workload):
            if exchange := _describe_exchange(snapshot, live, workload):
                sentences[workload] = exchange
            if workload.name.partition("/")[0] not in namespaces:
                continue
            uses = _template_uses(snapshot, workload) | _pod_uses(snapshot, workload, groups.by_workload.get(workload))
            changes = {use: changed_keys(use[0]) for use in uses if use[0] in rewritten}
            if change := _describe_changes(changes):
                sentences[workload] = f"{change}; it {exchange}" if exchange else change
    return sentences


def _describe_changes(changes: Mapping[Use, set[str] | None]) -> str | None:
    older = set()
    unreadable = set()
    for (source, key), changed in changes.items():
        if changed is None:
            unreadable.add(source)
        elif key in changed or (changed and not key):
            older.add(source)
    if older:
        return f"uses {_join(older)}, which the restore reverts"
    if unreadable:
        return f"uses {_join(unreadable)}, which the restore may revert (updated since the snapshot, and unreadable)"
    return None


def _describe_exchange(snapshot: OutlineStore, live: OutlineStore, workload: Workload) -> str | None:
    """Tools such as Kustomize give changed data a new name, and change the template instead."""
    if workload.kind not in _TEMPLATE_KINDS or live.has_same_value(snapshot, *workload):
        return None
    stored = {source for source, _ in _template_uses(snapshot, workload)}
    current = {source for source, _ in _template_uses(live, workload)}
    if stored - current and current - stored:
        return f"reverts from {_join(current - stored)} to {_join(stored - current)}"
    return None


def used_sources(store: OutlineStore, pod: str) -> set[DataSource]:
    spec = read_outline("PodUses", store.plain_value("Pod", pod)).spec
    return {source for source, _ in _uses(Workload("Pod", pod), spec) if not source.name.endswith(_ROOT_CERTIFICATE)}


def has_same_data(snapshot: OutlineStore, live: OutlineStore, source: DataSource) -> bool:
    if source.name not in snapshot.names(source.kind):  # an optional one
        return source.name not in live.names(source.kind)
    return live.value(*source) == snapshot.value(*source) or _changed_keys(snapshot, live, source) == set()


def _join(sources: set[DataSource]) -> str:
    return join_names(sorted(map(str, sources)))


def _changed_keys(snapshot: OutlineStore, live: OutlineStore, source: DataSource) -> set[str] | None:
    stored = snapshot.get(*source)
    live_object = live.get(*source)
    if stored is None or live_object is None:
        return None
    return {key for key, _ in _entries(stored) ^ _entries(live_object)}


def _entries(source: Outline) -> set[tuple[str, str | bytes]]:
    return {(entry.key, entry.value) for entry in (*source.data, *getattr(source, "binaryData", ()))}


def _template_uses(store: OutlineStore, workload: Workload) -> set[Use]:
    if workload.kind not in _TEMPLATE_KINDS:
        return set()
    outline = store.get(*workload, view=f"{workload.kind}Uses")
    if outline is None:
        return set()
    if workload.kind == "CronJob":
        outline = outline.spec.jobTemplate
    return _uses(workload, outline.spec.template.spec)


def _pod_uses(snapshot: OutlineStore, workload: Workload, group: PodGroup | None) -> set[Use]:
    """Pods may have more than their template, such as a sidecar that a webhook has added."""
    names = group.stored if group else []
    if workload.kind in (*_TEMPLATE_KINDS, "Job"):  # its replicas are alike
        names = list({name.rpartition("-")[0]: name for name in names}.values())
    uses: set[Use] = set()
    for name in names:
        if pod := snapshot.get("Pod", name, view="PodUses"):
            uses |= _uses(workload, pod.spec)
    return uses


def _uses(workload: Workload, spec: Outline) -> set[Use]:
    namespace = workload.name.partition("/")[0]
    return {(DataSource(kind, f"{namespace}/{name}"), key) for kind, name, key in _named_references(spec)}


@cached_by_view
def _named_references(spec: Outline) -> list[tuple[str, str, str]]:
    return [(kind, name, key) for kind, name, key in _references(spec) if name]


def _references(spec: Outline) -> Iterator[tuple[str, str, str]]:
    for container in (*spec.containers, *spec.initContainers):
        for variable in container.env:
            if variable.HasField("valueFrom"):
                source = variable.valueFrom
                yield "Secret", source.secretKeyRef.inlined.name, source.secretKeyRef.key
                yield "ConfigMap", source.configMapKeyRef.inlined.name, source.configMapKeyRef.key
        for source in container.envFrom:
            yield "Secret", source.secretRef.inlined.name, ""
            yield "ConfigMap", source.configMapRef.inlined.name, ""
    for volume in spec.volumes:
        source = volume.inlined
        yield from _files("Secret", source.secret.secretName, source.secret)
        yield from _files("ConfigMap", source.configMap.inlined.name, source.configMap)
        for part in source.projected.sources:
            yield from _files("Secret", part.secret.inlined.name, part.secret)
            yield from _files("ConfigMap", part.configMap.inlined.name, part.configMap)


def _files(kind: str, name: str, source: Outline) -> Iterator[tuple[str, str, str]]:
    for key in [item.key for item in source.items] or [""]:
        yield kind, name, key
