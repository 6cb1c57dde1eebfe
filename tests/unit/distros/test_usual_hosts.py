"""Settings that are right, and that the lab's hosts do not have."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from orchestrator.core.checks.etcd import check_proof_possible
from orchestrator.core.checks.membership import check_membership
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.hostsfile import peer_names
from orchestrator.core.hosts.network import api_addresses, peer_address, peer_addresses
from orchestrator.core.hosts.parse_host import read_volume
from orchestrator.core.model.step_name import PhaseName
from orchestrator.distros.pod import Container
from tests.support.builders import altered, etcd_of, inventory, masters, plan
from tests.unit.distros.systemd_host import fault, host, read, text, told

ALONE = """name: a
data-dir: /data
initial-advertise-peer-urls: https://etcd-a:2380
advertise-client-urls: https://etcd-a:2379
"""


def configured(more: str) -> EtcdConfig:
    unit = told("/usr/bin/etcd", "--config-file=/c").replace('s ""', 's "/srv"', 1)
    view = read(etcd_unit=unit, config_path="/c", config=ALONE + more)
    assert view.member.config, view.faults
    return view.member.config


def test_keys_without_a_value_as_in_etcds_sample() -> None:
    assert configured("wal-dir:\ninitial-cluster:\npeer-transport-security:\n  cert-file:\n") == configured("")


def test_a_member_without_an_initial_cluster_lists_itself() -> None:
    assert configured("").initial_cluster == {"a": "https://etcd-a:2380"}


def test_relative_paths_begin_in_the_units_folder() -> None:
    etcd = configured("wal-dir: log\npeer-transport-security: {cert-file: pki/a.crt}")
    assert (etcd.wal_dir, etcd.peer_tls.cert, etcd.peer_tls.key) == ("/srv/log", "/srv/pki/a.crt", "")


@pytest.mark.parametrize("url", ["https://0.0.0.0:2382", "https://[::]:2382"])
def test_a_port_for_http_on_all_addresses(url: str) -> None:
    etcd = configured(f"listen-client-http-urls: {url}")
    assert (etcd.http_url, etcd.client_address) == ("https://etcd-a:2382", "127.0.0.1")


@pytest.mark.parametrize("first", ["http://127.0.0.1:2379", "https://127.0.0.1:4001", "unix://etcd:0"])
def test_a_member_is_asked_where_it_listens_for_its_own_url(first: str) -> None:
    assert configured(f"listen-client-urls: {first},https://10.0.0.1:2379").client_address == "10.0.0.1"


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
def test_a_script_that_forces_a_new_cluster(script: str, forces: bool) -> None:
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
def test_a_script_names_the_member(script: str) -> None:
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
def test_no_flag_of_a_script_is_lost(start: str) -> None:
    container = Container("etcd", "etcd:3.5", ("sh", "-c", f"{start} --wal-dir=/log"), {}, {}, {}, frozenset())
    assert container.settings["wal-dir"] == "/log"


def test_a_script_collects_its_flags() -> None:
    words = ("sh", "-c", 'set -- --name a; set "$@" --wal-dir=/log; exec etcd "$@"')
    assert Container("etcd", "etcd:3.5", words, {}, {}, {}, frozenset()).settings == {"name": "a", "wal-dir": "/log"}


@pytest.mark.parametrize(
    "before", ["if [ -d /a ]; then D=/a; fi", "D=$(cat /a)", "D=/a; D=`cat /a`", ". /etc/default/etcd"]
)
@pytest.mark.parametrize("environment", [{}, {"D": "/b"}])
def test_no_variable_of_a_script_is_guessed(before: str, environment: dict[str, str]) -> None:
    words = ("sh", "-c", f"{before}; exec etcd --data-dir ${{D:-/c}}")
    assert Container("etcd", "etcd:3.5", words, environment, {}, {}, frozenset()).settings["data-dir"].startswith("$")


@pytest.mark.parametrize(
    ("said", "owner"),
    [
        ("0:0 700 system_u:object_r:var_lib_t:s0", "0:0 700 system_u:object_r:var_lib_t:s0"),
        ("101:102 750 ?", "101:102 750 ?"),
        ("101:102 750 unsupported on this system", "101:102 750 ?"),
        ("root 700 ?", ""),
    ],
)
def test_the_owner_of_the_data_has_a_label_only_with_selinux(said: str, owner: str) -> None:
    assert read_volume(read(), {"owner": said}).volume.owner == owner


def test_an_initial_cluster_that_a_loop_has_written() -> None:
    assert configured("initial-cluster: a=https://etcd-a:2380,") == configured("")


def test_a_host_with_two_kinds_of_addresses() -> None:
    named, both = host().model_copy(update={"address": "master-1.example"}), ("fd00::11", "10.20.0.11")
    view = altered(masters()["master-1"], own_addresses=frozenset(both), resolves={})
    assert peer_addresses(named, view) == ("10.20.0.11", "fd00::11")
    assert peer_addresses(named, altered(view, resolves={"etcd0.kublr.local": both})) == ("10.20.0.11",)


def test_peer_names_that_lead_to_a_translating_gateway_stay() -> None:
    private = (frozenset((f"192.168.0.{number}",)) for number in range(1, 4))
    views = {name: altered(view, own_addresses=next(private)) for name, view in masters().items()}
    made = plan(views=views)
    resolve = made.phase(PhaseName.RESOLVE)
    assert resolve and not resolve.steps
    assert "peers" not in {finding.name for finding in made.findings}


def test_red_hats_unit_starts_etcd_by_a_shell() -> None:
    script = r"GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\" --data-dir=\"${ETCD_DATA_DIR}\""
    unit = told("/bin/bash", "-c", script, environment='as 1 "ETCD_NAME=master-1"')
    etcd = read(etcd_unit=unit).member.config
    assert etcd
    assert (etcd.program, etcd.member, etcd.data) == ("/usr/bin/etcd", "master-1", "/mnt/master-pd/etcd/default")


@pytest.mark.parametrize("script", ["ETCD_NAME=b /bin/etcd", "/bin/etcd --name=$(hostname)", "/bin/etcd; /bin/etcd"])
def test_a_shell_that_does_more_is_refused(script: str) -> None:
    assert "not etcd itself" in fault(read(etcd_unit=told("/bin/bash", "-c", script)))


def test_only_a_single_member_can_do_with_etcds_defaults() -> None:
    view = read(etcd_environment_1="ETCD_DATA_DIR=/var/lib/etcd/default\n")
    assert (etcd_of(view).peer_url, etcd_of(view).client_url) == ("http://localhost:2380", "http://localhost:2379")
    assert peer_names({"master-1": host()}, {"master-1": view}) == {}, "nothing for the hosts file"
    assert not list(check_membership(inventory(1, 0), {"master-1": view}))
    found = check_membership(inventory(2, 0).leave_out(("master-2",)), {"master-1": view})
    assert [it.what for it in found] == ["it advertises http://localhost:2380, which no peer reaches"]


def test_a_member_that_joined_has_no_token() -> None:
    joined = text("etcd.default") + (
        "ETCD_NAME=master-2\nETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.40.0.12:2380\nETCD_INITIAL_CLUSTER_TOKEN=\n"
    )
    views = {"master-1": read(), "master-2": read(etcd_environment_1=joined)}
    assert {finding.name for finding in check_membership(inventory(2, 0), views)} == {"old-members"}


@pytest.mark.parametrize(("line", "free"), [("/dev/sda2 0 0 0 - /var", None), ("/dev/sda2 9 9 0 100% /var", 0)])
def test_btrfs_counts_no_inodes(line: str, free: int | None) -> None:
    assert read_volume(read(), {"data_inodes": line}).volume.free_inodes == free


@pytest.mark.parametrize(("bound", "asked"), [("10.50.0.11", ("10.50.0.11",)), ("::", ("127.0.0.1", "10.40.0.11"))])
def test_ssh_has_a_network_of_its_own(bound: str, asked: tuple[str, ...]) -> None:
    managed = host().model_copy(update={"address": "192.168.1.5"})
    view = read(api_unit=told("/usr/bin/kube-apiserver", f"--bind-address={bound}"))
    own = frozenset(("192.168.1.5", "10.40.0.11", "10.50.0.11"))
    view = replace(view, machine=replace(view.machine, own_addresses=own))
    assert peer_address(managed, view) == "10.40.0.11"
    assert api_addresses(managed, view) == asked


def test_a_peer_name_that_leads_to_the_cluster_network_stays() -> None:
    """etcd listens everywhere, and its port may be closed in the network of SSH."""
    managed = host().model_copy(update={"address": "192.168.1.5"})
    view = altered(masters()["master-1"], own_addresses=frozenset(("192.168.1.5", "10.20.0.11")))
    assert peer_address(managed, view) == "10.20.0.11"
    bound = altered(view, config=replace(etcd_of(view), address="192.168.1.5"))
    assert peer_address(managed, bound) == "192.168.1.5", "nothing listens where the name leads on this host"


def test_a_balancer_may_keep_the_api_servers_port_on_loopback() -> None:
    views = {name: replace(it, api=replace(it.api, port=6443, address="10.50.0.11")) for name, it in masters().items()}
    planned = plan(views=views).model_dump_json()
    assert "0B00320A:192B" in planned
    assert "0100007F:192B" not in planned


def test_no_question_goes_to_a_port_for_grpc_alone() -> None:
    url = "https://etcd:2382"
    views = {name: altered(it, config=replace(etcd_of(it), http_url=url)) for name, it in masters().items()}
    assert set(re.findall(r'"client_url":"([^"]+)"', plan(views=views).model_dump_json())) == {url}


@pytest.mark.parametrize(("mounts", "noexec"), [("rw\nrw,noexec,relatime\n", True), ("rw,noexec\nrw\n", False)])
def test_the_last_mount_says_whether_programs_run(mounts: str, noexec: bool) -> None:
    assert read(state_options=mounts).machine.noexec is noexec


@pytest.mark.parametrize(
    ("changes", "what"),
    [
        ({"config": configured("peer-transport-security: {auto-tls: true}")}, "lack its certificates"),
        ({"installed": "3.3.11"}, "etcd 3.3.11 does not show"),
        ({"config": configured("listen-client-http-urls: http://a:1"), "missing_tools": {"curl"}}, "without curl"),
    ],
)
def test_a_member_that_cannot_be_asked_blocks_before_the_stop(changes: dict[str, object], what: str) -> None:
    assert not list(check_proof_possible(host(), read()))
    assert any(what in finding.what for finding in check_proof_possible(host(), altered(read(), **changes)))
