"""The file of a fleet on the operator's laptop, with the inventories that it names."""

from __future__ import annotations

import os
from pathlib import Path

from orchestrator.adapters.inventory_file import read_text
from orchestrator.adapters.yaml import read_yaml
from orchestrator.core.inventory.fleet import BackupPolicy, ClusterGroup, FleetCluster, parse_fleet
from orchestrator.core.snapshots.locations import Local, parse_location
from orchestrator.errors import UsageError, program

_ENDINGS = (".yml", ".yaml")


def load_fleet(path: Path) -> tuple[FleetCluster, ...]:
    """Read the file, and find its inventories. One that several groups name belongs to the first of them.

    A name without a file stays in the list: whoever reads that inventory says so. Raises UsageError.
    """
    if not path.exists():
        raise UsageError(f"no fleet file {path}", program("orchestrator", "fleet", "--help"))
    found: dict[str, FleetCluster] = {}
    for group in parse_fleet(read_yaml(read_text(path)), str(path)).clusters:
        policy = _policy(group, path.parent)
        for name in group.inventories:
            for inventory in _inventories(path, name):
                cluster = FleetCluster(str(inventory), policy, group.labels, group.zone)
                found.setdefault(os.path.realpath(inventory), cluster)
    return tuple(found.values())


def _inventories(fleet: Path, name: str) -> list[Path]:
    """The files that a name means, without the fleet's own; if there is none, the name. Raises UsageError."""
    named = (fleet.parent / Path(name).expanduser()).absolute()
    if any("**" in part and part != "**" for part in Path(name).parts):
        raise UsageError(f"{fleet}: invalid pattern {name!r} (expected for example clusters/**/*.yml)")
    if named.is_dir():
        found = [path for path in named.iterdir() if path.suffix in _ENDINGS]
        named /= "*.yml"
    else:
        root = Path(named.anchor)
        found = list(root.glob(str(named.relative_to(root))))
    return sorted(path for path in found if not (path.exists() and path.samefile(fleet))) or [named]


def _policy(group: ClusterGroup, folder: Path) -> BackupPolicy:
    """The group's policy, with an absolute path of its backups. Raises UsageError."""
    policy = BackupPolicy.model_validate(group.model_dump(include=set(BackupPolicy.model_fields)))
    place = parse_location(group.backups) if group.backups else None
    if isinstance(place, Local):
        path = (folder / Path(place.path).expanduser()).absolute()
        return policy.model_copy(update={"backups": str(path)})
    return policy
