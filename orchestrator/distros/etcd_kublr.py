"""Kublr's etcd: a static pod that contains the vendor's agent. The agent can restore when the pod starts.

Source: the vendor's page "Backup and restore of etcd database". Next to each fact is the name of its section.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.open_parts import give_to_root, parse_open_parts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.manifest import read_member

FACTS = {"lib/pod_facts.sh": "kublr_validate open_to_agent"}


class EtcdKublr:
    """Implements ``distros.pair.EtcdPart``."""

    aided = True

    def values(self, host: Host) -> Values:
        return {"manifests": host.paths.manifests, "agent": host.paths.kublr}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        view = read_member(host, view, facts)
        if view.member.config is None:
            return view
        if parts := parse_open_parts(facts.get("open_to_agent", "")):
            return replace(view, unfit=(*view.unfit, _open_agent(host, parts)))
        other = _etcd_storage_path(facts.get("kublr_validate", ""))
        return replace(view, member=replace(view.member, other_source="`kublr validate`", other_data=other))

    def units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ()  # etcd is a pod

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return ()  # the manifests stay: kubelet is down

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        return host_files.of_member(view)

    def start(self, host: Host, view: HostFacts) -> Exec:
        # "no need to manually start" kubelet and Docker: the agent does that.
        return common.start(common.service(host.units.kublr))

    def specification(self, host: Host) -> Script | None:
        return Script(file="backup/specification.sh", values={"agent": host.paths.kublr}, timeout_s=timeouts.LOOK_S)

    def take_snapshot(self, host: Host, view: HostFacts) -> Script:
        return Script(file="safeguard/take.sh", values={"agent": host.paths.kublr}, timeout_s=timeouts.BACKUP_S)

    def schedule(self, host: Host, view: HostFacts, snapshot: str, sha256: str) -> Script:
        assert view.member.config is not None
        return Script(
            file="commit/schedule.sh",
            values={
                "agent": host.paths.kublr,
                "snapshot": snapshot,
                "member": view.member.config.member_path,
                "data": view.member.config.data,
                "sha256": sha256,
            },
            timeout_s=timeouts.COPY_S,
        )

    def replace_member(self, view: HostFacts) -> tuple[str, Script]:
        assert view.member.config is not None
        data = view.member.config.data
        title = f"write `reinitialize` to {data}/command, and wait until the pod has carried it out"
        return title, Script(file="commit/reinit.sh", values={"data": data}, timeout_s=timeouts.MARK_S)


def _open_agent(host: Host, parts: tuple[str, ...]) -> Finding:
    what = f"others than root can change {host.paths.kublr}: it does not run as root"
    remedy = f"check that it is still the vendor's program, then run there as root: {give_to_root(parts)}"
    return block("agent-program", host.name, what, remedy)


def _etcd_storage_path(stream: str) -> str:
    """Read etcd_storage.path from `kublr validate`, a YAML stream; the last document that has it wins."""
    found = ""
    try:
        for document in read_documents(stream):
            storage: Any = document.get("etcd_storage") if isinstance(document, dict) else None
            if isinstance(storage, dict) and storage.get("path"):
                found = posixpath.normpath(str(storage["path"]))
    except ValueError:
        return found
    return found
