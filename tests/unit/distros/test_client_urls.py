"""The URL at which a member is called, and what follows if it cannot be called."""

from dataclasses import replace

import pytest
import yaml

from orchestrator.core.checks.preflight import check_all
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.hosts.network import uses_only_own_member
from orchestrator.core.hosts.parse_host import read_volume
from orchestrator.core.hosts.trust import Certificate, Trust
from orchestrator.distros.manifest import parse_manifest
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.settings import build_etcd_config, with_defaults
from tests.support.builders import altered, etcd_of, inventory, masters
from tests.support.observations import observations
from tests.unit.distros.systemd_host import busctl_output, read

LOCAL = "127.0.0.1"
TLS_ON_ALL = "https://0.0.0.0:2379"


def config(listen, advertise="", used=()):
    settings = with_defaults({"listen-client-urls": listen, "advertise-client-urls": advertise})
    return build_etcd_config(settings, "/c", data="/data", member_path="/data/member", used_urls=used)


@pytest.mark.parametrize(
    ("listen", "advertise", "used", "url", "address"),
    [
        ("", "", (), "http://localhost:2379", LOCAL),
        ("", "http://a:4001", (), "http://localhost:2379", LOCAL),
        ("", "https://a:2379", (), "https://a:2379", LOCAL),
        (TLS_ON_ALL, TLS_ON_ALL, (), TLS_ON_ALL, LOCAL),
        (TLS_ON_ALL, "", (), "https://localhost:2379", LOCAL),
        ("https://[::]:4001", "", (), "https://localhost:4001", LOCAL),
        (TLS_ON_ALL, "", ("https://a:1", "https://a:2379"), "https://a:2379", LOCAL),
        (TLS_ON_ALL, TLS_ON_ALL, ("https://[::1]:2379",), "https://[::1]:2379", LOCAL),
        (TLS_ON_ALL, "https://[fd00::1]:443", (), "https://[fd00::1]:2379", LOCAL),
        (TLS_ON_ALL, "http://a:2379, https://b:2379", ("https://c:2379",), "https://b:2379", LOCAL),
        ("https://[fd00::1]:2379", "", (), "https://[fd00::1]:2379", "fd00::1"),
        ("http://10.0.0.1:2379", "", (), "http://10.0.0.1:2379", "10.0.0.1"),
        ("https://10.0.0.1:2379,http://127.0.0.1:2379", "", (), "http://127.0.0.1:2379", LOCAL),
        ("unix://a:0,https://10.0.0.1:2379", "unix://a:0", (), "https://10.0.0.1:2379", "10.0.0.1"),
    ],
)
def test_member_is_called_where_it_listens(listen, advertise, used, url, address):
    etcd = config(listen, advertise, used)
    assert (etcd.client_url, etcd.client_address) == (url, address)


@pytest.mark.parametrize(
    ("arguments", "environment"),
    [([f"--listen-client-urls={TLS_ON_ALL}"], []), ([], [{"name": "ETCD_LISTEN_CLIENT_URLS", "value": TLS_ON_ALL}])],
)
def test_pods_and_units_share_defaults(arguments, environment):
    container = {"name": "etcd", "command": ["etcd", *arguments], "env": environment}
    manifest = yaml.safe_dump({"kind": "Pod", "spec": {"containers": [container]}})
    unit = busctl_output("/usr/bin/etcd", "--config-file=/c")
    in_file = read(etcd_unit=unit, config_path="/c", config=f"name: ''\nlisten-client-urls: {TLS_ON_ALL}")
    for etcd in (parse_manifest(manifest, path="/m", data="/data", volume=None), in_file.member.config):
        assert etcd.initial_cluster == {"default": "http://localhost:2380"}
        assert etcd.client_url == "https://localhost:2379"


@pytest.mark.parametrize(
    ("listen", "servers", "is_only"),
    [
        (TLS_ON_ALL, ["https://127.0.0.1:2379"], True),
        ("unix://a:0", ["unix://a:0"], True),
        (TLS_ON_ALL, ["https://127.0.0.1:2379", "https://192.0.2.2:2379"], False),
        (TLS_ON_ALL, ["https://127.0.0.1:23790"], False),
        ("https://10.0.0.1:2379", ["https://127.0.0.1:2379"], False),
        (TLS_ON_ALL, ["https://balancer:2379"], False),
    ],
)
def test_api_server_behind_a_proxy_says_nothing_about_the_member(listen, servers, is_only):
    facts = altered(
        masters()["master-1"], config=config(listen, "https://balancer:2379" if "0.0.0.0" in listen else "")
    )
    assert uses_only_own_member(replace(facts, api=replace(facts.api, etcd_servers=tuple(servers)))) is is_only


def test_member_that_serves_only_its_api_server_blocks_a_restore_and_is_no_outage():
    facts = {name: altered(master, serves_only_api=True) for name, master in masters(1).items()}
    findings = check_all(inventory(1), None, facts, frozenset())
    diagnosis = diagnose(observations(facts), findings)
    assert [finding.name for finding in diagnosis.state.blockers] == ["member-refuses"]
    assert diagnosis.state.has_quorum is None
    assert "how we call it" in diagnosis.text
    expired = Trust(certificates=(Certificate("/peer.crt", "expired", "Jan 1", frozenset()),))
    facts = {name: altered(master, trust=expired) for name, master in facts.items()}
    assert "how we call it" not in diagnose(observations(facts)).text


def test_missing_certificates_explain_why_only_the_api_server_reaches_the_member():
    (master,) = masters(1).values()
    facts = read_volume(master, {"serves_only_api": "yes", "missing_certificates": "/etc/kubernetes/pki/etcd/ca.crt"})
    names = {finding.name for finding in check_all(inventory(1), None, {master.host: facts}, frozenset())}
    assert names & {"certificates", "member-refuses"} == {"certificates"}
    assert diagnose(observations({master.host: facts})).state.has_quorum is None


def test_member_with_only_a_socket_blocks_a_restore():
    (master,) = masters(1).values()
    facts = altered(master, config=replace(etcd_of(master), client_url=config("unix://a:0").client_url))
    findings = check_all(inventory(1), None, {master.host: facts}, frozenset())
    assert "cannot query the socket unix://a:0" in [finding.what for finding in findings]


def pod_config(*command, **fields):
    container = {"name": "etcd", "command": list(command), "env": [{"name": "KNOWN", "value": "a"}], **fields}
    manifest = yaml.safe_dump({"kind": "Pod", "spec": {"containers": [container]}})
    return parse_manifest(manifest, path="/m", data="/data", volume=None)


@pytest.mark.parametrize(
    "script",
    [
        "exec etcd $LISTEN",
        "exec etcd $KNOWN",
        "exec etcd $(cat /flags)",
        "exec etcd `cat /flags`",
        "export $(cat /env | xargs); exec etcd",
        "eval $(cat /env); exec etcd",
    ],
)
def test_script_that_may_supply_settings_gets_no_defaults(script):
    with pytest.raises(ManifestError, match="--name is neither"):
        pod_config("sh", "-c", script)
    flags = "--name=a --initial-advertise-peer-urls=http://a:2380 --advertise-client-urls=http://a:4001"
    assert pod_config("sh", "-c", f"{script} {flags}").client_url == "http://a:4001"


def test_script_with_only_known_values_gets_defaults():
    assert pod_config("sh", "-c", "exec etcd --name=$KNOWN").initial_cluster == {"a": "http://localhost:2380"}


def test_member_in_a_pod_is_called_at_its_published_port():
    command = ("etcd", "--data-dir=/d", f"--listen-client-urls={TLS_ON_ALL}", "--advertise-client-urls=https://a:12379")
    in_pod = pod_config(*command, ports=[{"containerPort": 2379, "hostPort": 12379}])
    assert in_pod.client_url == "https://a:12379"
