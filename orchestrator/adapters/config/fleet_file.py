"""Load a fleet file and find the inventories that it lists.

A fleet file describes many clusters. It consists of groups, each with a list of inventories and the labels and backup
settings that those clusters share.
"""

import contextlib
import os
from collections.abc import Iterator
from copy import replace
from pathlib import Path

from orchestrator.adapters.config.text_file import expand_path, read_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.adapters.file_status import exists
from orchestrator.core.backups.locations import LocalLocation, parse_location
from orchestrator.core.inventory.document import Fault, MarkedDocument, faults_error
from orchestrator.core.inventory.fleet import BackupPolicy, ClusterGroup, FleetCluster, FleetFile, parse_fleet
from orchestrator.errors import UsageError, suggest_external

_SUFFIXES = (".yml", ".yaml")


def load_fleet(path: Path) -> tuple[FleetCluster, ...]:
    """Read a fleet file and return its clusters, one for each inventory.

    If an inventory appears in several groups, only the first group counts. A path or pattern that matches no file stays
    in the result, so that loading it later reports the error. Raises UsageError.
    """
    with contextlib.suppress(OSError):  # reading the file reports the cause
        if not exists(path):
            raise UsageError(f"no fleet file {path}", suggest_external("orchestrator", "fleet", "--help"))
    clusters: dict[str, FleetCluster] = {}
    document = read_yaml(read_text(path, "fleet file"))
    fleet = parse_fleet(document, str(path))
    if faults := list(_path_faults(fleet, document)):
        raise faults_error(str(path), faults)
    for group in fleet.clusters:
        policy = _backup_policy(group, path.parent)
        for name in group.inventories:
            for inventory in _find_inventories(path, name):
                cluster = FleetCluster(str(inventory), policy, group.labels, group.zone)
                clusters.setdefault(os.path.realpath(inventory), cluster)
    return tuple(clusters.values())


def _path_faults(fleet: FleetFile, document: MarkedDocument) -> Iterator[Fault]:
    """Yield a fault (an error with its position in the file) for each invalid inventory path or backup location."""
    for number, group in enumerate(fleet.clusters):
        for index, name in enumerate(group.inventories):
            if text := _home_fault(name) or _pattern_fault(name):
                yield document.fault(("clusters", number, "inventories", index), text)
        if group.backups and (text := _location_fault(group.backups)):
            yield document.fault(("clusters", number, "backups"), text)


def _home_fault(path_text: str) -> str:
    try:
        expand_path(path_text, Path())
    except RuntimeError:
        return f"the home directory {Path(path_text).parts[0]} does not exist; write the full path"
    return ""


def _pattern_fault(pattern: str) -> str:
    if any("**" in part and part != "**" for part in Path(pattern).parts):
        return f"invalid pattern {pattern!r} (expected for example clusters/**/*.yml)"
    return ""


def _location_fault(text: str) -> str:
    try:
        location = parse_location(text)
    except UsageError as error:
        return error.message
    return _home_fault(location.path) if isinstance(location, LocalLocation) else ""


def _find_inventories(fleet_file: Path, name: str) -> list[Path]:
    """Return the files that a path, directory or glob pattern matches, excluding the fleet file itself.

    If nothing matches, return the pattern as the only path.
    """
    pattern = expand_path(name, fleet_file.parent).absolute()
    if pattern.is_dir():
        matches = [path for path in pattern.iterdir() if path.suffix in _SUFFIXES]
        pattern /= "*.yml"
    else:
        root = Path(pattern.anchor)
        matches = list(root.glob(str(pattern.relative_to(root))))
    return sorted(path for path in matches if not (path.exists() and path.samefile(fleet_file))) or [pattern]


def _backup_policy(group: ClusterGroup, directory: Path) -> BackupPolicy:
    """Return the group's backup policy, with a local backup path made absolute."""
    policy = BackupPolicy.model_validate(group.model_dump(include=set(BackupPolicy.model_fields)))
    location = parse_location(group.backups) if group.backups else None
    if isinstance(location, LocalLocation):
        path = expand_path(location.path, directory).absolute()
        return replace(policy, backups=str(path))
    return policy
