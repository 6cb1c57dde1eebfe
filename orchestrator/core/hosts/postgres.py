"""The PostgreSQL servers in a host's pods, as `observe/postgres.sh` reports them."""

import re
from dataclasses import dataclass
from enum import StrEnum

from orchestrator.core.model.fact_blocks import parse_facts


class ServerRole(StrEnum):
    """Patroni restarts its primary as a standby without an upstream when it cannot reach the API server."""

    PRIMARY = "primary"
    SOURCE = "source"  # a standby without an upstream, from which others stream
    DETACHED = "detached"  # a standby without an upstream, or a stopped standby
    DEMOTED = "demoted"  # a standby without an upstream, which Patroni last logged as the leader
    REPLICA = "replica"
    STOPPED_PRIMARY = "stopped-primary"


_ROW = re.compile(rf"^([0-9a-f-]{{36}}) ({'|'.join(ServerRole)}) ([0-7][0-9A-F]{{7}}) ?([0-9]{{0,20}})$", re.MULTILINE)
_MAX_OUTPUT_CHARACTERS = 1 << 20


@dataclass(frozen=True, slots=True)
class PostgresServer:
    role: ServerRole
    timeline: int
    system_id: str = ""

    @property
    def is_primary(self) -> bool:
        return self.role in (ServerRole.PRIMARY, ServerRole.STOPPED_PRIMARY)


def parse_servers(text: str) -> dict[str, PostgresServer]:
    """Return the servers by their pods' UIDs."""
    facts = parse_facts(text[:_MAX_OUTPUT_CHARACTERS])
    rows = _ROW.findall(facts.get("servers", ""))
    return {uid: PostgresServer(ServerRole(role), int(timeline, 16), system) for uid, role, timeline, system in rows}
