"""The masters have new addresses and settings, but etcd's member list has the old ones."""

from dataclasses import replace

import pytest

from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.hosts.discovery import discover_hosts, known_members, moved_master_notes
from orchestrator.core.hosts.membership import has_moved
from orchestrator.kubernetes.nodes import Node
from tests.support.builders import altered, inventory, masters
from tests.unit.core.diagnosis.outages import decision, with_live

OLD = {f"etcd{index}": (f"https://10.9.0.{11 + index}:2380",) for index in range(3)}
NEW = {f"etcd{index}": f"https://10.20.0.{11 + index}:2380" for index in range(3)}


def cluster(listed=OLD, initial_cluster=NEW):
    """A member that has had no quorum since its start does not respond to clients."""
    facts = {}
    for host, master in masters(quorum=True).items():
        etcd = replace(master.member.config, peer_url=NEW[master.member.config.member], initial_cluster=initial_cluster)
        live = replace(master.member.live, members=listed, has_quorum=False, answers_clients=False)
        facts[host] = altered(master, config=etcd, live=live, data_written_s=1000)
    return facts


def test_old_addresses_come_first_and_then_a_salvage():
    result = decision(cluster())
    assert "Return to the old address" in result.text
    (_, check), (_, salvage) = result.choices
    assert check.command == "check"
    assert (salvage.options["salvage"], salvage.options["override"]) == (True, ("quorum-unknown",))


def test_inventory_with_the_old_addresses_is_no_reason_to_power_on_or_exclude():
    result = decision({"master-1": cluster()["master-1"]}, cluster=inventory())
    assert "but the member list has https://10.9.0.11:2380" in result.text
    assert "If master-2, master-3 have new addresses too, correct the inventory" in result.text
    assert result.next_step is None
    assert "restore" not in [step.command for _, step in result.choices]


def test_last_master_is_salvaged_at_its_new_address():
    result = decision({"master-1": cluster()["master-1"]}, cluster=inventory().leave_out(["master-2", "master-3"]))
    assert result.verdict.step is Remedy.RESTORE


@pytest.mark.parametrize(
    ("listed", "configured"),
    [
        pytest.param("203.0.113.1", "203.0.113.1", id="NAT"),
        pytest.param("10.20.0.11", "etcd0.example.com", id="still its address"),
        pytest.param("etcd0.example.com", "10.20.0.11", id="a name"),
        pytest.param("localhost", "10.20.0.11", id="etcd's default"),
        pytest.param("[fd00:0:0::11]", "10.20.0.11", id="another spelling"),
    ],
)
def test_address_is_old_only_if_the_host_lacks_it(listed, configured):
    master = with_live(cluster()["master-1"], members=OLD | {"etcd0": (f"https://{listed}:2380",)})
    etcd = replace(master.member.config, peer_url=f"https://{configured}:2380")
    master = altered(master, config=etcd, own_addresses=frozenset({"10.20.0.11", "fd00::11"}))
    assert not has_moved(master)
    assert decision({"master-1": master}, cluster=inventory()).verdict.step is Question.IS_MACHINE_LOST


def discovered(facts):
    nodes = [Node(f"cp-{index}", "True", f"10.9.0.1{index}", is_control_plane=True) for index in (1, 2, 3)]
    hosts = discover_hosts(facts, "203.0.113.7", known_members(facts), nodes)
    return {host.name: host.address for host in hosts.masters}


def test_init_writes_the_new_addresses_under_the_names_of_the_nodes():
    assert discovered(cluster()["master-1"]) == {"cp-1": "203.0.113.7", "cp-2": "10.20.0.12", "cp-3": "10.20.0.13"}


def test_init_says_so_if_the_settings_lack_the_others():
    facts = cluster(initial_cluster={"etcd0": NEW["etcd0"]})["master-1"]
    assert discovered(facts)["cp-2"] == "10.9.0.12"
    assert moved_master_notes(facts)


def test_init_ignores_an_outdated_initial_cluster():
    current = {name: (url,) for name, url in NEW.items()}
    facts = cluster(current, NEW | {"etcd1": OLD["etcd1"][0]})["master-1"]
    assert known_members(facts) == current
    assert not moved_master_notes(facts)
