"""The fleet file, which lists many clusters and the policies for their backups."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Annotated, Literal

from pydantic import BeforeValidator, Field, ValidationError

from orchestrator.core.inventory.document import MarkedDocument, as_whole_number, faults_error, model_faults
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.values import LaptopPaths, Name, Seconds, SingleLine, SingleLines, WholeNumber
from orchestrator.errors import UsageError
from orchestrator.frozen import Frozen


class BackupPolicy(Frozen):
    """Where a cluster's backups are stored, and how `fleet backup` takes them."""

    backups: SingleLine | None = Field(
        default=None,
        description="Location of the backups: a directory, sftp:// or s3://. Default: the directories of the "
        "scheduled backups on the masters.",
    )
    keep: WholeNumber | None = Field(
        default=None, ge=1, description="Number of backups of each cluster to keep. Default: all."
    )
    compress: Literal["zstd", "gzip"] | None = Field(default=None, description="Compression of new backups.")
    encrypt_to: SingleLines = Field(default=(), description="Public keys (age or SSH) that can decrypt new backups.")
    max_age: Seconds = Field(
        default=86400, description="Age at which `fleet status` reports the newest backup as too old. Default: 1d."
    )


class ClusterGroup(BackupPolicy):
    """Clusters that share their labels and their backup location."""

    inventories: LaptopPaths = Field(
        description="Their inventories: files, directories, or patterns such as prod-*.yml, relative to this file.",
    )
    labels: dict[Name, Name] = Field(default_factory=dict, description="Labels for selecting clusters with `--label`.")
    zone: Name = Field(
        default="", description="With `--scheduler`: the Dask resource of workers that can reach these clusters."
    )


class FleetFile(Frozen):
    """The clusters of a fleet."""

    format: Annotated[Literal[1], BeforeValidator(as_whole_number)] = Field(
        description="Version of this file's format: 1."
    )
    clusters: tuple[ClusterGroup, ...] = Field(min_length=1, description="The clusters, in groups.")


def parse_fleet(document: MarkedDocument, source: str) -> FleetFile:
    """Parse a fleet file. Raises UsageError that lists every fault as `file:line:column path: message`."""
    if document.data is None and document.faults:
        raise faults_error(source, document.faults)
    faults = [*document.faults]
    try:
        fleet = FleetFile.model_validate(document.data)
    except ValidationError as error:
        faults += model_faults(error, document, FleetFile.model_json_schema(), {"inventory": "inventories"})
    if faults:
        raise faults_error(source, faults)
    return fleet


@dataclass(frozen=True, slots=True)
class FleetCluster:
    """One cluster of a fleet.

    Attributes:
        inventory: The path of its inventory file, which has not been read yet.
        zone: The name of the Dask resource that marks the Dask workers that can reach the cluster; empty if any can.
        namesakes: The zone of each inventory with its cluster's name and its `backups`, its own included.
    """

    inventory: str
    policy: BackupPolicy
    labels: Mapping[str, str]
    zone: str = ""
    namesakes: Mapping[str, str] = field(default_factory=dict)


def share_a_master(one: Inventory, other: Inventory) -> bool:
    routes = {_route(master, one) for master in one.masters}
    return any(_route(master, other) in routes for master in other.masters)


def _route(host: Host, inventory: Inventory) -> object:
    """Private addresses repeat behind different jump hosts, and aliases in different ssh_config files."""
    jump = _route(inventory.host(host.jump), inventory) if host.jump else None
    return host.address, host.port or 22, host.config, jump


def choose_clusters(
    clusters: Iterable[FleetCluster], labels: Mapping[str, str], shard: str
) -> tuple[FleetCluster, ...]:
    """Return the clusters that have all these labels.

    A shard `i/n` selects every n-th of those clusters, starting at index i (counted from 0). Raises UsageError.
    """
    matching = tuple(cluster for cluster in clusters if labels.items() <= cluster.labels.items())
    if not matching:
        raise UsageError("the fleet file has no cluster with all these labels")
    if not shard:
        return matching
    parts = re.fullmatch(r"([0-9]{1,6})/([1-9][0-9]{0,5})", shard)
    if not parts or int(parts[1]) >= int(parts[2]):
        raise UsageError(f"invalid shard {shard!r} (expected for example 0/4, 1/4, 2/4 or 3/4)")
    return matching[int(parts[1]) :: int(parts[2])]
