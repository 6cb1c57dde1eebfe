"""Small objects as JSON, and the forecast for them. All that have a namespace are in `shop`."""

import copy
import json
from dataclasses import replace

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.scope import RUN_AT_ONCE, Purpose, copy_scope
from orchestrator.core.applications.writes import new_values
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.applications import Protection, describe_subject
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.core.times import to_unix_time
from orchestrator.kubernetes.outline_store import OutlineStore
from tests.support import builders

NOW_S = to_unix_time("2030-01-02T03:00:30Z")
DELETING = {"deletionTimestamp": "2030-01-01T00:00:00Z"}


def stored(kind, name, spec=None, status=None, *, owner="", **metadata):
    if owner:
        qualified_kind, owner_name = owner.split()
        owner_kind, _, group = qualified_kind.partition(".")
        reference = {"kind": owner_kind, "name": owner_name, "uid": f"shop/{owner_name}", "controller": True}
        metadata["ownerReferences"] = [reference | {"apiVersion": f"{group or 'apps'}/v1"}]
    return kind, name, {"metadata": {"uid": name, **metadata}, "spec": spec, "status": status}


def pod(name, owner="", image="app:1", node="w1", **spec):
    spec = {"nodeName": node, "containers": [{"name": "app", "image": image}], **spec}
    return stored("Pod", f"shop/{name}", spec, {"phase": "Running"}, owner=owner)


def workload(kind, name, replicas=1, image="app:1"):
    template = {"spec": {"containers": [{"name": "app", "image": image}]}}
    return stored(kind, f"shop/{name}", {"replicas": replicas, "template": template}, {"readyReplicas": replicas})


def volume(name, pvc="", policy="Delete", uid=""):
    reference = {"namespace": "shop", "name": pvc, "uid": uid or f"shop/{pvc}"} if pvc else None
    return stored("PersistentVolume", name, {"claimRef": reference, "persistentVolumeReclaimPolicy": policy})


def pvc(name, **metadata):
    return stored("PersistentVolumeClaim", f"shop/{name}", **metadata)


def running(name, uid="", image="app:1", **fields):
    return HostPod(uid or f"shop/{name}", "shop", name, ("c1",), {"app": image}, **fields)


_DECODED = {}


class _Store(OutlineStore):
    """Decodes each value once for all tests. JSON is slow to decode, and generated histories repeat their objects."""

    def get(self, kind, name, view=None):
        key = (view or kind, self.plain_value(kind, name))
        if _DECODED.get(key) is None:  # every store must find out for itself what is unreadable
            _DECODED[key] = super().get(kind, name, view)
        return copy.deepcopy(_DECODED[key])


def store(objects):
    result = _Store(b"/registry/")
    for kind, name, content in (stored("Namespace", "shop"), *objects):
        result.put(kind, name, content if isinstance(content, bytes) else json.dumps(content).encode())
    return result


def scope_of(*, may_edit=False, can_park=False, is_saved=False, is_for_runbook=False):
    """Without ``may_edit``, the forecast lists every effect that it could have prevented."""
    purpose = (Purpose.SAVED if is_saved else RUN_AT_ONCE) | (Purpose.RUNBOOK if is_for_runbook else RUN_AT_ONCE)
    return replace(copy_scope(purpose, protects=False, can_park=can_park), corrections=may_edit)


def evidence_of(live, *, live_note=None, has_member=True, may_be_restored=False, rolled_back=None):
    """With a ``live_note``, the objects lag. Without ``live``, they are missing."""
    evidence = LiveEvidence(is_from_member=has_member, may_be_restored=may_be_restored, rolled_back=rolled_back)
    if live is None:
        return evidence.missing(live_note or "etcd is gone")
    if live_note:
        return evidence.lagging(store(live), live_note)
    return evidence.current(store(live))


def input_of(snapshot, live, **fields):
    """``fields`` may include the arguments of `scope_of` and `evidence_of`."""
    scope = {name: fields.pop(name) for name in scope_of.__kwdefaults__ if name in fields}
    evidence = {name: fields.pop(name) for name in evidence_of.__kwdefaults__ if name in fields}
    fields.setdefault("scope", scope_of(**scope))
    return ForecastInput(store(snapshot), NOW_S, evidence_of(live, **evidence), **fields)


def protected(given, protects=True):
    if not protects:
        return given
    return replace(given, scope=replace(given.scope, corrections=True, protections=True))


def forecast_input(snapshot, live=None, pods=None, stopped_s=NOW_S, **fields):
    """Without ``pods``, the host of the Node `w1` has not responded."""
    pods_by_node = {} if pods is None else {"w1": pods}
    return input_of(snapshot, live, **{"pods_by_node": pods_by_node, "stopped_s": stopped_s, **fields})


def protect(given):
    forecast = forecast_applications(protected(given))
    return forecast, given.snapshot.with_changes(
        new_values(ordered_writes(forecast.placement, forecast.writes, None), given.snapshot, given.live)
    )


def forecast_effects(*arguments, **fields):
    return forecast_applications(forecast_input(*arguments, **fields)).applications.effects


def kinds_and_subjects(found):
    return [(effect.kind, effect.subject) for effect in found]


def effects(*arguments, **fields):
    """Return the effects as sentences, for cases that differ only in their text."""
    return [f"{describe_subject(effect.subject)} {effect.what}" for effect in forecast_effects(*arguments, **fields)]


def all_writes(forecast):
    return ordered_writes(forecast.placement, forecast.writes, forecast.parking)


def plan_of(forecast):
    protection = Protection(base_sha256="0" * 64, writes=forecast.writes)
    return builders.plan().model_copy(update={"applications": forecast.applications, "protection": protection})
