"""Disks that move after the plan. The copy of the snapshot cannot change any more, so the run writes to etcd.

Each master records the VolumeAttachments just before its member stops (`templates/host/down/replaced.sh`). They are the
live objects of a second forecast, whose writes are made before the controller-manager starts.
"""

from base64 import b64encode
from collections.abc import Iterator, Mapping

from orchestrator.core.applications.attachments import AttachmentForecast
from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.model.applications import Applications, ProtectiveWrite
from orchestrator.frozen import canonical_text
from orchestrator.kubernetes.attachments import ATTACHMENT
from orchestrator.kubernetes.outline_store import OutlineStore

Values = Mapping[bytes, bytes | None]
_MAX_OPERATIONS = 64
_MAX_TRANSACTION_BYTES = 512 << 10
"""Both are well below etcd's defaults for `--max-txn-ops` and `--max-request-bytes`."""


def referenced_keys(store: OutlineStore) -> Iterator[bytes]:
    for _, attachment in store.items(ATTACHMENT):
        yield store.etcd_key("Node", attachment.spec.nodeName)
        yield store.etcd_key(VOLUME, attachment.spec.source.persistentVolumeName)


def forecast_later_moves(
    restored: OutlineStore, changes: Values, now_s: float, failures: ForecastFailures, scope: CopyScope
) -> tuple[Applications, list[ProtectiveWrite]]:
    """``restored`` has the changed VolumeAttachments, and what they refer to."""
    live = restored.with_changes(changes)
    forecast_input = ForecastInput(restored, now_s, LiveEvidence().current(live), scope=scope, failures=failures)
    forecast = AttachmentForecast(forecast_input)
    forecast.examine(PodGroups(forecast_input), failures)
    if restored.unreadable or live.unreadable:
        failures.lines.append("the objects are encrypted, so a pod may have mounted the wrong disk")
    lacking = [*forecast.lacking_keys, *_locked_attachments(restored, live)]
    outcome = Applications(
        moved_disks=tuple(forecast.moved), unknown=tuple(failures.lines), lacking_keys=tuple(lacking)
    )
    return outcome, forecast.writes


def _locked_attachments(restored: OutlineStore, live: OutlineStore) -> Iterator[str]:
    for name in sorted(set(live.names(ATTACHMENT)) ^ set(restored.names(ATTACHMENT))):
        if live.is_locked(ATTACHMENT, name) or restored.is_locked(ATTACHMENT, name):
            yield f"VolumeAttachment {name}"


def guarded_transactions(store: OutlineStore, values: Values, revision: int | None) -> Iterator[str]:
    """Yield writes that fail once a controller-manager leads, because it reads the attachments only when it starts.

    Without the restored ``revision``, they have no condition.
    """
    lease = _encode(store.etcd_key("Lease", "kube-system/kube-controller-manager"))
    guards = [{"key": lease, "target": "MOD", "result": "LESS", "mod_revision": revision + 1}] if revision else []
    operations: list[dict[str, object]] = []
    size_bytes = 0
    for key, value in values.items():
        size_bytes += len(value or b"")
        if operations and (len(operations) == _MAX_OPERATIONS or size_bytes > _MAX_TRANSACTION_BYTES):
            yield canonical_text({"compare": guards, "success": operations})
            operations = []
            size_bytes = len(value or b"")
        if value is None:
            operations.append({"request_delete_range": {"key": _encode(key)}})
        else:
            operations.append({"request_put": {"key": _encode(key), "value": _encode(value)}})
    yield canonical_text({"compare": guards, "success": operations})


def _encode(data: bytes) -> str:
    return b64encode(data).decode()
