"""`init --from` with the output of `terraform output -json`, in the shapes that modules give it."""

import json
import re
import shlex
from itertools import pairwise, product

import pytest

from orchestrator.app.init.command import InitRequest, draft_from_file, init
from orchestrator.core.inventory.ansible_roles import GroupChoice, UnknownMastersError
from orchestrator.core.inventory.converters import draft_from_terraform
from orchestrator.errors import UsageError

MASTERS = {"shop-cp-1": "10.0.0.11", "shop-cp-2": "10.0.0.12"}
WORKERS = {"shop-worker-1": "10.0.0.21"}
OTHERS = {
    "vpc_id": "vpc-0a1",
    "master_ids": ["i-0a1", "i-0a2"],
    "master_hostnames": list(MASTERS),
    "master_instance_type": "t3.medium",
    "master_subnet": "10.0.0.0/24",
    "control_plane_lb_ip": "10.0.0.5",
    "master_count": 2,
    "worker_public_ips": ["", None],
}
SHAPES = {
    "list": lambda hosts: list(hosts.values()),
    "nested list": lambda hosts: [list(hosts.values())],
    "joined": lambda hosts: ", ".join(hosts.values()),
    "map": dict,
    "map of lists": lambda hosts: {name: [address] for name, address in hosts.items()},
    "with prefixes": lambda hosts: {name: f"{address}/24" for name, address in hosts.items()},
    "list of objects": lambda hosts: [{"hostname": name, "ip": ip, "id": "i-1"} for name, ip in hosts.items()],
    "whole resources": lambda hosts: [
        {"name": name, "network_interface": [{"addresses": [ip], "gateway": "10.0.0.1"}]} for name, ip in hosts.items()
    ],
    "map of objects": lambda hosts: {
        name: {"ipv4_address": ip, "gateway": "10.0.0.1", "ssh": f"ssh ops@{ip}", "tags": {"a": "b"}}
        for name, ip in hosts.items()
    },
}
NAMES = [
    ("masters", "workers"),
    ("k8s_control_plane_private_ips", "k8s_node_private_ips"),
    ("shop-controlplane-details", "shop-agent-details"),
    ("masterAddresses", "workerAddresses"),
]


def as_outputs(values):
    return {name: {"sensitive": False, "type": "dynamic", "value": value} for name, value in values.items()}


def addresses(draft):
    return [host.address for host in draft.masters], [host.address for host in draft.workers]


def convert(values, choice=None):
    return draft_from_terraform(as_outputs(values), "shop", "kubeadm", choice)


EXPECTED = list(MASTERS.values()), list(WORKERS.values())


@pytest.mark.parametrize("shape", SHAPES)
def test_every_shape_gives_the_same_hosts_under_every_name(shape):
    for (masters, workers), is_nested in product(NAMES, (False, True)):
        values = {masters: SHAPES[shape](MASTERS), workers: SHAPES[shape](WORKERS)}
        if is_nested and shape != "joined":
            values = {"cluster": values}
        assert addresses(convert(OTHERS | values)) == EXPECTED, values


@pytest.mark.parametrize(
    "values",
    [
        {"vm_ips": MASTERS | WORKERS},
        {"nodes": SHAPES["map of objects"](MASTERS | WORKERS)},
        {"masters": MASTERS, "node_ips": [*MASTERS.values(), *WORKERS.values()]},
        {"masters": MASTERS, "nodes": MASTERS | {"gpu-1": "10.0.0.21"}},
        {"master_ips": MASTERS, "master_ip": "10.0.0.11", "workers": WORKERS},
        {"master_ips": MASTERS, "k8s_master_ip": "10.0.0.11", "workers": WORKERS},
        {"kube_master_public_ips": MASTERS, "kube_worker_public_ip": "10.0.0.21"},
        {"k8s_masters": MASTERS, "k8s_worker_ip": "10.0.0.21", "db_node_ips": ["10.0.9.8", "10.0.9.9"]},
        {
            "vms": [
                {"role": "control-plane", "ip": "10.0.0.11"},
                {"role": "control-plane", "ip": "10.0.0.12"},
                {"role": "worker", "ip": "10.0.0.21"},
            ]
        },
    ],
)
def test_roles_may_be_spread_or_mixed(values):
    assert addresses(convert(values)) == EXPECTED


@pytest.mark.parametrize("name", ["host-a", "public-a", "alpha.internal", "ip-10-0-0-1.ec2.internal", "1a.example.com"])
def test_host_name_is_not_taken_for_a_field(name):
    draft = convert({"masters": {name: "10.0.0.11", "other": "10.0.0.12"}, "workers": [name]})
    assert [host.name for host in draft.masters] == [name, "other"]
    assert addresses(draft) == (["10.0.0.11", "10.0.0.12"], [name])


def test_workers_are_not_offered_as_masters():
    with pytest.raises(UnknownMastersError) as raised:
        convert({"worker_ips": WORKERS})
    assert not raised.value.choices


def test_names_users_and_separate_api_servers_are_kept():
    draft = convert({"etcd_ips": {"e1": {"ip": "10.0.0.1", "user": "ops"}}, "masters": ["cp.example.com"]})
    assert [(host.name, host.user) for host in draft.masters] == [("e1", "ops")]
    assert [host.address for host in draft.api_servers] == ["cp.example.com"]


def on_two_networks(hosts):
    return {name: {"private_ip": ip, "public_ip": ip.replace("10.0.0", "192.0.2")} for name, ip in hosts.items()}


@pytest.mark.parametrize(
    ("values", "offers"),
    [
        ({"masters": on_two_networks(MASTERS), "workers": on_two_networks(WORKERS)}, 2),
        ({"masters": MASTERS, "workers": on_two_networks(WORKERS)}, 2),
        ({"master_internal_ips": MASTERS, "master_external_ips": ["192.0.2.1"], "workers": WORKERS}, 2),
        ({"a_masters": MASTERS, "a_workers": WORKERS, "b_masters": ["10.1.0.1"], "b_workers": ["10.1.0.2"]}, 6),
        ({"servers": list(MASTERS.values()), "agents": WORKERS}, 1),
        ({"servers": ["ops@10.0.0.11", "ops@10.0.0.12"], "nfs_ip": "10.9.9.9", "workers": WORKERS}, 3),
        ({"shop_master_ips": MASTERS, "k8s_master_ssh": "ops@192.0.2.1", "workers": WORKERS}, 3),
        ({"master1_ip": "10.0.0.11", "master2_ip": "10.0.0.12", "worker_ip": "10.0.0.21"}, 1),
        ({"first_master": {"name": "a", "ip": "10.0.0.11"}, "other_masters": ["10.0.0.12"], "workers": WORKERS}, 1),
        ({"cp_ips": MASTERS, "patroni_etcd_ips": ["10.9.9.9"], "shop_workers": WORKERS}, 3),
        ({"cp_ips": MASTERS, "control_node_ip": "10.9.9.9", "shop_workers": WORKERS}, 3),
        ({"masters": MASTERS, "controllers": ["10.9.9.9"], "workers": WORKERS}, 3),
        ({"masters": MASTERS, "shop_workers": WORKERS}, 2),
    ],
)
async def test_doubt_is_an_error_whose_commands_work(values, offers, tmp_path):
    found = await run_offers(values, tmp_path)
    assert len(found) == offers
    assert EXPECTED in found


async def run_offers(values, tmp_path):
    """Return the masters and workers that each command in the error gives."""
    file = tmp_path / "tf.json"
    file.write_text(json.dumps(as_outputs(values)))
    with pytest.raises(UsageError, match="cannot tell which output") as raised:
        await init(InitRequest(tmp_path / "new.yml", described=file), None)
    commands = [shlex.split(line) for line in re.findall(r"`(orchestrator init --from .*)`", raised.value.message)]
    commands = commands or [[raised.value.next_step.command, *raised.value.next_step.arguments]]

    found = []
    for words in commands:
        pairs = list(pairwise(words))
        masters = tuple(value for option, value in pairs if option == "--masters")
        workers = tuple(value for option, value in pairs if option == "--workers")
        draft, _ = await draft_from_file(file, "", GroupChoice(masters, workers))
        found.append(addresses(draft))
    return found


@pytest.mark.parametrize("shape", ["list", "map", "list of objects"])
@pytest.mark.parametrize("first", ["master_ip", "control_plane_ip", "k8s_master", "etcd"])
@pytest.mark.parametrize("others", ["additional_master_ips", "control_plane_private_ips", "control_plane_ips_v4"])
async def test_ignored_output_with_more_masters_is_offered_alone_and_with_the_first(shape, first, others, tmp_path):
    found = await run_offers({first: "10.0.0.10", others: SHAPES[shape](MASTERS), "workers": WORKERS}, tmp_path)
    assert EXPECTED in found
    assert (["10.0.0.10", *MASTERS.values()], list(WORKERS.values())) in found


async def test_union_does_not_have_a_master_on_two_networks(tmp_path):
    public = ["192.0.2.11", "192.0.2.12"]
    values = {"master_ip": "10.0.0.10", "cp_private_ips": MASTERS, "cp_public_ips": public}
    offered = [set(masters) for masters, _ in await run_offers(values, tmp_path)]
    assert {"10.0.0.10", *MASTERS.values()} in offered
    assert not any({"10.0.0.11", "192.0.2.11"} <= masters for masters in offered)


async def test_union_is_among_the_offers_that_are_shown(tmp_path):
    values = {f"{zone}_masters": [f"10.0.{number}.1"] for number, zone in enumerate("abcdefgh")}
    assert max(len(masters) for masters, _ in await run_offers(values, tmp_path)) == len(values)


async def test_sole_inexact_name_may_be_the_workers_or_not(tmp_path):
    found = await run_offers({"master_ips": MASTERS, "agent_ip": "10.9.9.9"}, tmp_path)
    assert [workers for _, workers in found] == [["10.9.9.9"], []]


async def test_pools_of_workers_are_also_offered_together(tmp_path):
    found = await run_offers({"cp_ips": MASTERS, "cpu_workers": WORKERS, "gpu_workers": ["10.0.0.31"]}, tmp_path)
    assert (list(MASTERS.values()), ["10.0.0.21", "10.0.0.31"]) in found


@pytest.mark.parametrize("role", ["etcd", "master", "control_node", "agent", "worker", "node", "k8s_master"])
def test_inexact_name_is_ignored_beside_exact_ones(role):
    spellings = ("{}_backup_host", "patroni_{}_ips", "first_{}_ip", "{}_ssh", "{}_public_ips", "{}2_ip")
    values = ("10.9.9.9", "ops@10.9.9.9", ["10.9.9.8", "10.9.9.9"])
    for spelling, value in product(spellings, values):
        name = spelling.format(role)
        draft = convert({name: value, "master_ips": MASTERS, "worker_ips": WORKERS})
        assert addresses(draft) == EXPECTED, name
        assert not draft.api_servers
        assert draft.left_out == (f"the output {name}: not chosen with --masters or --workers",)


def test_chosen_etcd_hosts_get_the_api_servers_of_their_network():
    values = {"etcd_private_ips": ["10.0.0.1"], "cp": on_two_networks(MASTERS)}
    draft = convert(values, GroupChoice(("etcd_private_ips",)))
    assert [host.address for host in draft.api_servers] == list(MASTERS.values())


def test_errors_list_the_outputs():
    with pytest.raises(UsageError, match=r"no addresses are in an output mastr; the file has masters \(10\.0\.0\.11"):
        convert({"masters": MASTERS}, GroupChoice(("mastr",)))
    with pytest.raises(UsageError, match="the file has no addresses"):
        convert({"vpc": "vpc-1", "kubeone_hosts": {}})
    with pytest.raises(UsageError, match="workers' addresses"):
        convert({"masters": MASTERS, "workers": WORKERS, "nodes": ["10.9.9.9"]})


@pytest.mark.parametrize("shape", ["list", "joined", "map", "map of lists", "list of objects"])
def test_user_before_an_address_is_the_login(shape):
    logins = {name: f"ops@{address}" for name, address in MASTERS.items()}
    draft = convert({"masters": SHAPES[shape](logins), "workers": ["core@[fd00::21]:2222"]})
    assert addresses(draft) == (list(MASTERS.values()), ["fd00::21"])
    assert [(host.user, host.port) for host in draft.hosts] == [("ops", None), ("ops", None), ("core", 2222)]


@pytest.mark.parametrize("text", ["ops@example.com", "postgres://shop:pw@10.0.0.9:5432", "ssh ops@10.0.0.9", "@"])
def test_other_text_with_an_at_sign_is_no_host(text):
    draft = convert({"masters": MASTERS, "worker_contact": text})
    assert draft.left_out == ("the output worker_contact: no host's address",)


@pytest.mark.parametrize("nothing", [None, ""])
@pytest.mark.parametrize(
    ("shape", "name"),
    [("list", "number 3"), ("map", "shop-cp-3"), ("list of objects", "shop-cp-3"), ("map of objects", "shop-cp-3")],
)
def test_host_without_an_address_is_reported(shape, name, nothing):
    draft = convert({"masters": SHAPES[shape](MASTERS | {"shop-cp-3": nothing})})
    assert addresses(draft) == (list(MASTERS.values()), [])
    assert draft.left_out == (f"{name} in the output masters: no address",)


@pytest.mark.parametrize(
    ("values", "note"),
    [
        ({"vms": MASTERS | {"shop-worker-1": None}}, "shop-worker-1 in the output vms.workers"),
        ({"shop": {"masters": ["10.0.0.11"], "workers": [None]}}, "number 1 in the output shop.workers"),
        ({"masters": [{"ip": "10.0.0.11"}, None]}, "number 2 in the output masters"),
        ({"kubeone_hosts": {"control_plane": {"public_address": ["10.0.0.11", None]}}}, "number 2 in control_plane"),
    ],
)
def test_null_is_reported_wherever_it_is(values, note):
    assert convert(values).left_out == (f"{note}: no address",)


def test_null_on_a_network_that_was_not_chosen_is_not_reported():
    masters = [{"private_ip": "10.0.0.11", "public_ip": "192.0.2.11"}, {"private_ip": "10.0.0.12", "public_ip": None}]
    draft = convert({"masters": masters}, GroupChoice(("masters.private_ip",), ()))
    assert draft.left_out == ("the output masters.public_ip: not chosen with --masters or --workers",)


def as_logins(hosts):
    return [f"ops@{address}" for address in hosts.values()]


@pytest.mark.parametrize("with_logins", ["etcd", "masters"])
def test_logins_of_separate_etcd_hosts_or_api_servers_are_kept(with_logins):
    values = {"etcd": {"e1": "10.0.0.1", "e2": "10.0.0.2"}, "masters": MASTERS}
    draft = convert(values | {with_logins: as_logins(values[with_logins])})
    assert addresses(draft) == (["10.0.0.1", "10.0.0.2"], [])
    assert [host.address for host in draft.api_servers] == list(MASTERS.values())


@pytest.mark.parametrize("field", [{"ssh": "ops@192.0.2.1"}, {"email_address": "ops@example.com"}])
def test_login_in_an_object_does_not_compete_with_its_address(field):
    draft = convert({"masters": [{"ip": "10.0.0.11", **field}]}, GroupChoice(("masters",), ()))
    assert addresses(draft) == (["10.0.0.11"], [])
