"""The configuration of one member of etcd, the same in shape for every distribution."""

from __future__ import annotations

from dataclasses import dataclass, field

from orchestrator.core.text import to_int

QUOTA_BYTES = 2 << 30
"""etcd's quota for its database, if its configuration has none (etcd 3.4 to 3.7, server/storage/quota.go)."""
NO_QUOTA_BYTES = 1 << 62


@dataclass(frozen=True, slots=True)
class Tls:
    """Paths on the master. The keys never leave it."""

    ca: str
    cert: str
    key: str


@dataclass(frozen=True, slots=True)
class EtcdConfig:
    """One member's configuration, from the manifest or unit that starts it.

    ``member_path`` is the folder ``member`` on the host; ``address`` is where the member listens there for its peers,
    ``client_address`` for questions of clients; ``http_url`` is the URL that answers HTTP, empty if it is the client's;
    ``aliases`` are addresses by the names that its pod resolves alone, without the host's hosts file; ``owner`` is the
    user that it runs as, `UID:GID`; ``lists_all`` says that its initial cluster must name every member, not only some;
    ``program`` is etcd's program on the host, empty if it is in an image; ``join_flags`` are flags that a process of
    etcd outside its service must share; ``seeks_member`` says that the configuration does not tell ``member_path``, so
    that the look at the volume must find it. With more data than ``quota_bytes`` the member is read-only.
    ``checks_peers`` says that it compares its data with the others' before it answers any of them.

    ``peer_url`` is the first of its peer URLs in etcd's own order, and ``initial_cluster`` has all URLs of a member in
    one text, joined by commas. The two ``Tls`` are what it presents as a client; ``server_files`` are the certificates
    and keys of its servers, if those are different.
    """

    member: str
    peer_url: str
    client_url: str
    initial_cluster: dict[str, str]
    token: str
    data: str
    member_path: str
    peer_tls: Tls
    client_tls: Tls
    address: str
    client_address: str = "127.0.0.1"
    http_url: str = ""
    aliases: dict[str, str] = field(default_factory=dict)
    image: str = ""
    wal_dir: str = ""
    owner: str = "0:0"
    lists_all: bool = True
    program: str = ""
    join_flags: tuple[str, ...] = ()
    seeks_member: bool = False
    quota_bytes: int = QUOTA_BYTES
    forces_new_cluster: bool = False
    checks_peers: bool = False
    other_peer_urls: tuple[str, ...] = ()
    client_ports: frozenset[int] = frozenset()
    server_files: tuple[Tls, ...] = ()

    @property
    def peer_urls(self) -> str:
        """All its peer URLs, joined by commas."""
        return ",".join((self.peer_url, *self.other_peer_urls))

    @property
    def gateway_url(self) -> str:
        """Where it answers clients' questions in HTTP."""
        return self.http_url or self.client_url

    @property
    def election_ms(self) -> int:
        """Its election timeout."""
        found = [flag.partition("=")[2] for flag in self.join_flags if flag.startswith("--election-timeout=")]
        return to_int(found[0], 1000) if found else 1000

    @property
    def membership(self) -> dict[str, str]:
        """What its initial cluster says about today's members: itself alone, if it lists those of the time when it
        joined."""
        return self.initial_cluster if self.lists_all else {self.member: self.peer_urls}
