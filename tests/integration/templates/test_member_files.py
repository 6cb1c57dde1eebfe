"""A real etcd fails on spoiled files, and the diagnosis takes its evidence from those files."""

import asyncio
import shutil
import subprocess
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness import snapshots
from orchestrator.adapters.ssh.command_text import query_argv_and_stdin
from orchestrator.app.diagnosis.member_files import read_member_files
from orchestrator.core.diagnosis.causes import find_etcd_cause, find_unserving_cause
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms, symptoms_query
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.outcome import Output
from tests.support import builders

pytestmark = pytest.mark.parametrize("host", ["dash"], indirect=True)
MASTER = builders.inventory(1).host("master-1")


class LocalCluster:
    """Runs a host's queries on this machine."""

    reporter = SimpleNamespace(note=print)
    sudo_checked = frozenset([MASTER.name])

    def command(self, script):
        return script.command(builders.scripts()[script.file])

    async def query(self, _host, script, _file_bytes):
        return Output(0, stdout=self._run(self.command(script)))

    async def stream(self, _host, command, _max_bytes):
        yield self._run(command)

    def _run(self, command):
        words, stdin = query_argv_and_stdin(command)
        return subprocess.run(words[words.index("sh") :], input=stdin, capture_output=True, check=True).stdout


@pytest.fixture(scope="module")
def written(tmp_path_factory):
    data = tmp_path_factory.mktemp("member") / "data"
    (member,) = snapshots.members("a")
    with snapshots.running(member, data, "--snapshot-count=20"):
        for number in range(50):
            snapshots.put(member, f"/registry/pods/web/{number}", b"x" * 1000)
        snapshots.commit(member)
    for segment in data.glob("member/wal/*"):
        cut(segment, 1 << 18)
    return data / "member"


def cut(path, size_bytes):
    with path.open("r+b") as file:
        file.truncate(size_bytes)


def overwrite(path, offset, size_bytes):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(b"\xa5" * size_bytes)


def wal_of(member):
    return next(member.glob("wal/*.wal"))


def examine(host, **printed):
    (facts,) = builders.masters(1).values()
    etcd = replace(facts.member.config, data=str(host.member.parent), member_path=str(host.member))
    facts = builders.altered(facts, config=etcd, runtimes={})
    query = symptoms_query(MASTER, facts, ControlPlaneComponent.ETCD, etcd)
    symptoms = read_symptoms(host.facts(query.file, **query.values) | printed)
    if symptoms.wal:
        reading = asyncio.run(read_member_files(LocalCluster(), MASTER.name, etcd, symptoms.wal))
        symptoms = replace(symptoms, reading=reading)
    return MASTER, facts, symptoms


@pytest.mark.parametrize(
    ("spoil", "expected"),
    [
        (lambda member: overwrite(member / "snap/db", 8192, 1 << 17), "snap/db is damaged"),
        (lambda member: cut(member / "snap/db", 16384), "snap/db is damaged"),
        (lambda member: cut(member / "snap/db", 0), "snap/db is damaged|database is too old"),
        (lambda member: overwrite(wal_of(member), 20_000, 8), "WAL is damaged"),
        (lambda member: cut(wal_of(member), 0), "WAL is damaged"),
    ],
)
def test_files_prove_their_damage(host, written, spoil, expected):
    shutil.copytree(written, host.member, dirs_exist_ok=True)
    spoil(host.member)
    snapshots.start(snapshots.members("a")[0], host.member.parent).wait(timeout=30)
    cause = find_etcd_cause(*examine(host, component_log=(host.root / "data.log").read_text()), EarlierData())
    assert any(words in cause.summary for words in expected.split("|")), cause


def test_log_alone_proves_no_damage(host, written):
    shutil.copytree(written, host.member, dirs_exist_ok=True)
    cause = find_etcd_cause(*examine(host, component_log="panic: failed to open database"), EarlierData())
    assert "show no damage" in cause.summary


def test_deleted_wal_is_found_before_and_after_etcd_begins_a_new_one(host, written):
    shutil.copytree(written, host.member, dirs_exist_ok=True)
    shutil.rmtree(host.member / "wal")
    master, facts, symptoms = examine(host)
    assert "/wal is missing" in find_etcd_cause(master, facts, symptoms, EarlierData()).summary
    assert symptoms.database_written_s == int((host.member / "snap/db").stat().st_mtime)
    with snapshots.running(snapshots.members("a")[0], host.member.parent):
        pass
    assert "lost and recreated" in find_unserving_cause(*examine(host, database_born="1000")).summary
