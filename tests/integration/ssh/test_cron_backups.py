"""The diagnosis finds a cron job's snapshots behind a real sshd. Only the master's facts are made up."""

import gzip
import hashlib
import os
from dataclasses import replace

import pytest

from harness.next_steps import choices_of, render_after
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.diagnosis.gather import find_unlisted_nodes, with_cron_backups
from orchestrator.app.session.cluster import open_cluster
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.earlier_data import earlier_data_query, read_earlier_data
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.errors import RefusedError, UsageError
from tests.integration.ssh.conftest import host, inventory
from tests.support.builders import altered, masters
from tests.support.cron_snapshots import CA, confine_search, cron_snapshot, write_leftovers
from tests.support.observations import NOW_S, observations

WIPED = altered(masters(1)["master-1"], members_on_disk=(), data_entries=())


def old_backup(found):
    return dict(diagnose(found).choices)["if there is nothing newer"]


@pytest.fixture
async def cluster(sshd):
    async with open_cluster(inventory(host(sshd)), QuietReporter()) as opened:
        await opened.wait_for_silent()
        yield opened


@pytest.fixture
def search(cluster, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_leftovers(tmp_path)

    async def run(files, facts=WIPED, **changes):
        for name, content in files.items():
            path = tmp_path / "var/backups/etcd" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            os.utime(path, (NOW_S - 3600, NOW_S - 3600))
        query = earlier_data_query(WIPED)
        script = confine_search(cluster.scripts[query.file], tmp_path)
        output = await cluster.remotes["master-1"].query(query.command(script))
        earlier = {"master-1": replace(read_earlier_data(parse_facts(output.text)), **changes)}
        trust = replace(facts.member.trust, files={"/ca.crt": hashlib.sha256(CA.encode()).hexdigest()})
        facts = replace(altered(facts, trust=trust), api=replace(facts.api, client_ca="/ca.crt"))
        found = observations({"master-1": facts}, cluster.inventory, earlier=earlier, has_past=False)
        return await with_cron_backups(cluster, found, 60)

    return run


async def test_newest_intact_snapshot_of_this_cluster_is_offered(search, cluster, capsys):
    found = await search(
        {
            "week 1/tuesday.gz": gzip.compress(cron_snapshot(2)),
            "monday.db": cron_snapshot(1, writes=9),
            "cut.db": cron_snapshot(3)[:-5000],
            "cut.db.gz": gzip.compress(cron_snapshot(3))[:-20],
            "unhashed.db": cron_snapshot(3)[:-32],
            "staging.db": cron_snapshot(4, uid="other", ca="other"),
        }
    )
    command = choices_of(render_after()(old_backup(found)).removeprefix("orchestrator "))
    assert command.command == "restore"
    session = Session.on(cluster)
    async with session.cleanup:
        loaded = await load_snapshot(SnapshotRequest.parse(command.options["snapshot"][0], None), session)
        assert loaded.path.read_bytes() == cron_snapshot(2)
    assert capsys.readouterr().err.count("skipped") == 3
    (finding,) = await find_unlisted_nodes(cluster, found)
    assert finding.what.endswith(": worker-1")


async def test_newest_snapshot_that_others_could_have_written_is_a_choice(search, tmp_path):
    shared = tmp_path / "var/backups/etcd/shared"
    shared.mkdir(parents=True)
    shared.chmod(0o777)
    diagnosis = diagnose(await search({"shared/new.db": cron_snapshot(3), "old.db": cron_snapshot(1)}))
    assert diagnosis.next_step is None
    assert [step.options["snapshot"].rpartition("/")[2] for _, step in diagnosis.choices] == ["new.db", "old.db"]
    assert "new.db: another user could have written it" in diagnosis.text


async def test_directory_that_others_could_have_written_is_a_choice(search, tmp_path):
    database = tmp_path / "root/moved/member/snap/db"
    database.parent.mkdir(parents=True)
    database.write_bytes(cron_snapshot(3))
    database.chmod(0o777)
    diagnosis = diagnose(await search({"old.db": cron_snapshot(1)}))
    assert diagnosis.next_step is None
    assert diagnosis.choices[0][1].options["from_"] == f"master-1:{database.parents[1]}"


async def test_snapshot_of_another_cluster_is_not_offered(search, cluster):
    found = await search({"a.db": cron_snapshot(1, member="other", master="other")})
    assert "snapshot" not in diagnose(found).next_step.options
    (finding,) = await find_unlisted_nodes(cluster, found)
    assert not finding.checked


async def test_cluster_that_started_empty_gets_the_backup_from_before(search):
    facts = masters(1, quorum=True)["master-1"]
    live = replace(facts.member.live, kube_system_uid="new", kube_system_created_s=NOW_S - 600)
    files = {"before.db": cron_snapshot(1), "after.db": cron_snapshot(2, uid="new")}
    found = await search(files, altered(facts, live=live), created_s=NOW_S - 660)
    assert old_backup(found).options["snapshot"].endswith("/before.db")


async def test_nothing_is_read_while_a_member_has_its_data(search):
    intact = altered(masters(1)["master-1"], data_written_s=NOW_S)
    assert not (await search({"a.db": cron_snapshot(1)}, intact, created_s=1)).backups


async def test_unconfirmed_snapshot_is_only_checked(search):
    step = diagnose(await search({"a.db": cron_snapshot(1, ca="other")})).next_step
    assert step.command == "check"
    assert step.options["snapshot"].endswith("/a.db")


@pytest.mark.parametrize("place", ["", "master-1:"])
async def test_file_that_others_could_have_written_must_be_named(cluster, tmp_path, place):
    file = tmp_path / "shared/etcd.db"
    file.parent.mkdir()
    file.write_bytes(cron_snapshot(1))
    file.parent.chmod(0o777)
    session = Session.on(cluster)
    async with session.cleanup:
        with pytest.raises(RefusedError, match="mode 777") as raised:
            await load_snapshot(SnapshotRequest.parse(f"{place}{file.parent}/", None), session)
        await load_snapshot(SnapshotRequest.parse(raised.value.next_step.options["snapshot"], None), session)


async def test_directory_does_not_suggest_an_older_file_for_one_that_others_could_have_written(cluster, tmp_path):
    for day in (1, 2):
        (tmp_path / f"etcd-{day}.db").write_bytes(cron_snapshot(day))
    (tmp_path / "etcd-2.db").chmod(0o666)
    session = Session.on(cluster)
    async with session.cleanup:
        with pytest.raises(UsageError, match="mode 666") as raised:
            await load_snapshot(SnapshotRequest.parse(f"{tmp_path}/", None), session)
    assert raised.value.next_step.replaced_value[1].endswith("/etcd-2.db")
