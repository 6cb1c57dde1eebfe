"""Listing the keys of a real etcd that has been written to since its snapshot."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from harness import snapshots
from harness.snapshots import Member
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.cost.comparison import KeyComparison
from orchestrator.core.cost.live_keys import FIRST_KEY, KeyPage, key_page_query, newest_serving_member, read_key_page
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values, read_response_body
from orchestrator.core.hosts.replaced_pods import directory_request, written_keys, written_keys_request
from orchestrator.core.model.cost import ChangeKind
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.etcd.members import ResponseError, parse_reads
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost
from tests.support.builders import altered, masters


@pytest.fixture
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    (only,) = snapshots.members("one")
    with snapshots.running(only, tmp_path_factory.mktemp("etcd") / "data"):
        yield only


def facts_of(member: Member) -> HostFacts:
    facts = masters(1, quorum=True)["master-1"]
    assert isinstance(facts.member.config, EtcdConfig)
    return altered(facts, config=replace(facts.member.config, client_url=member.client_url, address="127.0.0.1"))


def query_page(host: FakeHost, facts: HostFacts, first: bytes = FIRST_KEY, revision: int = 0) -> KeyPage:
    query = key_page_query(facts, first, revision, limit=7)
    return read_key_page(host.look_bytes(query.file, **query.values))


def read_all(host: FakeHost, facts: HostFacts) -> list[tuple[bytes, int]]:
    page = query_page(host, facts)
    revision, keys = page.revision, [*page.keys]
    while page.next_key is not None:
        page = query_page(host, facts, page.next_key, revision)
        keys += page.keys
    return keys


def test_paged_keys_show_exactly_the_changes_since_snapshot(host: FakeHost, member: Member, tmp_path: Path) -> None:
    for number in range(30):
        snapshots.put(member, f"/registry/configmaps/shop/{number:02}", b"before")
    path = snapshots.save(member, tmp_path / "snapshot.db")
    facts = facts_of(member)
    original = dict(read_all(host, facts))

    index = KeyIndex()
    open_snapshot(path, index)
    assert len(index) == len(original)
    assert {key: index.pop(key) for key in original} == original

    snapshots.put(member, "/registry/configmaps/shop/05", b"after")
    snapshots.put(member, "/registry/minions/worker-9", b"new")
    snapshots.put(member, "/registry/pods/a \"quoted\" 'name'", b"new")
    snapshots.delete(member, "/registry/configmaps/shop/29")
    index = KeyIndex()
    open_snapshot(path, index)
    comparison = KeyComparison(index, "/registry/", max(original.values()), all_names=True)
    for key, revision in read_all(host, facts):
        comparison.add(key, revision)
    one_history, rows = comparison.result(max(original.values()) + 4)
    assert one_history
    assert {(row.resource, change.value, row.changes(change).names) for row in rows for change in ChangeKind} >= {
        ("configmaps", "changed", ("shop/05",)),
        ("configmaps", "deleted", ("shop/29",)),
        ("nodes", "created", ("worker-9",)),
        ("pods", "created", ("a \"quoted\" 'name'",)),
    }
    assert sum(row.changes(change).total for row in rows for change in ChangeKind) == 4


def test_a_master_records_the_keys_that_jobs_could_have_written(host: FakeHost, member: Member) -> None:
    facts = facts_of(member)
    snapshots.put(member, "/registry/secrets/shop/before", b"correct horse")
    revision = query_page(host, facts).revision
    later = {b"/registry/secrets/shop/token", b"/registry/example.com/widgets/shop/w", b"/registry/services/specs/a/b"}
    for key in (*later, b"/registry/services/endpoints/a/b"):
        snapshots.put(member, key.decode(), b"correct horse")
    request = written_keys_request("/registry/", ["secrets", "services", "widgets.example.com"], revision)
    values = {**client_values(facts.member.config), "request": directory_request("/registry/", "pods")}
    host.hold()

    assert host.act("down/replaced.sh", **values, written=request).returncode == 0

    record = (host.folder / "written").read_bytes()
    assert written_keys([record]) == later
    assert not any(parse_reads(read_response_body(record)).values())


@WITHOUT_APPLETS
def test_values_do_not_leave_the_host(host: FakeHost, member: Member) -> None:
    snapshots.put(member, "/registry/secrets/shop/password", b"correct horse")
    query = key_page_query(facts_of(member), FIRST_KEY, 0)
    host.program("gzip", "exec cat")
    response = host.look_bytes(query.file, **query.values)
    assert snapshots.base64_of(b"/registry/secrets/shop/password").encode() in response
    assert snapshots.base64_of(b"correct horse").encode() not in response
    assert b'"value"' not in response
    assert read_key_page(response).keys


def test_compacted_revision_raises(host: FakeHost, member: Member) -> None:
    snapshots.put(member, "/registry/configmaps/shop/x", b"")
    revision = query_page(host, facts_of(member)).revision
    snapshots.put(member, "/registry/configmaps/shop/x", b"")
    snapshots.compact(member, revision + 1)
    with pytest.raises(ResponseError, match="compacted"):
        query_page(host, facts_of(member), revision=revision)


def test_stopped_member_raises(host: FakeHost) -> None:
    (stopped,) = snapshots.members("nobody")
    with pytest.raises(ResponseError, match="no response"):
        query_page(host, facts_of(stopped))


def test_damaged_response_raises() -> None:
    with pytest.raises(ResponseError, match="damaged"):
        read_key_page(b"\x1f\x8bxxxxxxxxxxxx")
    with pytest.raises(ResponseError, match="no response"):
        read_key_page(b"")


def test_newest_serving_member_is_chosen() -> None:
    all_facts = masters(quorum=True)
    live = all_facts["master-2"].member.live
    assert live
    all_facts["master-2"] = altered(all_facts["master-2"], live=replace(live, revision=60_000))
    unreachable = replace(live, revision=70_000, answers_clients=False)
    all_facts["master-3"] = altered(all_facts["master-3"], live=unreachable)
    chosen = newest_serving_member(all_facts)
    assert chosen
    assert chosen.host == "master-2"
    assert newest_serving_member(masters()) is None
