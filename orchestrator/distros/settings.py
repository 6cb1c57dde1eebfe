"""The settings of etcd and the API server that a restore needs, from a manifest, a unit or a configuration file.

Source: etcd 3.5, server/etcdmain/config.go and pkg/flags/flag.go. Every flag, such as `--peer-cert-file`, has an
environment variable, such as `ETCD_PEER_CERT_FILE`. A flag on the command line takes precedence.
"""

import posixpath
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from typing import Any

from orchestrator.core.hosts.etcd_config import DEFAULT_QUOTA_BYTES, NO_QUOTA_BYTES, EtcdConfig, Tls
from orchestrator.core.hosts.flags import MAX_FLAGS, FlagPairs
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.hosts.network import is_address, url_host, url_ports
from orchestrator.core.text import to_int
from orchestrator.distros.host_yaml import read_documents

_JOIN_SETTINGS = (
    *("listen-peer-urls", "advertise-client-urls", "peer-client-cert-auth", "peer-cert-allowed-cn"),
    *("peer-cert-allowed-hostname", "peer-auto-tls", "cipher-suites", "heartbeat-interval", "election-timeout"),
    *("quota-backend-bytes", "max-request-bytes", "snapshot-count"),
)
"""Settings that a member needs however it is started: its addresses, TLS rules, timeouts and limits."""

_KEY_FILES = ("cert", "key", "client-cert", "client-key")
USED_ETCD_SETTINGS = (
    *("name", "data-dir", "wal-dir", "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-token"),
    *("listen-client-urls", "listen-client-http-urls"),
    *(f"{prefix}{name}-file" for prefix in ("", "peer-") for name in ("trusted-ca", *_KEY_FILES)),
    *_JOIN_SETTINGS,
)
"""All settings of etcd that a restore uses."""

_WILDCARD_ADDRESSES = ("", "0.0.0.0", "::")  # noqa: S104 - only compared with
_TLS_WILDCARDS = ("https://0.0.0.0:", "https://[::]:")
_DEFAULT_CLIENT_URL = "http://localhost:2379"
_DEFAULTS = {
    "name": "default",
    "initial-advertise-peer-urls": "http://localhost:2380",
    "advertise-client-urls": _DEFAULT_CLIENT_URL,
}
"""etcd's defaults (etcd 3.4 to 3.6, embed/config.go). Debian's and Red Hat's packages use them for a single member."""


class SettingsError(ValueError):
    """The configuration lacks a setting that a restore needs; the message says what is missing and in which file."""


def flag_settings(flag_pairs: FlagPairs) -> dict[str, str]:
    """Turn etcd's flags into settings. The last occurrence of a flag wins, except that feature gates accumulate."""
    gates = [value for name, value in flag_pairs if name == "feature-gates"]
    return dict(flag_pairs) | ({"feature-gates": ",".join(gates)} if gates else {})


def environment_settings(variables: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Turn etcd's environment variables into settings, named like the corresponding flags."""
    return {
        name.removeprefix("ETCD_").lower().replace("_", "-"): value
        for name, value in variables
        if name.startswith("ETCD_")
    }


def with_defaults(settings: Mapping[str, str]) -> dict[str, str]:
    complete = dict(settings)
    for name, default in _DEFAULTS.items():
        complete[name] = settings.get(name) or default
    advertised = settings.get("advertise-client-urls", "")
    if advertised and "https:" not in advertised and not settings.get("listen-client-urls"):
        complete["listen-client-urls"] = _DEFAULT_CLIENT_URL  # otherwise the advertised URLs stand in for it
    return complete


def build_etcd_config(
    settings: Mapping[str, str],
    path: str,
    *,
    data: str,
    member_path: str,
    certificate: Callable[[str], str] = str,
    on_host: Callable[[str], str] = str,
    aliases: Mapping[str, str] = frozendict(),
    image: str = "",
    owner: str = "0:0",
    used_urls: Sequence[str] = (),
    published_ports: frozenset[int] = frozenset(),
) -> EtcdConfig:
    """Build a member's configuration from etcd's settings. Raises SettingsError.

    Args:
        settings: etcd's settings, by flag name.
        path: The file or unit that the settings come from, for messages.
        data: The directory on the host that holds etcd's data: its --data-dir, or a volume that contains it.
        member_path: The directory `member` on the host, which etcd creates in its --data-dir.
        certificate: Translates the path of a certificate or key to the path on the host.
        on_host: Translates any other path to the path on the host.
        aliases: The address for each name in the pod's `hostAliases`.
        image: The image of etcd's container, if it runs in one.
        owner: The `UID:GID` that etcd runs as.
        used_urls: The URLs at which the host's API server calls an etcd on this host.
        published_ports: The ports of the host that lead into etcd's container.
    """
    http_urls = settings.get("listen-client-http-urls", "")  # with it, the client port speaks gRPC only
    name, (peer_url, *other_peer_urls) = require_setting(settings, "name", path), _peer_urls(settings, path)
    single_member_cluster = ",".join(f"{name}={url}" for url in (peer_url, *other_peer_urls))
    prefixes_with_client_cert = [prefix for prefix in ("", "peer-") if settings.get(f"{prefix}client-cert-file")]
    peer_files = [f"peer-{file}-file" for file in _KEY_FILES] if "peer-" in prefixes_with_client_cert else []
    listen_urls = settings.get("listen-client-urls", "")
    advertised = _split_urls(require_setting(settings, "advertise-client-urls", path))
    client_url = _client_url(listen_urls, advertised, used_urls, peer_url, published_ports)
    http_url = _without_wildcard(http_urls.split(",")[0], client_url)
    return EtcdConfig(
        member=name,
        peer_url=peer_url,
        client_url=client_url,
        initial_cluster=_initial_cluster(settings.get("initial-cluster") or single_member_cluster, path),
        token=settings.get("initial-cluster-token") or "etcd-cluster",
        data=data,
        member_path=member_path,
        peer_tls=_tls(settings, "peer-", certificate, as_client="peer-" in prefixes_with_client_cert),
        client_tls=_tls(settings, "", certificate, as_client="" in prefixes_with_client_cert),
        address=_listen_address(settings.get("listen-peer-urls", ""), peer_url),
        client_address=_listen_address(http_urls or listen_urls, http_url or client_url),
        http_url=http_url,
        aliases=dict(aliases),
        image=image,
        wal_dir=_wal_dir(on_host(settings.get("wal-dir", "")), member_path),
        owner=owner,
        quota_bytes=_quota(settings.get("quota-backend-bytes", "")),
        forces_new_cluster=_is_true(settings.get("force-new-cluster", "")),
        enables_v2=_is_true(settings["enable-v2"]) if settings.get("enable-v2") else None,
        checks_peers=_checks_peers(settings),
        join_flags=(
            *(f"--{name}={settings[name]}" for name in _JOIN_SETTINGS if settings.get(name)),
            *(f"--{name}={certificate(settings.get(name, ''))}" for name in peer_files),
        ),
        settings=settings_on_host(settings, on_host),
        other_peer_urls=tuple(other_peer_urls),
        client_ports=client_ports(settings),
        server_files=tuple(
            _tls(settings, prefix, certificate, as_client=False) for prefix in prefixes_with_client_cert
        ),
    )


def settings_on_host(settings: Mapping[str, str], on_host: Callable[[str], str]) -> FlagPairs:
    """Return etcd's settings as flags, with their paths translated to paths on the host."""
    return tuple((name, on_host(value)) for name, value in islice(settings.items(), MAX_FLAGS))


def build_api_server_facts(flag_pairs: FlagPairs, on_host: Callable[[str], str] = str) -> ApiServerFacts:
    """Read an API server's address, etcd settings and key files from its flags.

    ``on_host`` translates a path in a flag to the path on the host.

    Source: Kubernetes, command line reference of kube-apiserver.
    """

    def paths(flag: str) -> tuple[str, ...]:
        return tuple(on_host(value) for name, value in flag_pairs if name == flag and value)

    def list_values(flag: str) -> tuple[str, ...]:
        return tuple(part for name, value in flag_pairs if name == flag for part in value.split(",") if part)

    def last_path(flag: str) -> str:
        return "".join(paths(flag)[-1:])

    bind_address = dict(flag_pairs).get("bind-address", "")
    return ApiServerFacts(
        address=bind_address if is_address(bind_address) and bind_address not in _WILDCARD_ADDRESSES else "",
        client_ca=last_path("client-ca-file"),
        service_account_keys=tuple(
            dict.fromkeys((*paths("service-account-key-file"), *paths("service-account-signing-key-file")))
        ),
        encryption=last_path("encryption-provider-config"),
        etcd_prefix="/" + dict(flag_pairs).get("etcd-prefix", "/registry").strip("/"),
        etcd_servers=list_values("etcd-servers"),
        etcd_tls=Tls(last_path("etcd-cafile"), last_path("etcd-certfile"), last_path("etcd-keyfile")),
        etcd_overrides=list_values("etcd-servers-overrides"),
        api_flags=tuple(
            f"--{name}={value}" for name, value in flag_pairs if name in ("runtime-config", "feature-gates")
        ),
    )


def require_setting(settings: Mapping[str, str], name: str, path: str) -> str:
    """Return the setting with that name. Raises SettingsError if it is missing."""
    if not settings.get(name):
        raise SettingsError(f"{path}: etcd's --{name} is neither an argument nor, as ETCD_..., in the environment")
    return settings[name]


def certificate_path_mapper(directory: str | None, on_host: Callable[[str], str] = str) -> Callable[[str], str]:
    """Return a function that translates a certificate's path to its path on the host.

    If the inventory names a certificate ``directory``, the file is looked up there. Otherwise ``on_host`` is applied.
    """

    def certificate(path: str) -> str:
        return posixpath.join(directory, posixpath.basename(path)) if directory and path else on_host(path)

    return certificate


# Validated strictly, because the URL's host name is written to the hosts files of all masters.
_PEER_URL = re.compile(r"https?://([\w.-]+|\[[0-9a-fA-F:.]+\])(:[0-9]{1,5})?/?", re.ASCII)


def _peer_urls(settings: Mapping[str, str], path: str) -> list[str]:
    """Return the member's peer URLs, sorted as etcd sorts them (client/pkg/types/urls.go)."""
    urls = sorted(url.strip() for url in require_setting(settings, "initial-advertise-peer-urls", path).split(","))
    for url in urls:
        if not _PEER_URL.fullmatch(url):
            raise SettingsError(f"{path}: {url!r} is not the URL of a peer")
    return urls


def client_ports(settings: Mapping[str, str]) -> frozenset[int]:
    return url_ports(",".join(settings.get(f"{kind}-client-urls", "") for kind in ("listen", "advertise")))


def data_directory(settings: Mapping[str, str], working_directory: str) -> str:
    """Return etcd's data directory. The default is NAME.etcd in the working directory (server/etcdmain/etcd.go)."""
    return posixpath.join(working_directory, settings.get("data-dir") or f"{settings.get('name') or 'default'}.etcd")


def read_configuration(text: str, path: str) -> dict[str, str]:
    """Parse etcd's configuration file. Raises SettingsError.

    The file's keys are the flag names, except that the TLS settings are nested in sections.
    """
    try:
        document: Any = next(read_documents(text), None)
    except ValueError as error:
        raise SettingsError(f"{path} is not YAML: {error}") from error
    if not isinstance(document, dict):
        raise SettingsError(f"{path} is not an etcd configuration: expected a mapping")
    settings = {str(key): str(value) for key, value in document.items() if not isinstance(value, dict | list | None)}
    for section, prefix in (("client-transport-security", ""), ("peer-transport-security", "peer-")):
        section_values = document.get(section)
        if not isinstance(section_values, dict):
            continue
        for key, value in section_values.items():
            settings[f"{prefix}{key}"] = "" if value is None else str(value)
    return settings


def _is_true(text: str) -> bool:
    return text.strip().lower() in ("true", "t", "1")


def _checks_peers(settings: Mapping[str, str]) -> bool:
    """Return whether etcd compares its data with its peers' at startup, to detect corruption.

    Before etcd 3.6 a flag enables the check, and from then on a feature gate does. No version enables it by default
    (etcd 3.6, server/features/etcd_gate.go), but kubeadm and kubespray do.
    """
    gates = dict(gate.strip().partition("=")[::2] for gate in settings.get("feature-gates", "").split(","))
    gate = gates.get("InitialCorruptCheck") or gates.get("AllAlpha", "")
    return _is_true(gate) or _is_true(settings.get("experimental-initial-corrupt-check", ""))


def _quota(text: str) -> int:
    """Read the quota: 0 means etcd's default, and a negative value means none (etcd 3.6, server/storage/quota.go)."""
    return NO_QUOTA_BYTES if text.startswith("-") else to_int(text) or DEFAULT_QUOTA_BYTES


def _tls(settings: Mapping[str, str], prefix: str, certificate: Callable[[str], str], *, as_client: bool) -> Tls:
    """Return the TLS files of the client port, or of the peer port if ``prefix`` is `peer-`.

    With ``as_client``, return the separate certificate that etcd presents when it connects to others.
    """
    names = ("trusted-ca", "client-cert", "client-key") if as_client else ("trusted-ca", "cert", "key")
    return Tls(*(certificate(settings.get(f"{prefix}{name}-file", "")) for name in names))


def _wal_dir(path: str, member_path: str) -> str:
    """Return the separate WAL directory, or an empty string if the setting is just the default location."""
    path = path.rstrip("/")
    return "" if path == f"{member_path}/wal" else path


def _initial_cluster(text: str, path: str) -> dict[str, str]:
    members: dict[str, str] = {}
    for entry in filter(None, map(str.strip, text.split(","))):  # etcd skips empty ones, too
        name, equals, url = entry.partition("=")
        if not equals:
            raise SettingsError(f"{path}: the initial cluster is not NAME=URL,...: {text}")
        members[name] = ",".join(sorted((*members[name].split(","), url))) if name in members else url
    return members


def _split_urls(text: str) -> list[str]:
    return [url.strip() for url in text.split(",")]


def _endpoint(url: str) -> tuple[str, str]:
    """Return the scheme and the port."""
    return url.partition(":")[0], url.rstrip("/").rpartition(":")[2]


def _client_url(
    listen_urls: str,
    advertised: Sequence[str],
    used_urls: Sequence[str],
    peer_url: str,
    published_ports: frozenset[int],
) -> str:
    """Return a URL with a listener's scheme and port, and with a name that the member's certificate should have."""
    chosen = [url for url in advertised if url != _DEFAULT_CLIENT_URL]
    named = [url for url in chosen if url_host(url) not in _WILDCARD_ADDRESSES]
    listeners = _split_urls(listen_urls) if listen_urls else advertised
    served = {_endpoint(url) for url in listeners if url.startswith("http")}
    served |= {(scheme, str(port)) for scheme, _ in served for port in published_ports - url_ports(listen_urls)}
    listener = min(listeners)  # http, which needs no certificate, before https, and unix sockets last
    matching = [url for url in named if _endpoint(url) in served]
    matching += [url for url in used_urls if _endpoint(url) == _endpoint(listener)]
    # A certificate may list an advertised wildcard, and lack the peer URL's name.
    wildcards = [url for url in advertised if url.startswith(_TLS_WILDCARDS)]
    matching += [url for url in wildcards if _endpoint(url) in served]
    return matching[0] if matching else _without_wildcard(listener, [*named, peer_url][0])


def _listen_address(urls: str, reference_url: str) -> str:
    """Return the address of the listen URL that has the scheme and port of ``reference_url``.

    The other listen URLs may be plain HTTP on loopback.
    """
    listed = _split_urls(urls)
    host = url_host(next((url for url in listed if _endpoint(url) == _endpoint(reference_url)), listed[0]))
    return "127.0.0.1" if host in (*_WILDCARD_ADDRESSES, "localhost") else host


def _without_wildcard(url: str, named_url: str) -> str:
    """Replace a wildcard address with the host name in ``named_url``, because no certificate is valid for it."""
    name = named_url.partition("//")[2].rpartition(":")[0]
    return re.sub(r"//(0\.0\.0\.0|\[::\])?:", lambda _: f"//{name}:", url)
