"""The file of a fleet on the operator's laptop, with the inventories that it names."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from orchestrator.adapters.config.text_file import read_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.backups.locations import Local, parse_location
from orchestrator.core.inventory.document import Fault, MarkedDocument, faults_error
from orchestrator.core.inventory.fleet import BackupPolicy, ClusterGroup, FleetCluster, FleetFile, parse_fleet
from orchestrator.errors import UsageError, suggest_external

_ENDINGS = (".yml", ".yaml")


def load_fleet(path: Path) -> tuple[FleetCluster, ...]:
    """Read the file, and find its inventories. One that several groups name belongs to the first of them.

    A name without a file stays in the list: whoever reads that inventory says so. Raises UsageError.
    """
    if not path.exists():
        raise UsageError(f"no fleet file {path}", suggest_external("orchestrator", "fleet", "--help"))
    found: dict[str, FleetCluster] = {}
    document = read_yaml(read_text(path, "fleet file"))
    fleet = parse_fleet(document, str(path))
    if faults := list(_path_faults(fleet, document)):
        raise faults_error(str(path), faults)
    for group in fleet.clusters:
        policy = _policy(group, path.parent)
        for name in group.inventories:
            for inventory in _inventories(path, name):
                cluster = FleetCluster(str(inventory), policy, group.labels, group.zone)
                found.setdefault(os.path.realpath(inventory), cluster)
    return tuple(found.values())


def _path_faults(fleet: FleetFile, document: MarkedDocument) -> Iterator[Fault]:
    """Find patterns, locations and home directories that cannot be resolved."""
    for number, group in enumerate(fleet.clusters):
        for index, name in enumerate(group.inventories):
            if text := _home_fault(name) or _pattern_fault(name):
                yield document.fault(("clusters", number, "inventories", index), text)
        if group.backups and (text := _location_fault(group.backups)):
            yield document.fault(("clusters", number, "backups"), text)


def _home_fault(name: str) -> str:
    try:
        Path(name).expanduser()
    except RuntimeError:
        return f"the home directory {Path(name).parts[0]} does not exist; write the full path"
    return ""


def _pattern_fault(name: str) -> str:
    if any("**" in part and part != "**" for part in Path(name).parts):
        return f"invalid pattern {name!r} (expected for example clusters/**/*.yml)"
    return ""


def _location_fault(text: str) -> str:
    try:
        location = parse_location(text)
    except UsageError as error:
        return error.message
    return _home_fault(location.path) if isinstance(location, Local) else ""


def _inventories(fleet: Path, name: str) -> list[Path]:
    """The files that a name means, without the fleet's own; if there is none, the name."""
    named = (fleet.parent / Path(name).expanduser()).absolute()
    if named.is_dir():
        found = [path for path in named.iterdir() if path.suffix in _ENDINGS]
        named /= "*.yml"
    else:
        root = Path(named.anchor)
        found = list(root.glob(str(named.relative_to(root))))
    return sorted(path for path in found if not (path.exists() and path.samefile(fleet))) or [named]


def _policy(group: ClusterGroup, folder: Path) -> BackupPolicy:
    """The group's policy, with an absolute path of its backups."""
    policy = BackupPolicy.model_validate(group.model_dump(include=set(BackupPolicy.model_fields)))
    place = parse_location(group.backups) if group.backups else None
    if isinstance(place, Local):
        path = (folder / Path(place.path).expanduser()).absolute()
        return policy.model_copy(update={"backups": str(path)})
    return policy
