"""Every JSON document that a command prints or writes matches the schema that `schema` prints for it."""

import json
import re
from typing import Any

import jsonschema
import pytest
from pydantic import BaseModel

from harness.next_steps import render_after
from orchestrator.app.schemas import schemas
from orchestrator.core.backups.catalog import BackupMetadata, describe_stored_backup
from orchestrator.core.backups.consistency import ConsistencyResult
from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.inspection import Inspection, SnapshotDetails, verification_json
from orchestrator.core.backups.salvage import SalvageCandidate
from orchestrator.core.changes.changes import ChangeVerb, ObjectChange
from orchestrator.core.changes.inference import InferredLog
from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.inventory.draft import Draft, DraftHost
from orchestrator.core.inventory.values import Login
from orchestrator.core.model.cost import Changes, ResourceCost
from orchestrator.core.model.finding import block
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryOutcome, RecoveryPlan
from orchestrator.core.rehearsal.api import ApiRehearsal
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.replay.salvage_choice import SalvageLoss
from orchestrator.core.replay.timeline import RevisionClock
from orchestrator.core.report.backups.copy_status import CopyStatus
from orchestrator.core.report.backups.rehearsal import rehearsal_json
from orchestrator.core.report.backups.results import (
    BackupList,
    BackupResult,
    SalvageResult,
    ScheduleChange,
)
from orchestrator.core.report.changes.writes import changes_document
from orchestrator.core.report.error import error_json
from orchestrator.core.report.fleet import ClusterResult, FleetDocument
from orchestrator.core.report.init_result import InitResult
from orchestrator.core.report.objects.contents import changes_json, counts_json, objects_json
from orchestrator.core.report.objects.recovery import recovery_json
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.put_back import PutBackPlan
from orchestrator.core.report.replay import ReplayDocument
from orchestrator.core.report.runs.history import RunList
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.status import RunStatus, StatusSummary
from orchestrator.core.runs.past import PastRun, RunHistory
from orchestrator.core.runs.result import RunResult
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.errors import RefusedError
from orchestrator.etcd.members import HashKv
from orchestrator.etcd.verify import Trailer, Verification
from orchestrator.etcd.wal import WalEnd
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.store import StoredObject
from tests.support import builders
from tests.support.observations import check_result
from tests.unit.core.backups.sample_schedule import VERIFIED, master_schedule, status_of
from tests.unit.core.report.sample_evidence import evidence
from tests.unit.core.report.sample_report import report_of
from tests.unit.source import SOURCES

VERIFICATION = Verification(
    size_bytes=4096,
    sha256="ab",
    trailer=Trailer.MISSING,
    page_size_bytes=4096,
    pages=1,
    pages_read=1,
    damages=(),
    damage_count=0,
    readable_entries=0,
    readable_revision=0,
)
METADATA = BackupMetadata(
    cluster="prod-1",
    taken_at_utc="2026-11-22T03:10:07Z",
    host="master-1",
    member="etcd0",
    etcd_version="3.5.21",
    cluster_id="cdf818194e3a8c32",
    shared_files={"/etc/kubernetes/pki/ca.crt": "ab"},
    encryption_keys=(),
    snapshot=builders.snapshot_facts(),
)
PLAN = builders.plan()
DRAFT = Draft("prod-1", "kublr", Login("ops", "10.0.0.11", None), "", (DraftHost("master-1", "10.0.0.11"),))
CHANGES = (ResourceCost(resource="pods", namespace="shop", created=Changes(total=1, names=("shop/cart",))),)
RECOVERY = RecoveryPlan((RecoveryItem(ObjectKey("pods", "shop", "cart"), RecoveryAction.CREATE),), {})
RECORDS = {"master-1": (ActionRecord("claim.take", 1, ActionState.ENDED, 0),)}
CLAIM = RunLock(builders.RUN, "1-5f1c0a", builders.LAPTOP, builders.MADE_AT_UTC, 75)
API = ApiRehearsal(version="v1.34.3", ready_s=4.0, resources=58, objects=128, faults=(), unread=())
HASH_KV = HashKv.model_validate({"header": {"revision": builders.REVISION}, "hash": 7, "compact_revision": -1})


def inspection() -> Inspection:
    details = SnapshotDetails(
        storage_version=None,
        downgrade_to=None,
        status_hash=7,
        total_size_bytes=5,
        buckets={"key": 1},
        auth_enabled=False,
        users=0,
        roles=0,
        leases=0,
    )
    return Inspection(path="a.db", snapshot=METADATA.snapshot, details=details, contents=ContentsReader().result())


SAMPLES: dict[str, BaseModel] = {
    "backup": BackupResult(
        "a.db", METADATA, ("b",), {}, ConsistencyResult(5, ("master-1",), {"master-2": "HashKV 1"}, ())
    ).document(),
    "backup-copy-status": CopyStatus("/copy", 0, None, (Problem(Level.CRITICAL, "", "it is empty"),)).document(),
    "backup-facts": METADATA,
    "backup-list": BackupList("/backups", (describe_stored_backup("prod-1-20261122t031007z.db", 5, b""),)).document(),
    "backup-status": status_of(master_schedule(verification=VERIFIED), unread={"master-2": "timeout"}).document(),
    "changes": changes_document(
        (ObjectChange(ObjectKey("namespaces", "", "shop"), ChangeVerb.DELETED, 7, is_exact=True, time_s=None),),
        InferredLog(lambda: iter(()), 1, 9, RevisionClock()),
        ("master-1:/wal",),
        (),
        render_after("changes -i prod.yml"),
    ),
    "check": check_result((block("clock", "master-1", "its clock is wrong", "set it"),), ("master-1",)).document(),
    "error": error_json(RefusedError("a check blocks"), "orchestrator check"),
    "fleet": FleetDocument(action="verify", clusters=(ClusterResult(cluster="a", inventory="a.yml", what="x"),)),
    "init": InitResult("prod-1.yml", DRAFT, {"master-2": "no login"}, ("a member has no name",)).document(),
    "plan": PlanPreview(PLAN, CHANGES).document(),
    "put-back": PutBackPlan({"master-1": {"/etc/kubernetes/admin.conf": FileState.MISSING}}, ("master-2",)).document(),
    "recovery": recovery_json("a.db", "prod-1", RECOVERY, RecoveryOutcome({})),
    "rehearsal": rehearsal_json("a.db", Rehearsal(METADATA.snapshot, HASH_KV, "3.5.21", 1.04, 2.0, API)),
    "report": report_of(PLAN),
    "result": CompletedRun(
        PLAN, RunResult(verified_hash=VerifiedHash("1", 48213, 7)), 251.0, evidence(), ApiCheckResult()
    ).document(),
    "runs": RunList(
        "prod-1", RunHistory((PastRun(PLAN, commands=("rollback",)),), {"r0": "why"}), ("master-2",)
    ).document(),
    "salvage": SalvageResult(
        "a.db",
        METADATA,
        (SalvageCandidate("master-1", "0.wal", WalEnd(term=2, index=7)),),
        {},
        {"master-2": "timed out"},
        "the database and WAL of master-1",
        SalvageLoss(entries=0, after_index=7, from_utc=None, until_utc=None, description="nothing"),
    ).document(),
    "saved-plan": PLAN,
    "schedule": ScheduleChange(("master-1: + a line",)).document(),
    "snapshot": inspection(),
    "snapshot-diff": changes_json(CHANGES),
    "snapshot-objects": objects_json((StoredObject(ObjectKey("pods", "shop", "cart"), b"", 7),)),
    "snapshot-replay": ReplayDocument(
        path="b.db",
        snapshot=METADATA.snapshot,
        replay=ReplayFacts(
            base="a.db",
            base_sha256="00",
            base_revision=1,
            point="revision 7",
            sources=("wal",),
            raft_index=12,
            revision=7,
            time_utc=None,
            end_revision=9,
            end_time_utc=None,
        ),
    ),
    "snapshot-resources": counts_json({("pods", "shop"): 1}),
    "status": RunStatus(
        PLAN, RECORDS, {"master-1": CLAIM}, StatusSummary("STOPPED"), ({"kind": "torn", "line": 31},)
    ).document(),
    "verification": verification_json(VERIFICATION),
}


def test_every_schema_has_a_sample_here() -> None:
    assert sorted([*SAMPLES, "inventory", "fleet-file"]) == sorted(schemas())


@pytest.mark.parametrize("name", SAMPLES)
def test_document_matches_its_schema(name: str) -> None:
    document = json.loads(SAMPLES[name].model_dump_json())
    validator = jsonschema.Draft202012Validator(schemas()[name]())
    validator.validate(document)
    if "kind" in document and name != "saved-plan":
        assert (document["format"], document["kind"]) == (1, name)
    assert not validator.is_valid({"surprise": 1} | document)


@pytest.mark.parametrize("name", SAMPLES)
def test_hashes_are_text_everywhere(name: str) -> None:
    def hashes(value: Any) -> list[object]:
        if isinstance(value, dict):
            return [item for key, item in value.items() if key == "hash_kv"] + [
                item for inner in value.values() for item in hashes(inner)
            ]
        return [item for inner in value for item in hashes(inner)] if isinstance(value, list) else []

    values = hashes(json.loads(SAMPLES[name].model_dump_json()))
    assert [item for item in values if item is not None and not isinstance(item, str)] == []


def test_commands_print_json_only_through_print_json() -> None:
    """`print_json` accepts only a `Document`, and every `Document` has a schema, so no command may bypass it."""
    dumping = [
        module
        for module, text in SOURCES.items()
        if module.startswith("cli/") and module not in ("cli/exit.py", "cli/schema.py")  # a schema is no document
        for _ in re.findall(r"json\.dumps?\(|\.model_dump_json\(", text)
    ]
    assert dumping == []
