"""What the checks say about an inventory that has fallen behind the cluster."""

import shlex
from dataclasses import replace

import pytest
from typer.main import get_command

from orchestrator.cli.init import commands
from orchestrator.core.checks.cluster import check_active_members, check_unlisted_nodes
from orchestrator.core.hosts.kubelet import parse_kubelet
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.inventory.values import parse_login
from tests.support.builders import altered, inventory, masters

NODES = ("master-1", "master-2", "master-3", "newer")


def with_masters(**settings):
    listed = inventory()
    return listed.model_copy(update={"hosts": tuple(host.model_copy(update=settings) for host in listed.hosts)})


def test_a_silent_host_does_not_cancel_an_unlisted_node():
    (finding,) = check_unlisted_nodes(inventory(), NODES, {"worker-1", "master-1"}, "new.yml")
    assert finding.what.endswith(": newer (unless worker-1, which did not respond, is among them)")
    assert "10.20.0.12" in finding.remedy


@pytest.mark.parametrize("address", ["10.0.0.1", "fd00::1", "master.example"])
def test_the_advised_init_logs_in_as_the_inventory_does(address):
    listed = with_masters(address=address, user="ops", port=2222, key="/my keys/id")
    (finding,) = check_unlisted_nodes(listed, NODES, (), "new.yml", "my backup.db")
    given = get_command(commands).make_context("init", shlex.split(finding.remedy.split("`")[1])[2:]).params
    assert parse_login(given["master"]) == ("ops", address, 2222)
    assert [str(given[name]) for name in ("name", "key", "out")] == ["prod-1", "/my keys/id", "new.yml"]
    assert given["snapshot"] == "my backup.db"


def test_no_init_is_printed_that_would_miss_the_bastion():
    (finding,) = check_unlisted_nodes(with_masters(jump="bastion"), NODES, (), "new.yml")
    assert "orchestrator init" not in finding.remedy


@pytest.mark.parametrize(
    ("active_ids", "expected"),
    [({"a", "b", "c"}, [("master-3", True)]), ({"a", "b"}, []), (None, [("master-3", False)])],
)
def test_an_excluded_master_whose_member_is_active_or_unknown_is_reported(active_ids, expected):
    facts = masters(quorum=True)
    live = replace(facts.pop("master-3").member.live, ids={"etcd0": "a", "etcd1": "b", "etcd2": "c"})
    reached = {name: altered(each, live=live) for name, each in facts.items()}
    findings = check_active_members(Membership(inventory().leave_out(["master-3"]), reached), active_ids)
    assert [(finding.host, finding.checked) for finding in findings] == expected


@pytest.mark.parametrize(
    ("state", "sign", "is_absent"),
    [
        ("not-found", "hostname", True),
        *((state, "hostname", False) for state in ("inactive", "masked", None)),
        *(("not-found", sign, False) for sign in ("kubelet_arguments", "kubelet_units", "kubelet_health", "hold")),
    ],
)
def test_a_stopped_held_or_oddly_named_kubelet_is_a_kubelet(state, sign, is_absent):
    assert parse_kubelet({sign: "text"}, state).is_absent == is_absent
