"""Files on the operator's laptop, read into models."""

import json
import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.templates import read_templates
from orchestrator.adapters.yaml import read_yaml
from orchestrator.core.inventory.ansible import draft_of, read_groups
from orchestrator.core.inventory.described import UNSUPPORTED, Kind, kind_of
from orchestrator.core.inventory.document import Fault, Mark, MarkedDocument, faults_error
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.timeouts import LOOK_S
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError, program

# 1,000 hosts take about 100 kB; a snapshot given by mistake is refused before it is read.
_LARGEST_INVENTORY_BYTES = 4 << 20
MADE_BY = "kubeadm"
"""What kubespray, kubeone and most others make their clusters with."""


def load_inventory(path: Path) -> Inventory:
    """Read the inventory from a YAML file, or one of Ansible. Its laptop paths (key, known_hosts, config) become
    absolute.

    ``~`` is the home folder; relative paths start at the folder of the file. Raises UsageError: no such file, or
    all faults in it.
    """
    text, document, kind = recognise(path)
    if kind:
        converted = _converted(text, document) if kind is Kind.ANSIBLE else None
        if converted is None:
            raise UsageError(f"{path} is {kind}", program("orchestrator", "init", "--from", str(path)))
        document = converted
    inventory = parse_inventory(document, str(path), DISTROS)
    folder = path.resolve().parent
    hosts = tuple(_with_absolute_paths(host, folder) for host in inventory.hosts)
    return inventory.model_copy(update={"hosts": hosts})


def _converted(text: str, document: MarkedDocument) -> MarkedDocument | None:
    """An inventory of Ansible as one of ours, without policies: the operator has to say what happens to volumes. None
    if it has hosts whose role is not clear."""
    from orchestrator.core.inventory.draft_text import text_of  # needs a library that nothing else of `check` needs

    draft, unknown = draft_of(read_groups(text, document.data), "", MADE_BY)
    if unknown:
        return None
    converted = read_yaml(text_of(draft, read_templates()))
    assert isinstance(converted.data, dict)
    return replace(converted, data={name: it for name, it in converted.data.items() if name != "policies"})


def listed_by_ansible(path: Path) -> object:
    """What `ansible-inventory --list` makes of a file, with the `group_vars` and `host_vars` beside it; None if that
    program is not installed. Raises ValueError with its last words if it fails, for example over a vault."""
    found = shutil.which("ansible-inventory")
    if not found:
        return None
    argv = [found, "--list", "--inventory", str(path.absolute())]
    try:
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=LOOK_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ValueError(str(error)) from error
    listed = json.loads(done.stdout) if done.returncode == 0 else {}
    if not set(listed) - {"_meta", "all"}:  # of a file that it cannot parse it only warns
        raise ValueError(done.stderr.decode("utf-8", "replace").strip().rpartition("\n")[2] or "it finds no group")
    return listed


def recognise(path: Path) -> tuple[str, MarkedDocument, Kind | None]:
    """Read a file that names a cluster's hosts: its text, its content, and which tool's it is if not ours. Raises
    UsageError, also for a tool whose clusters this program cannot restore."""
    text = read_text(path)
    document = read_yaml(text)
    kind = kind_of(text, document.data)
    if kind in UNSUPPORTED:
        raise UsageError(f"{path} is {kind}: {UNSUPPORTED[kind]}, and this program cannot restore that yet")
    return text, document, kind


def read_text(path: Path) -> str:
    """Read a file that a person wrote. Raises UsageError."""
    try:
        if path.stat().st_size > _LARGEST_INVENTORY_BYTES:
            raise UsageError(f"{path} is too large for an inventory: name a YAML file with -i")
        content = path.read_bytes()
    except FileNotFoundError as error:
        raise UsageError(
            f"no inventory {path}: name one with -i, or write one: orchestrator init USER@MASTER",
            program("orchestrator", "init", "--help"),
        ) from error
    except OSError as error:
        raise UsageError(
            f"cannot read the inventory {path}: {error.strerror}", program("ls", "-l", str(path))
        ) from error
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        before = content[: error.start]
        mark = Mark(before.count(b"\n") + 1, error.start - before.rfind(b"\n"))
        raise faults_error(str(path), [Fault(mark, "", "not UTF-8: save the file as UTF-8")]) from error


def _with_absolute_paths(host: Host, folder: Path) -> Host:
    return host.model_copy(
        update={
            "key": host.key and _absolute(host.key, folder),
            "known_hosts": tuple(_absolute(name, folder) for name in host.known_hosts),
            "config": host.config if host.config in (None, "none") else _absolute(host.config, folder),
        }
    )


def _absolute(name: str, folder: Path) -> str:
    try:
        return os.path.normpath(folder / Path(name).expanduser())
    except RuntimeError as error:
        raise UsageError(f"{name}: home folder does not exist; write the full path in the inventory") from error
