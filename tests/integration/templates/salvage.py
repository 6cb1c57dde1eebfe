"""Run the salvage script on a member's data."""

from dataclasses import replace
from pathlib import Path

from harness.snapshots import Tools
from orchestrator.core.backups.salvage import read_candidate, salvage_values
from orchestrator.core.hosts.host_facts import HostFacts
from tests.integration.templates.host import FakeHost, ScriptResult
from tests.support.builders import masters

MEMBER = "a"


def salvage(host: FakeHost, tools: Tools, wal: Path | None = None) -> ScriptResult:
    """Query the end of the WAL, then run the salvage script on a copy of the data, as the laptop does."""
    wal_tail = host.look_bytes("observe/log_end.sh", wal=wal or host.member / "wal")
    candidate = read_candidate(HostFacts("master-1"), wal_tail)
    configured = masters()["master-1"].member.config
    assert configured is not None
    etcd = replace(configured, member=MEMBER, member_path=str(host.member), wal_dir=str(wal or ""))
    return host.act("backup/salvage.sh", **salvage_values(candidate, etcd, str(tools.etcd)))
