"""The way on if objects are stored with both the current encryption key and the archive's."""

import os
import posixpath
from collections.abc import Iterator, Sequence
from pathlib import Path

from orchestrator.app.put_back.choice import DamagedCluster
from orchestrator.app.sources.archives import Archive, split_address
from orchestrator.core.backups.archive_choice import ALL_HOSTS, parse_archive_names
from orchestrator.core.backups.extraction import suggest_extraction
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.locations import IDENTITY_FILE_VARIABLE, Location, parse_location
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.inventory.host_commands import edit_command, suggest_on_hosts
from orchestrator.errors import KEY_FILE, Task


def merging_tasks(
    archive: Archive, hosts: Sequence[str], damaged: DamagedCluster, identity: Path | None
) -> Iterator[Task]:
    """``hosts`` would lose a key if they got the archive's encryption configuration."""
    inventory = damaged.cluster.inventory
    first = hosts[0]
    path = damaged.facts_by_host[first].api.encryption
    member = first + FileTree(archive.files[first]).resolve(path)
    key = str(identity or os.environ.get(IDENTITY_FILE_VARIABLE) or KEY_FILE)
    extraction = suggest_extraction(_location_of(first, archive), member, key, inventory)
    yield Task(f"Copy the archive's {path} into a private file, whose name this prints:", extraction)
    for host in hosts:
        facts = damaged.facts_by_host[host]
        server = Subject(ControlPlaneComponent.API_SERVER, inventory.host(host), facts, Symptoms())
        commands = [edit_command([facts.api.encryption]), *server.restart("", "").commands]
        text = f"Add that file's keys to the current ones on {host}. This then restarts its API server:"
        yield Task(text, suggest_on_hosts({host: commands}, inventory))
    yield Task("Delete the private file, and check again:")


def _location_of(host: str, archive: Archive) -> Location:
    """Return the part of a joint address that has the host's files. As in `combine_archives`, the last one wins."""
    parts = split_address(archive.address)
    for part in reversed(parts):
        names = parse_archive_names([posixpath.basename(part)], archive.about.cluster)
        if names and names[0].host in (host, ALL_HOSTS):
            return parse_location(part)
    return parse_location(parts[-1])
