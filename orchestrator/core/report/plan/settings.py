"""The lines of a plan and a result that say how the settings relate to the snapshot's."""

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.settings import Aspect, Difference, Origin, PlannedSettings
from orchestrator.core.model.step_name import StepName
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.settings.describe import ORIGIN_PHRASES, describe_difference
from orchestrator.core.text import MAX_NAMED, join_names, truncate_list


def settings_heading(settings: PlannedSettings) -> str:
    if settings.differences:
        return "Settings that differ from the snapshot's"
    if settings.are_compared:
        return "Settings: no difference found"
    return "Settings: unknown whether they differ from the snapshot's"


def differences_by_hosts(settings: PlannedSettings) -> dict[tuple[str, ...], list[str]]:
    """Return each difference once, under the hosts that have it. Versions come first."""
    hosts_by_difference: dict[Difference, list[str]] = {}
    for host, differences in settings.differences.items():
        for difference in differences:
            hosts_by_difference.setdefault(difference, []).append(host)
    groups: dict[tuple[str, ...], list[str]] = {}
    for difference in sorted(hosts_by_difference, key=lambda difference: list(Aspect).index(difference.aspect)):
        text = describe_difference(difference, "in the snapshot", "now")
        groups.setdefault(tuple(hosts_by_difference[difference]), []).append(text)
    return groups


def settings_lines(settings: PlannedSettings) -> Lines:
    """Return the lines below the differences: the manifests to revert, and what was not compared."""
    lines = list(_reverted_lines(settings))
    if settings.manifests:
        lines.append(("unchanged", "certificates, keys, kubelet and all other packages"))
    if settings.versions_differ and settings.manual_change:
        lines.append(("to revert", settings.manual_change))
    lines.append(("not compared", settings.uncompared))
    return tuple(lines)


def _reverted_lines(settings: PlannedSettings) -> Lines:
    files: dict[tuple[str, Origin], list[str]] = {}
    for change in settings.manifests:
        files.setdefault((change.host, change.origin), []).append(change.file)
    hosts_by_text: dict[str, list[str]] = {}
    for (host, origin), names in files.items():
        hosts_by_text.setdefault(f"{join_names(names)}, {ORIGIN_PHRASES[origin]}", []).append(host)
    lines = [("will revert", f"{join_names(hosts)}: {text}") for text, hosts in hosts_by_text.items()]
    return (*lines, *_edit_lines(settings))


def _edit_lines(settings: PlannedSettings) -> Lines:
    hosts_by_edit: dict[tuple[str, str], list[str]] = {}
    for change in settings.manifests:
        for edit in change.edits:
            hosts_by_edit.setdefault((change.file, edit), []).append(change.host)
    edits_by_place: dict[str, list[str]] = {}
    for (file, edit), hosts in hosts_by_edit.items():
        edits_by_place.setdefault(f"{file} on {join_names(hosts)}:", []).append(edit)
    lines = []
    for place, edits in edits_by_place.items():
        lines.append(("edits", place))
        lines += [("", f"- {edit}") for edit in edits]
    return tuple(lines)


def version_lines(settings: PlannedSettings | None) -> Lines:
    """Say which Kubernetes version will run on the restored data, and whether the snapshot is from that version."""
    if settings is None or not (settings.snapshot_versions or settings.serving_versions):
        return ()
    serving = " and ".join(settings.serving_versions) or "an unknown version"
    recorded = " and ".join(settings.snapshot_versions) or "an unknown version"
    if settings.manifests:
        text = f"{serving}, with the manifests that match the snapshot"
    elif serving != recorded:
        text = f"{serving} on the hosts, but the snapshot is from {recorded}"
    elif settings.versions_differ:
        text = f"{serving}, but not every component has the snapshot's version"
    else:
        text = f"{serving}, as in the snapshot"
    return (("Kubernetes", text),)


def changed_version_lines(settings: PlannedSettings | None) -> Lines:
    """Return `version_lines`, unless the version is that of the snapshot anyway."""
    if settings is None:
        return ()
    is_same = settings.serving_versions == settings.snapshot_versions and not settings.versions_differ
    return () if is_same and not settings.manifests else version_lines(settings)


def brief_settings_lines(settings: PlannedSettings | None) -> Lines:
    """Return the first few differences, for a plan's summary."""
    if settings is None:
        return ()
    texts = []
    for hosts, differences in differences_by_hosts(settings).items():
        texts += [f"{join_names(hosts)}: {difference}" for difference in differences]
    texts = list(truncate_list(texts, MAX_NAMED, where="-v lists them"))
    if settings.versions_differ and settings.manual_change:
        texts.append(f"to revert them: {settings.manual_change}")
    if not settings.are_compared:
        texts.append("unknown whether the control plane's flags and files differ from the snapshot's")
    return (*changed_version_lines(settings), *labelled("settings", texts))


def manifest_lines(plan: Plan) -> Lines:
    """List the manifests that a restore with `--with-settings`, or its undo, replaces.

    A restore shows every edit, because a webhook may have changed the mirror pod from which a manifest is derived.
    """
    if not plan.is_undo:
        return _reverted_lines(plan.settings) if plan.settings else ()
    hosts_by_files: dict[str, list[str]] = {}
    for step in plan.steps_named(StepName.COMMIT_MANIFESTS):
        if isinstance(step.act, Script):
            hosts_by_files.setdefault(", ".join(step.act.values["files"]), []).append(step.host)
    texts = [f"{join_names(hosts)}: {files}, as before the restore" for files, hosts in hosts_by_files.items()]
    return tuple(("will revert", text) for text in texts)
