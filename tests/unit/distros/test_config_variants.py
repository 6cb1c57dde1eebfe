"""Valid configurations that the lab's hosts do not cover."""

import re
from dataclasses import replace

import pytest

from orchestrator.core.checks.etcd import check_verification_possible
from orchestrator.core.checks.membership import check_membership
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.hostsfile import peer_names
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.network import api_addresses, peer_address, peer_addresses
from orchestrator.core.hosts.parse_host import read_volume
from orchestrator.core.model.step_name import PhaseName
from orchestrator.distros.pod import Container
from tests.support.builders import altered, etcd_of, inventory, masters, plan
from tests.unit.distros.systemd_host import busctl_output, fault, host, read, text

SINGLE_MEMBER_CONFIG = """name: a
data-dir: /data
initial-advertise-peer-urls: https://etcd-a:2380
advertise-client-urls: https://etcd-a:2379
"""


def parse_config(extra: str) -> EtcdConfig:
    unit = busctl_output("/usr/bin/etcd", "--config-file=/c").replace('s ""', 's "/srv"', 1)
    facts = read(etcd_unit=unit, config_path="/c", config=SINGLE_MEMBER_CONFIG + extra)
    assert facts.member.config, facts.faults
    return facts.member.config


def test_empty_config_keys_are_ignored() -> None:
    assert parse_config("wal-dir:\ninitial-cluster:\npeer-transport-security:\n  cert-file:\n") == parse_config("")


def test_a_member_without_an_initial_cluster_lists_itself() -> None:
    assert parse_config("").initial_cluster == {"a": "https://etcd-a:2380"}


def test_relative_paths_resolve_against_working_directory() -> None:
    etcd = parse_config("wal-dir: log\npeer-transport-security: {cert-file: pki/a.crt}")
    assert (etcd.wal_dir, etcd.peer_tls.cert, etcd.peer_tls.key) == ("/srv/log", "/srv/pki/a.crt", "")


@pytest.mark.parametrize("url", ["https://0.0.0.0:2382", "https://[::]:2382"])
def test_wildcard_http_listener_is_queried_on_loopback(url: str) -> None:
    etcd = parse_config(f"listen-client-urls: https://0.0.0.0:2379\nlisten-client-http-urls: {url}")
    assert (etcd.http_url, etcd.client_address) == ("https://etcd-a:2382", "127.0.0.1")


@pytest.mark.parametrize("first", ["http://127.0.0.1:2379", "https://127.0.0.1:4001", "unix://etcd:0"])
def test_client_address_is_listener_of_advertised_url(first: str) -> None:
    assert parse_config(f"listen-client-urls: {first},https://10.0.0.1:2379").client_address == "10.0.0.1"


@pytest.mark.parametrize(
    ("script", "forces"),
    [
        ("exec etcd --force-new-cluster\n", True),
        ("exec etcd --force-new-cluster 1>>/var/log/etcd.log 2>&1", True),
        ("export ETCD_FORCE_NEW_CLUSTER=true\nexec etcd", True),
        ("if [ -e /again ]; then export ETCD_FORCE_NEW_CLUSTER=true; fi\nexec etcd", False),
        ("mkdir -p /d && export ETCD_FORCE_NEW_CLUSTER=true &&\n exec etcd\n", True),
        ("(test -e /again)&& export ETCD_FORCE_NEW_CLUSTER=true\nexec etcd", False),
        ("[ -e /again ] && export ETCD_FORCE_NEW_CLUSTER=true\nexec etcd", False),
    ],
)
def test_force_new_cluster_is_detected_in_script(script: str, forces: bool) -> None:
    container = Container("etcd", "etcd:3.5", ("sh", "-c", script), {}, {}, {}, frozenset())
    assert (container.settings.get("force-new-cluster") == "true") is forces


@pytest.mark.parametrize(
    "script",
    [
        'exec etcd --name "$NAME"',
        "OWN=a; etcd --name=${OWN} >>/var/log/etcd.log",
        "exec nice /bin/etcd --name ${UNSET:-a}",
        'find /var/lib/etcd -name "*.tmp" -delete; exec etcd --name a; etcdctl member add --name b',
        'set -- --name a; exec etcd "$@"',
        'set -- --name a; find /d -name "*.tmp" -delete; exec $PROGRAM "$@"',
        "set -e; export ETCD_NAME=a; find /d -name '*.tmp' -delete; exec /run.sh",
        'echo "NAME=$NAME"; exec etcd --name $NAME',
        "NAME=${NAME:-b}; exec etcd --name $NAME",
    ],
)
def test_member_name_is_read_from_script(script: str) -> None:
    container = Container("etcd", "etcd:3.5", ("sh", "-c", script), {"NAME": "a"}, {}, {}, frozenset())
    assert container.settings == {"name": "a"}


@pytest.mark.parametrize(
    "start",
    [
        "exec etcd --metrics=$(LEVEL)",
        "etcd --listen-metrics-urls http://$(hostname -i | cut -f 1):2381",
        "set -e; exec ionice -c2 etcd",
        "exec 2>&1; set -e; cd /; ionice -c2 etcd",
        "set -e; /usr/local/bin/etcd-3.5.9",
    ],
)
def test_flag_after_complex_shell_syntax_is_read(start: str) -> None:
    container = Container("etcd", "etcd:3.5", ("sh", "-c", f"{start} --wal-dir=/log"), {}, {}, {}, frozenset())
    assert container.settings["wal-dir"] == "/log"


def test_flags_collected_with_set_are_read() -> None:
    words = ("sh", "-c", 'set -- --name a; set "$@" --wal-dir=/log; exec etcd "$@"')
    assert Container("etcd", "etcd:3.5", words, {}, {}, {}, frozenset()).settings == {"name": "a", "wal-dir": "/log"}


@pytest.mark.parametrize(
    "before", ["if [ -d /a ]; then D=/a; fi", "D=$(cat /a)", "D=/a; D=`cat /a`", ". /etc/default/etcd"]
)
@pytest.mark.parametrize("environment", [{}, {"D": "/b"}])
def test_dynamic_script_variable_stays_unresolved(before: str, environment: dict[str, str]) -> None:
    words = ("sh", "-c", f"{before}; exec etcd --data-dir ${{D:-/c}}")
    assert Container("etcd", "etcd:3.5", words, environment, {}, {}, frozenset()).settings["data-dir"].startswith("$")


@pytest.mark.parametrize(
    ("output", "owner"),
    [
        ("0:0 700 system_u:object_r:var_lib_t:s0", "0:0 700 system_u:object_r:var_lib_t:s0"),
        ("101:102 750 ?", "101:102 750 ?"),
        ("101:102 750 unsupported on this system", "101:102 750 ?"),
        ("root 700 ?", ""),
    ],
)
def test_data_owner_has_label_only_with_selinux(output: str, owner: str) -> None:
    assert read_volume(read(), {"owner": output}).volume.owner == owner


def test_initial_cluster_may_have_trailing_comma() -> None:
    assert parse_config("initial-cluster: a=https://etcd-a:2380,") == parse_config("")


def test_dual_stack_host_prefers_ipv4_peer_address() -> None:
    named, both = host().model_copy(update={"address": "master-1.example"}), ("fd00::11", "10.20.0.11")
    facts = altered(masters()["master-1"], own_addresses=frozenset(both), resolves={})
    assert peer_addresses(named, facts) == ("10.20.0.11", "fd00::11")
    assert peer_addresses(named, altered(facts, resolves={"etcd0.kublr.local": both})) == ("10.20.0.11",)


def test_peer_names_behind_nat_are_not_rewritten() -> None:
    private = (frozenset((f"192.168.0.{number}",)) for number in range(1, 4))
    facts_by_host = {name: altered(facts, own_addresses=next(private)) for name, facts in masters().items()}
    restore_plan = plan(views=facts_by_host)
    resolve = restore_plan.phase(PhaseName.RESOLVE)
    assert resolve and not resolve.steps
    assert "peers" not in {finding.name for finding in restore_plan.findings}


def test_red_hat_shell_wrapper_is_parsed() -> None:
    script = r"GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\" --data-dir=\"${ETCD_DATA_DIR}\""
    unit = busctl_output("/bin/bash", "-c", script, environment='as 1 "ETCD_NAME=master-1"')
    etcd = read(etcd_unit=unit).member.config
    assert etcd
    assert (etcd.program, etcd.member, etcd.data) == ("/usr/bin/etcd", "master-1", "/mnt/master-pd/etcd/default")


@pytest.mark.parametrize("script", ["ETCD_NAME=b /bin/etcd", "/bin/etcd --name=$(hostname)", "/bin/etcd; /bin/etcd"])
def test_complex_shell_wrapper_is_refused(script: str) -> None:
    assert "not etcd itself" in fault(read(etcd_unit=busctl_output("/bin/bash", "-c", script)))


def test_default_urls_are_valid_only_for_single_member() -> None:
    facts = read(etcd_environment_1="ETCD_DATA_DIR=/var/lib/etcd/default\n")
    assert (etcd_of(facts).peer_url, etcd_of(facts).client_url) == ("http://localhost:2380", "http://localhost:2379")
    assert peer_names({"master-1": host()}, {"master-1": facts}) == {}, "nothing for the hosts file"
    assert not list(check_membership(Membership(inventory(1, 0), {"master-1": facts})))
    findings = check_membership(Membership(inventory(2, 0).leave_out(("master-2",)), {"master-1": facts}))
    assert [finding.what for finding in findings] == ["it advertises http://localhost:2380, which peers cannot reach"]


def test_joined_member_may_lack_cluster_token() -> None:
    joined = text("etcd.default") + (
        "ETCD_NAME=master-2\nETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.40.0.12:2380\nETCD_INITIAL_CLUSTER_TOKEN=\n"
    )
    facts_by_host = {"master-1": read(), "master-2": read(etcd_environment_1=joined)}
    assert {finding.name for finding in check_membership(Membership(inventory(2, 0), facts_by_host))} == {"old-members"}


@pytest.mark.parametrize(("line", "free"), [("/dev/sda2 0 0 0 - /var", None), ("/dev/sda2 9 9 0 100% /var", 0)])
def test_zero_total_inodes_means_unknown(line: str, free: int | None) -> None:
    assert read_volume(read(), {"data_inodes": line}).volume.free_inodes == free


@pytest.mark.parametrize(("bound", "queried"), [("10.50.0.11", ("10.50.0.11",)), ("::", ("127.0.0.1", "10.40.0.11"))])
def test_management_network_is_not_used_for_cluster_traffic(bound: str, queried: tuple[str, ...]) -> None:
    managed = host().model_copy(update={"address": "192.168.1.5"})
    facts = read(api_unit=busctl_output("/usr/bin/kube-apiserver", f"--bind-address={bound}"))
    own = frozenset(("192.168.1.5", "10.40.0.11", "10.50.0.11"))
    facts = replace(facts, machine=replace(facts.machine, own_addresses=own))
    assert peer_address(managed, facts) == "10.40.0.11"
    assert api_addresses(managed, facts) == queried


def test_peer_name_on_cluster_network_is_kept() -> None:
    """etcd listens on all addresses, but its port may be firewalled on the management network."""
    managed = host().model_copy(update={"address": "192.168.1.5"})
    facts = altered(masters()["master-1"], own_addresses=frozenset(("192.168.1.5", "10.20.0.11")))
    assert peer_address(managed, facts) == "10.20.0.11"
    bound = altered(facts, config=replace(etcd_of(facts), address="192.168.1.5"))
    assert peer_address(managed, bound) == "192.168.1.5", "etcd does not listen on the name's address"


def test_load_balancer_may_hold_api_port_on_loopback() -> None:
    facts_by_host = {
        name: replace(facts, api=replace(facts.api, port=6443, address="10.50.0.11"))
        for name, facts in masters().items()
    }
    plan_json = plan(views=facts_by_host).model_dump_json()
    assert "0B00320A:192B" in plan_json
    assert "0100007F:192B" not in plan_json


def test_queries_use_http_url_instead_of_grpc_port() -> None:
    url = "https://etcd:2382"
    facts_by_host = {
        name: altered(facts, config=replace(etcd_of(facts), http_url=url)) for name, facts in masters().items()
    }
    assert set(re.findall(r'"client_url":"([^"]+)"', plan(views=facts_by_host).model_dump_json())) == {url}


@pytest.mark.parametrize(("mounts", "noexec"), [("rw\nrw,noexec,relatime\n", True), ("rw,noexec\nrw\n", False)])
def test_last_mount_decides_noexec(mounts: str, noexec: bool) -> None:
    assert read(state_options=mounts).machine.noexec is noexec


@pytest.mark.parametrize(
    ("changes", "what"),
    [
        ({"config": parse_config("peer-transport-security: {auto-tls: true}")}, "lack its certificates"),
        ({"installed": "3.1.11"}, "etcd 3.1.11 is not supported"),
        ({"config": parse_config("listen-client-http-urls: http://a:1"), "missing_tools": {"curl"}}, "without curl"),
    ],
)
def test_member_that_cannot_be_queried_blocks_before_stop(changes: dict[str, object], what: str) -> None:
    assert not list(check_verification_possible(host(), read()))
    assert any(what in finding.what for finding in check_verification_possible(host(), altered(read(), **changes)))
