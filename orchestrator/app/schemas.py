"""The JSON Schemas of all file formats, and of the documents that commands print with `--json`."""

from collections.abc import Callable
from functools import partial
from typing import Any

from pydantic import BaseModel

from orchestrator.core.backups.catalog import BackupMetadata
from orchestrator.core.backups.inspection import Inspection, VerificationDocument
from orchestrator.core.inventory.fleet import FleetFile
from orchestrator.core.inventory.schema import DIALECT, inventory_schema, with_distribution_names
from orchestrator.core.model.packed_plan import PACKED_KEY
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.backups.documents import (
    BackupDocument,
    BackupListDocument,
    BackupStatusDocument,
    CopyStatusDocument,
    SalvageDocument,
    ScheduleDocument,
)
from orchestrator.core.report.backups.rehearsal import RehearsalDocument
from orchestrator.core.report.changes.writes import ChangesDocument
from orchestrator.core.report.check.result import CheckDocument
from orchestrator.core.report.documents import PlanDocument, ResultDocument
from orchestrator.core.report.error import KINDS_WITH_ERROR_KEYS, ErrorDocument
from orchestrator.core.report.fleet import FleetDocument
from orchestrator.core.report.init_result import InitDocument
from orchestrator.core.report.objects.contents import DiffDocument, ObjectsDocument, ResourcesDocument
from orchestrator.core.report.objects.recovery import RecoveryDocument
from orchestrator.core.report.put_back import PutBackDocument
from orchestrator.core.report.replay import ReplayDocument
from orchestrator.core.report.runs.history import RunsDocument
from orchestrator.core.report.runs.status import StatusDocument
from orchestrator.core.report.runs.stored_report import RunReport
from orchestrator.distros import DISTROS
from orchestrator.frozen import Document

DOCUMENTS: dict[str, type[Document]] = {
    "backup": BackupDocument,
    "backup-copy-status": CopyStatusDocument,
    "backup-list": BackupListDocument,
    "backup-status": BackupStatusDocument,
    "changes": ChangesDocument,
    "check": CheckDocument,
    "error": ErrorDocument,
    "fleet": FleetDocument,
    "init": InitDocument,
    "plan": PlanDocument,
    "put-back": PutBackDocument,
    "recovery": RecoveryDocument,
    "rehearsal": RehearsalDocument,
    "report": RunReport,
    "result": ResultDocument,
    "runs": RunsDocument,
    "salvage": SalvageDocument,
    "schedule": ScheduleDocument,
    "snapshot": Inspection,
    "snapshot-diff": DiffDocument,
    "snapshot-objects": ObjectsDocument,
    "snapshot-replay": ReplayDocument,
    "snapshot-resources": ResourcesDocument,
    "status": StatusDocument,
    "verification": VerificationDocument,
}
"""Every document that a command prints, by its ``kind``."""


def schemas() -> dict[str, Callable[[], dict[str, Any]]]:
    """Return a mapping from each schema's name to a function that builds the schema."""
    models: dict[str, type[BaseModel]] = {"saved-plan": Plan, "backup-facts": BackupMetadata, **DOCUMENTS}
    return {
        "inventory": lambda: inventory_schema(DISTROS),
        "fleet-file": lambda: {**DIALECT, **FleetFile.model_json_schema(), "title": "orchestrator fleet-file"},
        **{name: partial(_output_schema, name, model) for name, model in models.items()},
    }


def _output_schema(name: str, model: type[BaseModel]) -> dict[str, Any]:
    schema = model.model_json_schema(mode="serialization")
    if name in KINDS_WITH_ERROR_KEYS:
        failure = ErrorDocument.model_json_schema(mode="serialization")
        schema["properties"] = failure["properties"] | schema["properties"]
        schema["$defs"] = failure["$defs"] | schema["$defs"]
    if model is Plan:
        description = "Only for a large cluster: a copy of the plan, compressed with xz and encoded in base64."
        schema["properties"][PACKED_KEY] = {"type": "string", "description": description}
    if "Inventory" in schema.get("$defs", {}):
        schema = with_distribution_names(DISTROS, schema)
    return {**DIALECT, **schema, "title": f"orchestrator {name}"}
