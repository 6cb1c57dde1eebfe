"""Kublr's etcd, which runs as a static pod.

The agent, `kublr`, runs on the host and in etcd's pod, where it can restore a snapshot when
the pod starts.

Source: the vendor's page "Backup and restore of etcd database".
"""

import posixpath
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_host import parse_unsafe_paths, restrict_to_root_command
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.manifest import read_member


class KublrEtcd:
    """The ``EtcdSetup`` for Kublr, whose agent takes snapshots, restores them and replaces members."""

    aided = True  # the agent can do the restore

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {"manifests": host.paths.manifests, "agent": host.paths.kublr}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the member to ``host_facts``, with the data path that `kublr validate` reports as a cross-check."""
        host_facts = read_member(host, host_facts, facts)
        if host_facts.member.config is None:
            return host_facts
        if unsafe_paths := parse_unsafe_paths(facts.get("open_to_agent", "")):
            return replace(
                host_facts,
                unmet_prerequisites=(*host_facts.unmet_prerequisites, _unsafe_agent_finding(host, unsafe_paths)),
            )
        agent_data_path = _etcd_storage_path(facts.get("kublr_validate", ""))
        config = host_facts.member.config
        if agent_data_path and f"{host.paths.data}/".startswith(f"{agent_data_path}/"):
            config = replace(config, data=agent_data_path)  # the inventory and the agent override the manifest
        member = replace(host_facts.member, config=config, other_source="`kublr validate`", other_data=agent_data_path)
        return replace(host_facts, member=member)

    def etcd_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return nothing, because etcd is a pod."""
        return ()

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        """Return nothing: the manifest stays in place, because kubelet is stopped."""
        return ()

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        return host_files.member_tls_paths(facts)

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts Kublr's agent.

        The agent starts kubelet and Docker: the vendor's page says that there is "no need to manually start" them.
        """
        return common.start_units_command(service_name(host.units.kublr))

    def specification_query(self, host: Host) -> Script | None:
        return Script(file="backup/specification.sh", values={"agent": host.paths.kublr}, timeout_s=timeouts.QUERY_S)

    def take_snapshot(self, host: Host, facts: HostFacts) -> Script:
        values = {"agent": host.paths.kublr, "member": facts.member.config.member_path if facts.member.config else ""}
        return Script(file="safeguard/take.sh", values=values, timeout_s=timeouts.BACKUP_S)

    def schedule_restore(self, host: Host, facts: HostFacts, snapshot: str, sha256: str) -> Script:
        assert facts.member.config is not None
        return Script(
            file="commit/schedule.sh",
            values={
                "agent": host.paths.kublr,
                "snapshot": snapshot,
                "member": facts.member.config.member_path,
                "data": facts.member.config.data,
                "sha256": sha256,
            },
            timeout_s=timeouts.COPY_S,
        )

    def replace_member(self, facts: HostFacts) -> tuple[str, Script]:
        assert facts.member.config is not None
        data = facts.member.config.data
        title = f"write `reinitialize` to {data}/command, and wait until the pod has carried it out"
        return title, Script(file="commit/reinit.sh", values={"data": data}, timeout_s=timeouts.SMALL_WRITE_S)


def _unsafe_agent_finding(host: Host, unsafe_paths: tuple[str, ...]) -> Finding:
    what = f"users other than root can change {host.paths.kublr}, so it will not be run as root"
    remedy = (
        f"check that it is still the vendor's binary, then run there as root: {restrict_to_root_command(unsafe_paths)}"
    )
    return block(Check.AGENT_PROGRAM, host.name, what, remedy)


def _etcd_storage_path(stream: str) -> str:
    """Read etcd_storage.path from the YAML that `kublr validate` prints. The last document with that key wins.

    The vendor's page shows the key at the top level, while the agent's configuration nests it under `kublr`.
    """
    path = ""
    with suppress(ValueError):
        for document in read_documents(stream):
            for settings in (document, _child(document, "kublr")):
                if value := _child(_child(settings, "etcd_storage"), "path"):
                    path = posixpath.normpath(str(value))
    return path


def _child(node: object, key: str) -> object:
    return node.get(key) if isinstance(node, dict) else None
