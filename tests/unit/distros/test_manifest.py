"""Reading etcd's configuration from static pod manifests."""

from typing import Any

import pytest
import yaml

from orchestrator.core.hosts.etcd_config import DEFAULT_QUOTA_BYTES, NO_QUOTA_BYTES, EtcdConfig, Tls
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.hosts.queries import client_values
from orchestrator.distros.manifest import parse_manifest, read_api
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.static_pods import read_pods
from tests.unit.distros.pods import pod_facts
from tests.unit.distros.recordings import host

PATH = "/etc/kubernetes/manifests/etcd.manifest"
ENV = {
    "ETCD_NAME": "etcd0",
    "ETCD_DATA_DIR": "/var/lib/etcd",
    "ETCD_INITIAL_ADVERTISE_PEER_URLS": "https://etcd0.kublr.local:2380",
    "ETCD_ADVERTISE_CLIENT_URLS": "https://10.20.0.11:2379",
    "ETCD_INITIAL_CLUSTER": "etcd0=https://etcd0.kublr.local:2380,etcd1=https://etcd1.kublr.local:2380",
    "ETCD_PEER_TRUSTED_CA_FILE": "/certs/etcd/ca.crt",
    "ETCD_PEER_CERT_FILE": "/certs/etcd/peer.crt",
    "ETCD_PEER_KEY_FILE": "/certs/etcd/peer.key",
}


def pod(env: dict[str, str] | None = None, args: list[str] | None = None, **spec: Any) -> str:
    """Return a manifest with one etcd container. ``env`` overrides the variables in ``ENV``."""
    container = {
        "name": "etcd",
        "image": "etcd:3.5.1",
        "command": ["etcd", *(args or [])],
        "env": [{"name": name, "value": value} for name, value in (ENV | (env or {})).items() if value],
        "volumeMounts": [
            {"name": "data", "mountPath": "/var/lib/etcd"},
            {"name": "certs", "mountPath": "/certs"},
            {"name": "more", "mountPath": "/certs/etcd/more"},
        ],
    }
    volumes = [
        {"name": "data", "hostPath": {"path": "/mnt/master-pd/etcd/"}},
        {"name": "certs", "hostPath": {"path": "/etc/kubernetes/pki"}},
        {"name": "more", "hostPath": {"path": "/more"}},
        {"name": "scratch", "emptyDir": {}},
    ]
    return yaml.safe_dump({"kind": "Pod", "spec": {"containers": [container], "volumes": volumes} | spec})


def parse(text: str) -> EtcdConfig:
    return parse_manifest(text, path=PATH)


def edited(change: Any) -> str:
    """Return the default manifest after applying ``change`` to its spec."""
    document = yaml.safe_load(pod())
    change(document["spec"])
    return yaml.safe_dump(document)


def test_config_is_read_from_environment() -> None:
    etcd = parse(pod())
    assert (etcd.member, etcd.token, etcd.image) == ("etcd0", "etcd-cluster", "etcd:3.5.1")
    assert etcd.initial_cluster == {
        "etcd0": "https://etcd0.kublr.local:2380",
        "etcd1": "https://etcd1.kublr.local:2380",
    }
    assert etcd.data == "/mnt/master-pd/etcd"
    assert etcd.member_path == "/mnt/master-pd/etcd/member"


@pytest.mark.parametrize(
    ("value", "quota"),
    [("", DEFAULT_QUOTA_BYTES), ("0", DEFAULT_QUOTA_BYTES), ("8589934592", 8 << 30), ("-1", NO_QUOTA_BYTES)],
)
def test_backend_quota_is_parsed(value: str, quota: int) -> None:
    assert parse(pod({"ETCD_QUOTA_BACKEND_BYTES": value})).quota_bytes == quota


def test_force_new_cluster_is_detected() -> None:
    assert parse(pod({"ETCD_FORCE_NEW_CLUSTER": "true"})).forces_new_cluster
    assert parse(pod(args=["--force-new-cluster"])).forces_new_cluster
    assert not parse(pod(args=["--force-new-cluster=false"])).forces_new_cluster


@pytest.mark.parametrize(
    "args", [["--name=etcd7"], ["--name", "etcd7"], ["-name", "etcd7"], ["--name=x", "--name=etcd7"]]
)
def test_flag_overrides_environment(args: list[str]) -> None:
    assert parse(pod(args=args)).member == "etcd7"


def test_flag_value_may_contain_equals_sign() -> None:
    cluster = "--initial-cluster=etcd0=https://a:2380,etcd9=https://b:2380"
    assert parse(pod(args=[cluster])).initial_cluster == {"etcd0": "https://a:2380", "etcd9": "https://b:2380"}


def test_flags_are_read_from_args() -> None:
    text = edited(lambda spec: spec["containers"][0].update(args=["--initial-cluster-token=t7"]))
    assert parse(text).token == "t7"


def test_certificates_are_mapped_through_the_mounts() -> None:
    pki = "/etc/kubernetes/pki/etcd"
    assert parse(pod()).peer_tls == Tls(f"{pki}/ca.crt", f"{pki}/peer.crt", f"{pki}/peer.key")
    # The longest mount wins, mounts match whole path components, and a path outside all mounts is unchanged.
    env = {
        "ETCD_PEER_TRUSTED_CA_FILE": "/certs/etcd/more/ca.crt",
        "ETCD_PEER_CERT_FILE": "/certs-old/peer.crt",
        "ETCD_PEER_KEY_FILE": "/elsewhere/peer.key",
    }
    assert parse(pod(env)).peer_tls == Tls("/more/ca.crt", "/certs-old/peer.crt", "/elsewhere/peer.key")


def test_inventory_overrides_certificate_directory() -> None:
    etcd = parse_manifest(pod(), path=PATH, certificates="/pki")
    assert etcd.peer_tls == Tls("/pki/ca.crt", "/pki/peer.crt", "/pki/peer.key")
    assert etcd.client_tls == Tls("", "", "")  # no client certificates are declared


def test_data_directory_may_be_below_volume_root() -> None:
    etcd = parse(pod({"ETCD_DATA_DIR": "/var/lib/etcd/default.etcd"}))
    assert etcd.data == "/mnt/master-pd/etcd"
    assert etcd.member_path == "/mnt/master-pd/etcd/default.etcd/member"


@pytest.mark.parametrize("sub_path", ["v3", "v$$3"])
def test_sub_path_is_applied_literally(sub_path: str) -> None:
    text = edited(lambda spec: spec["containers"][0]["volumeMounts"][0].update(subPath=sub_path))
    assert parse(text).member_path == f"/mnt/master-pd/etcd/{sub_path}/member"


def test_paths_are_expanded_and_normalised() -> None:
    def rewrite(spec: Any) -> None:
        container = spec["containers"][0]
        container["volumeMounts"][0].update(mountPath="/var/lib/etcd/", subPathExpr="$(PLACE)/")
        container["env"] += [{"name": "PLACE", "value": "$(ETCD_NAME)-data"}]
        container["command"] += [
            "--data-dir",
            "/var/lib//etcd/x/../",
            "--initial-cluster-token=$(ETCD_NAME)-$$",
            "--v=$(NONE)",
        ]

    etcd = parse(edited(rewrite))
    assert (etcd.member_path, etcd.token) == ("/mnt/master-pd/etcd/etcd0-data/member", "etcd0-$")


def test_member_directory_is_searched_when_data_dir_is_unset() -> None:
    """Kublr only guarantees a volume named `data`, so the member directory is searched for on that volume."""
    text = pod({"ETCD_DATA_DIR": ""})
    assert (parse(text).member_path, parse(text).seeks_member) == ("/mnt/master-pd/etcd/member", True)
    with pytest.raises(ManifestError, match="etcd's --data-dir=/etcd0"):
        parse_manifest(text, path=PATH, volume=None)


def test_inventory_overrides_data_volume() -> None:
    etcd = parse_manifest(pod(), path=PATH, data="/data/etcd")
    assert (etcd.data, etcd.member_path) == ("/data/etcd", "/data/etcd/member")


@pytest.mark.parametrize(
    ("urls", "address"),
    [
        ("", "127.0.0.1"),
        ("https://0.0.0.0:2380", "127.0.0.1"),
        ("https://[::]:2380", "127.0.0.1"),
        ("https://localhost:2380", "127.0.0.1"),
        ("https://10.20.0.11:2380", "10.20.0.11"),
        ("https://10.20.0.11:2380,https://127.0.0.1:2380", "10.20.0.11"),
        ("https://[fd00::11]:2380", "fd00::11"),
    ],
)
def test_peer_listen_address_is_parsed(urls: str, address: str) -> None:
    assert parse(pod({"ETCD_LISTEN_PEER_URLS": urls})).address == address


def test_peer_client_and_http_addresses_are_separate() -> None:
    etcd = parse(
        pod({"ETCD_LISTEN_PEER_URLS": "https://0.0.0.0:2380", "ETCD_LISTEN_CLIENT_URLS": "https://10.20.0.11:2379"})
    )
    assert (etcd.address, etcd.client_address, etcd.http_url) == ("127.0.0.1", "10.20.0.11", "")
    etcd = parse(pod({"ETCD_LISTEN_CLIENT_HTTP_URLS": "http://127.0.0.1:2382"}))
    assert (etcd.client_address, etcd.http_url) == ("127.0.0.1", "http://127.0.0.1:2382")
    values = client_values(etcd)
    assert (values["client_url"], values["client_address"]) == ("http://127.0.0.1:2382", "127.0.0.1")


def test_ipv6_peer_urls_are_parsed() -> None:
    url = "https://[fd00::11]:2380"
    etcd = parse(pod({"ETCD_INITIAL_ADVERTISE_PEER_URLS": url, "ETCD_INITIAL_CLUSTER": f"etcd0={url}"}))
    assert etcd.peer_url == url
    assert etcd.initial_cluster == {"etcd0": url}


def test_host_aliases_are_parsed() -> None:
    aliases = [{"ip": "10.20.0.11", "hostnames": ["a", "b"]}, {"ip": "10.20.0.12", "hostnames": ["c"]}, {"ip": "::1"}]
    assert parse(pod(hostAliases=aliases)).aliases == {"a": "10.20.0.11", "b": "10.20.0.11", "c": "10.20.0.12"}
    assert parse(pod(hostAliases=None)).aliases == {}


def test_container_named_etcd_is_chosen() -> None:
    text = edited(lambda spec: spec["containers"].insert(0, {"name": "metrics", "args": ["--name=wrong"]}))
    assert parse(text).member == "etcd0"


def test_first_client_url_is_chosen() -> None:
    urls = "https://10.20.0.11:2379,https://127.0.0.1:2379"
    assert (
        parse(pod({"ETCD_ADVERTISE_CLIENT_URLS": urls, "ETCD_LISTEN_CLIENT_URLS": urls})).client_url
        == "https://10.20.0.11:2379"
    )


def use_value_from(spec: Any) -> None:
    spec["containers"][0]["env"][0] = {"name": "ETCD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [", "is not YAML"),
        ("- 1\n", "is not a pod"),
        ("kind: Pod\n", "is not a pod"),
        (edited(lambda spec: spec.update(containers=[])), "exactly one container"),
        (edited(lambda spec: spec["containers"].append(spec["containers"][0])), "exactly one container"),
        (edited(use_value_from), "etcd's --name is \\$\\(ETCD_NAME\\), set by `valueFrom`"),
        (edited(lambda spec: spec["containers"][0].update(volumeMounts=[])), "is not in a `hostPath` volume"),
        (edited(lambda spec: spec.update(volumes=[])), "no volume named `data`"),
        (edited(lambda spec: spec["volumes"][0].update(hostPath=None)), "no volume named `data`"),
        (pod({"ETCD_NAME": ""}).replace("- etcd\n", "- /start.sh\n"), "etcd's --name is neither"),
        (pod({"ETCD_INITIAL_ADVERTISE_PEER_URLS": "https://a evil:2380"}), "is not the URL of a peer"),
        (pod({"ETCD_INITIAL_CLUSTER": "etcd0"}), "is not NAME=URL"),
    ],
)
def test_invalid_manifest_error_names_file_and_cause(text: str, message: str) -> None:
    with pytest.raises(ManifestError, match=message) as raised:
        parse(text)
    assert str(raised.value).startswith(PATH)


def test_separate_wal_directory_is_parsed() -> None:
    assert parse(pod()).wal_dir == ""
    assert parse(pod(args=["--wal-dir=/certs/etcd/more/wal"])).wal_dir == "/more/wal"
    assert parse(pod(args=["--wal-dir=/var/lib/etcd/member/wal/"])).wal_dir == "", "the default location"


# --- API server ------------------------------------------------------------------------------------------


def api_pod(*words: str) -> str:
    """Return an API server manifest whose certificate directory has a different path on the host."""
    container = {
        "name": "kube-apiserver",
        "command": ["kube-apiserver", *words],
        "volumeMounts": [{"name": "pki", "mountPath": "/certs/"}],
    }
    volumes = [{"name": "pki", "hostPath": {"path": "/etc/kubernetes/pki"}}]
    spec = {"containers": [container], "volumes": volumes}
    return yaml.safe_dump({"kind": "Pod", "metadata": {"namespace": "kube-system"}, "spec": spec})


def api(text: str) -> ApiServerFacts:
    return read_api(read_pods(host(), pod_facts({"any.name": text}))[0])


def test_api_server_flags_are_parsed() -> None:
    text = api_pod(
        "--client-ca-file=/certs/ca.crt",
        "--service-account-key-file=/certs/sa.pub",
        "--service-account-key-file=/certs/old.pub",
        "--service-account-signing-key-file",
        "/certs/sa.key",
        "--encryption-provider-config=/certs/encryption.yaml",
        "--etcd-prefix=kubernetes.io",
        "--secure-port",
        "7443",
    )
    assert api(text) == ApiServerFacts(
        port=7443,
        client_ca="/etc/kubernetes/pki/ca.crt",
        service_account_keys=tuple(f"/etc/kubernetes/pki/{name}" for name in ("sa.pub", "old.pub", "sa.key")),
        encryption="/etc/kubernetes/pki/encryption.yaml",
        etcd_prefix="/kubernetes.io",
    )
    assert api(api_pod()) == ApiServerFacts()


@pytest.mark.parametrize("text", ["", "no: pod", "{", "kind: Pod\nspec: {containers: [{name: haproxy}]}"])
def test_other_manifest_is_not_an_api_server(text: str) -> None:
    assert api(text) == ApiServerFacts(is_installed=False)
