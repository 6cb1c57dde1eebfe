"""Users' tools may refer to a schema's definitions by name, so renaming a class must not rename its definition."""

from orchestrator.app.schemas import schemas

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
    titles = {
        name: body.get("title", name) for build in schemas().values() for name, body in build().get("$defs", {}).items()
    }
    assert [name for name in RELEASED_DEFINITIONS.split() if titles.get(name) != name] == []
