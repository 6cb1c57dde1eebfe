"""Outages in which the member list, a clock or a second fault misleads."""

import pytest

from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.hosts.trust import Certificate, Trust
from tests.support.builders import altered, inventory, masters
from tests.unit.core.diagnosis.outages import BACKUP, backup, diagnosis, logged, with_live, without_quorum

URL = "https://10.9.9.9:2380"


def listing(facts, members, **changes):
    return {
        name: with_live(found, members=found.member.live.members | members, **changes) for name, found in facts.items()
    }


def with_damaged_third(facts):
    return diagnosis(facts | {"master-3": masters()["master-3"]}, symptoms=logged("zeroed-database"))


def test_join_waits_for_a_forgotten_learner():
    sentence, command, _ = with_damaged_third(listing(masters(quorum=True), {URL: (URL,)}, learners={URL}))
    assert ("has never started" in sentence, command) == (True, "")


def test_join_waits_until_authentication_is_off():
    sentence, command, _ = with_damaged_third(listing(masters(quorum=True), {}, requires_user=True))
    assert ("authentication must be off" in sentence, command) == (True, "")


def test_second_member_that_never_started_is_repaired():
    second = altered(masters(2)["master-2"], members_on_disk=())
    url = second.member.config.peer_url
    facts = listing(without_quorum(1), {url: (url,)}) | {"master-2": second}
    symptoms = logged("flag provided but not defined: -x", ["master-2"])
    assert "No restore is needed" in diagnosis(facts, symptoms=symptoms, earlier={"master-2": EarlierData()})[0]


@pytest.mark.parametrize("listed", [URL, "https://[x:2380", "https://a:99999"])
def test_outdated_peer_url_is_not_blamed_on_a_firewall(listed):
    facts = listing(masters(quorum=True), {"etcd2": (listed,)}, ids={"etcd2": "ab"})
    assert "member update ab --peer-urls=https://etcd2" in diagnosis(facts)[1]


def test_lone_member_does_not_speak_for_masters_that_it_does_not_list():
    assert "which may have other data" in diagnosis(masters(1, quorum=True), cluster=inventory())[0]


@pytest.mark.parametrize(("uids", "chosen"), [("abb", "0.db"), ("aba", "2.db")])
def test_backups_of_an_emptied_cluster_are_passed_over(uids, chosen):
    backups = {f"{index}.db": backup(uid, 900 - index) for index, uid in enumerate(uids)}
    assert diagnosis(masters(1), symptoms=logged("zeroed-database"), backups=backups)[1].endswith(chosen)


def test_revision_outranks_a_clock_that_is_behind():
    facts = {"master-1": altered(without_quorum()["master-1"], data_written_s=1000)}
    cluster = inventory().leave_out(["master-2", "master-3"])
    assert "salvage" in diagnosis(facts, cluster=cluster, backups={BACKUP: backup()})[1]


def test_deleted_files_are_backed_up_before_a_renewal_restarts_etcd():
    trust = Trust(certificates=(Certificate("/a.crt", "expired", "Jan 1", frozenset()),))
    master = with_live(masters(1, quorum=True)["master-1"], kube_system_uid="ours")
    facts = {"master-1": altered(master, members_on_disk=(), trust=trust)}
    assert diagnosis(facts, backups={BACKUP: backup("another", 5)})[1].startswith("orchestrator backup")
