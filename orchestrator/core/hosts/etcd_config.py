"""The configuration of one etcd member, in a form that is the same for every distribution."""

from dataclasses import dataclass, field

from orchestrator.core.hosts.flags import FlagPairs
from orchestrator.core.text import to_int

DEFAULT_QUOTA_BYTES = 2 << 30
"""etcd's default database quota (etcd 3.4 to 3.7, server/storage/quota.go)."""
NO_QUOTA_BYTES = 1 << 62
"""The value of ``quota_bytes`` for a member whose quota is disabled."""


@dataclass(frozen=True, slots=True)
class Tls:
    """The paths of a CA, a certificate and its key on a master. The key never leaves the master."""

    ca: str
    cert: str
    key: str


@dataclass(frozen=True, slots=True)
class EtcdConfig:
    """One member's configuration, from the manifest or unit that starts it. All paths are paths on the host.

    Attributes:
        peer_url: The first of the member's peer URLs, in etcd's own sort order.
        client_url: The URL at which to call the member. It is an advertised one, if a listener matches that.
        initial_cluster: Maps each member's name to its comma-separated peer URLs.
        data: The data volume, which is the directory on the host that contains ``member_path``.
        member_path: etcd's `member` directory, which holds the database.
        peer_tls: The files to present when connecting to the peer port.
        client_tls: The files to present when connecting to the client port.
        address: The address on which the member listens for peers.
        client_address: The address on which the member listens for clients.
        http_url: The separate URL on which the member serves HTTP requests; empty if ``client_url`` serves them.
        aliases: The pod's `hostAliases`, which resolve names to addresses without the host's hosts file.
        image: The image of etcd's container; empty if etcd does not run in a container.
        wal_dir: The separate WAL directory; empty if the WAL is in its default location.
        owner: The user that etcd runs as, as `UID:GID`.
        lists_all: Whether ``initial_cluster`` must name every member. If not, it may be the list from the time when
            this member joined.
        program: The etcd binary on the host; empty if it is in an image.
        join_flags: The member's flags that must also be passed to an etcd process that is started outside the member's
            unit or pod, as `join` does.
        seeks_member: Whether ``member_path`` must be searched for on the host, because the configuration omits it.
        quota_bytes: The database size above which the member becomes read-only.
        forces_new_cluster: Whether etcd is started with `--force-new-cluster`.
        enables_v2: The value of `--enable-v2`, or None if it is not set.
        checks_peers: Whether the member compares its data with its peers' at startup, before it responds to them.
        other_peer_urls: The member's peer URLs after ``peer_url``.
        server_files: The member's server certificates and keys, if it has separate certificates for acting as a client.
        settings: All of its settings, as flags.
        wrong_mount: The data volume's `mountPath` and etcd's --data-dir, if etcd cannot see that volume.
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
    quota_bytes: int = DEFAULT_QUOTA_BYTES
    forces_new_cluster: bool = False
    enables_v2: bool | None = None
    checks_peers: bool = False
    other_peer_urls: tuple[str, ...] = ()
    client_ports: frozenset[int] = frozenset()
    server_files: tuple[Tls, ...] = ()
    wrong_mount: tuple[str, str] | None = None
    settings: FlagPairs | None = field(default=None, repr=False, compare=False)

    @property
    def peer_urls(self) -> str:
        """All peer URLs of the member, joined by commas."""
        return ",".join((self.peer_url, *self.other_peer_urls))

    @property
    def gateway_url(self) -> str:
        """The URL on which the member serves HTTP requests from clients (etcd's gRPC gateway)."""
        return self.http_url or self.client_url

    @property
    def election_ms(self) -> int:
        """The election timeout in milliseconds."""
        values = [flag.partition("=")[2] for flag in self.join_flags if flag.startswith("--election-timeout=")]
        return to_int(values[0], 1000) if values else 1000

    @property
    def membership(self) -> dict[str, str]:
        """The peer URLs of the members that this configuration shows to be current, by member name.

        Unless ``lists_all`` is set, ``initial_cluster`` may be out of date, so the result has only this member.
        """
        return self.initial_cluster if self.lists_all else {self.member: self.peer_urls}
