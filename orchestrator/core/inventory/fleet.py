"""The file of a fleet: which clusters there are, and what is done with their backups."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import BeforeValidator, Field, ValidationError

from orchestrator.core.inventory.document import MarkedDocument, as_whole_number, faults_error, model_faults
from orchestrator.core.inventory.values import LaptopPaths, Line, Lines, Name, Period, WholeNumber
from orchestrator.errors import UsageError
from orchestrator.frozen import Frozen


class BackupPolicy(Frozen):
    """Where the backups of a cluster are, and how `fleet backup` takes them."""

    backups: Line | None = Field(
        None,
        description="Where the backups are: a folder, sftp:// or s3://. Default: where the masters' own schedules put "
        "them.",
    )
    keep: WholeNumber | None = Field(None, ge=1, description="Number of backups of each cluster to keep. Default: all.")
    compress: Literal["zstd", "gzip"] | None = Field(None, description="Compression of new backups.")
    encrypt_to: Lines = Field((), description="Public keys (age or SSH) that can decrypt new backups.")
    max_age: Period = Field(
        86400, description="Age from which `fleet status` calls the newest backup too old. Default: 1d."
    )


class ClusterGroup(BackupPolicy):
    """Clusters with the same labels and the same place for their backups."""

    inventories: LaptopPaths = Field(
        description="Their inventories: files, folders, or patterns such as prod-*.yml, relative to this file.",
    )
    labels: dict[Name, Name] = Field(default_factory=dict, description="Labels, to choose clusters with `--label`.")
    zone: Name = Field("", description="With `--scheduler`: the resource of the Dask workers that reach them.")


class FleetFile(Frozen):
    """The clusters of a fleet."""

    format: Annotated[Literal[1], BeforeValidator(as_whole_number)] = Field(
        description="Version of this file's format: 1."
    )
    clusters: tuple[ClusterGroup, ...] = Field(min_length=1, description="The clusters, in groups.")


def parse_fleet(document: MarkedDocument, source: str) -> FleetFile:
    """Parse the file of a fleet. Raises UsageError with every fault, each `file:line:column path: what`."""
    if document.data is None and document.faults:
        raise faults_error(source, document.faults)
    faults = [*document.faults]
    try:
        found = FleetFile.model_validate(document.data)
    except ValidationError as error:
        faults += model_faults(error, document, FleetFile.model_json_schema(), {"inventory": "inventories"})
    if faults:
        raise faults_error(source, faults)
    return found


@dataclass(frozen=True, slots=True)
class FleetCluster:
    """A cluster of a fleet: the path of its inventory, which nobody has read yet."""

    inventory: str
    policy: BackupPolicy
    labels: Mapping[str, str]
    zone: str = ""


def choose_clusters(
    clusters: Iterable[FleetCluster], labels: Mapping[str, str], shard: str
) -> tuple[FleetCluster, ...]:
    """The clusters with all these labels. With a shard `i/n`, every n-th of them, from the i-th on; the first is 0.
    Raises UsageError."""
    found = tuple(it for it in clusters if labels.items() <= it.labels.items())
    if not found:
        raise UsageError("the fleet file has no cluster with all these labels")
    if not shard:
        return found
    parts = re.fullmatch(r"([0-9]{1,6})/([1-9][0-9]{0,5})", shard)
    if not parts or int(parts[1]) >= int(parts[2]):
        raise UsageError(f"invalid shard {shard!r} (expected for example 0/4, 1/4, 2/4 or 3/4)")
    return found[int(parts[1]) :: int(parts[2])]
