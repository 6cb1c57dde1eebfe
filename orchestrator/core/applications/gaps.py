"""The edits that are needed, but cannot be made: for lack of a key, for damage, or because they would not last."""

from collections.abc import Iterable, Iterator, Sequence

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.applications.writes import lacks_key, written_kind
from orchestrator.core.model.applications import EffectReason, describe_subject
from orchestrator.core.text import join_names
from orchestrator.kubernetes.outline_store import OutlineStore

_LABELS = {"Job": "Job", VOLUME: "PV"}


def describe_gaps(forecast_input: ForecastInput, harms: Sequence[Harm]) -> Iterator[str]:
    """Yield the objects of `cannot protect ...`."""
    snapshot = forecast_input.snapshot
    live = forecast_input.live
    subjects = [describe_subject(harm.subject) for harm in harms if lacks_key(harm.writes, snapshot, live)]
    subjects += _locked_changes(forecast_input)
    if subjects:
        yield f"objects that are encrypted at rest, for lack of a key: {join_names(list(dict.fromkeys(subjects)))}"
    if jobs := [harm.subject for harm in harms if harm.reason is EffectReason.SUSPENSION_OVERRULED]:
        yield f"Jobs of Kueue or a JobSet, which no suspension holds back: {join_names(list(dict.fromkeys(jobs)))}"
    if live is None:
        return
    for kind in (VOLUME, "Node"):  # the forecast has dropped those without an outline
        for name in live.unreadable.get(kind, set()).difference(snapshot.names(kind)):
            if not live.is_locked(kind, name):
                live.is_intact(kind, name)
    yield from describe_damaged(live)


def describe_damaged(live: OutlineStore) -> Iterator[str]:
    for (kind, name), fault in sorted(live.damaged.items()):
        yield f"{_LABELS.get(kind, kind)} {name}: the live object is damaged ({fault}), and is left out"


def lacking_keys(forecast_input: ForecastInput, harms: Iterable[Harm]) -> list[str]:
    """Return the Jobs and PVs whose edits only a missing key prevents. The scope allows the writes of the ``harms``."""
    subjects = []
    for harm in harms:
        if lacks_key(harm.writes, forecast_input.snapshot, forecast_input.live):
            places = [(written_kind(write), write.name) for write in harm.writes]
            subjects += [f"{_LABELS[kind]} {name}" for kind, name in places if kind in _LABELS]
    return list(dict.fromkeys((*subjects, *_locked_changes(forecast_input))))


def _locked_changes(forecast_input: ForecastInput) -> Iterator[str]:
    """Yield what cannot even be read, as with KMS, but was written since the snapshot.

    A Job no longer changes once it has finished, so the snapshot's will run again. A deleted Job does not count,
    because CronJobs delete finished ones all the time. Nor does a Job in a rollback: the live one may be the older.
    """
    snapshot = forecast_input.snapshot
    live = forecast_input.live
    if live is None:
        return
    if forecast_input.scope.protections and forecast_input.evidence.rolled_back is None:
        for name in _written_since(snapshot, live, "Job"):
            if snapshot.is_locked("Job", name):
                yield f"Job {name}"
    if forecast_input.scope.corrections:
        for name in _written_since(snapshot, live, VOLUME):
            if live.is_locked(VOLUME, name):
                yield f"PV {name}"


def _written_since(snapshot: OutlineStore, live: OutlineStore, kind: str) -> list[str]:
    return sorted(name for name in live.names(kind) if not live.has_same_value(snapshot, kind, name))
