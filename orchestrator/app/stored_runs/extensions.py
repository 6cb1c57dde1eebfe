"""Find the feature that created a stored plan."""

from orchestrator.app.join.carried_settings import NewMasterRun
from orchestrator.app.old_settings.manifests import OldSettingsRun
from orchestrator.app.put_back.bundles import BundleRun
from orchestrator.app.rebuild.run import RebuildRun
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.salvage.kept_files import FinishRun
from orchestrator.app.stored_runs.edited_rollback import EditedRollbackRun
from orchestrator.core.model.plan import Plan, PlanKind


def extension_for(plan: Plan) -> type[RunExtension]:
    if plan.kind is PlanKind.PUT_BACK:
        return BundleRun
    if plan.kind is PlanKind.FINISH:
        return FinishRun
    if plan.rebuild and plan.kind is PlanKind.RESTORE:
        return RebuildRun
    if plan.is_edited_rollback:
        return EditedRollbackRun
    if plan.manifests:
        return OldSettingsRun
    if plan.newcomer:
        return NewMasterRun
    return RunExtension
