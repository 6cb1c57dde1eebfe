"""Runs the salvage script on a member."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from orchestrator.core.backups.salvage import read_candidate, salvage_values
from orchestrator.core.hosts.host_facts import HostFacts
from tests.integration.templates.host import Ended, FakeHost
from tests.support.builders import masters
from tests.support.snapshots import Tools

MEMBER = "a"


def salvage(host: FakeHost, tools: Tools, wal: Path | None = None) -> Ended:
    """Do what the laptop does: look at the end of the log, then open a copy of the data with it."""
    found = host.look_bytes("observe/log_end.sh", wal=wal or host.member / "wal")
    candidate = read_candidate(HostFacts("master-1"), found)
    configured = masters()["master-1"].member.config
    assert configured is not None
    etcd = replace(configured, member=MEMBER, member_path=str(host.member), wal_dir=str(wal or ""))
    return host.act("backup/salvage.sh", **salvage_values(candidate, etcd, str(tools.etcd)))
