"""The published schemas."""

import pkgutil
from importlib import import_module

from orchestrator import app, core
from orchestrator.app.schemas import DOCUMENTS, schemas
from orchestrator.frozen import Document
from tools.release import with_subclasses

RELEASED_DEFINITIONS = """
ApiAnswers ApiFailure ApiRehearsal Archived Attempt BackupFacts BackupStatus Bump ChangedObject Changes Claim
ClusterGroup ClusterResult Comparison Component Content Contents Cost Definition Distribution Encryption Estimate
Evidence Exec Expected Fate FieldChange FileState Finding Group Hook HookPlace Host HostDeclaration HostList Ids
Inventory Judge LateMaster Link ListedBackup LocalHook LogOf Look MasterFacts MemberEvidence MissingObject ObjectCount
ObjectEntry Order PackedFile Packing Paths Pause Phase PhaseName PhaseStatus Plan Policies Probe Push Reboot
RecoveredObject Relay ResourceCost ResourceCount ResourceEntry ResourceEvidence Restart ResultDocument Role RunEntry
Script Served Settings Severity SnapshotDetails SnapshotFacts SnapshotMember Stale StaleKind State Step Sudo Table
ToolFile Trailer Units Verdict VerificationStatus Volume VolumeClaim Volumes VolumesHook WayOn Webhook WorkerPolicy
"""


def test_definitions_keep_their_released_names():
    """Users' tools may refer to definitions by name, so renaming a class must not rename its definition."""
    titles = {
        name: body.get("title", name) for build in schemas().values() for name, body in build().get("$defs", {}).items()
    }
    assert [name for name in RELEASED_DEFINITIONS.split() if titles.get(name) != name] == []


def test_table_lists_every_document_under_its_kind():
    for layer in (app, core):
        for module in pkgutil.walk_packages(layer.__path__, f"{layer.__name__}."):
            import_module(module.name)
    printed = [model for model in with_subclasses(Document) if "kind" in model.model_fields]
    assert {model.model_fields["kind"].default: model for model in printed} == DOCUMENTS
