"""A runbook's commands give the masters the planned bytes, wherever the backup is and however it is wrapped."""

import asyncio
import gzip
import hashlib
import subprocess
from pathlib import Path

import pytest

from harness import s3
from harness.sshd import login_name
from orchestrator.adapters.stores.age import encrypt_bytes, read_recipients
from orchestrator.app.restore.runbook import write_runbook
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from tests.support import builders
from tests.support.age_keys import CORPUS, make_age_key

SNAPSHOT = CORPUS.read_bytes()
FACTS = builders.snapshot_facts().model_copy(update={"sha256": hashlib.sha256(SNAPSHOT).hexdigest()})
SSH = 'ssh() { shift $(($# - 1)); sh -c "${1#sudo }"; }'
"""Runs the remote command here, where each master's state is a directory."""


@pytest.fixture(scope="module")
def store():
    with s3.serving() as server:
        yield server


@pytest.fixture(autouse=True)
def _backups(tmp_path, monkeypatch, sshd, store):
    monkeypatch.chdir(tmp_path)
    for name, value in {"HOME": str(tmp_path), **store.environment}.items():
        monkeypatch.setenv(name, value)
    Path(".ssh").mkdir()
    login = f"User {login_name()}\nPort {sshd.port}\nIdentityFile {sshd.key}\nUserKnownHostsFile {sshd.known_hosts}\n"
    Path(".ssh/config").write_text(login)
    masters = "masters: {hosts: {master-1: {address: 127.0.0.1}}}"
    Path("prod-1.yml").write_text(f"format: 1\ncluster: prod-1\ndistribution: kublr\n{masters}\n")
    _, recipient = make_age_key(tmp_path / "key")
    Path("a.db").write_bytes(SNAPSHOT)
    encrypt_bytes(gzip.compress(SNAPSHOT), Path("a.db.gz.age"), read_recipients([recipient]))
    store.objects["a.db"] = SNAPSHOT


def inventory_under(directory):
    hosts = []
    for host in builders.inventory().hosts:
        (directory / host.name / builders.RUN).mkdir(parents=True)
        paths = host.paths.model_copy(update={"state": str(directory / host.name)})
        hosts.append(host.model_copy(update={"paths": paths}))
    return builders.inventory().model_copy(update={"hosts": tuple(hosts)})


async def plan_runbook(address, page):
    async with Session.for_files(Path("prod-1.yml"), quiet=True) as session:
        source = await load_snapshot(SnapshotRequest.parse(address, Path("key")), session)
        plan = builders.plan(inventory_under(page.parent), snapshot=FACTS, origin=source.origin)
        await write_runbook(plan.model_copy(update={"snapshot_path": source.address}), source.path, page, None, session)


@pytest.mark.parametrize(
    ("address", "copies"),
    [
        ("a.db", 0),
        ("a.db.gz.age", 1),
        ("master-1:{}/a.db", 0),
        ("master-1:{}/a.db.gz.age", 1),
        ("sftp://127.0.0.1{}/a.db", 1),
        ("s3://bucket/a.db", 1),
    ],
)
def test_commands_send_the_plain_snapshot_and_leave_no_copy(address, copies, tmp_path):
    page = tmp_path / "hosts/it's a page.md"
    asyncio.run(plan_runbook(address.format(tmp_path), page))
    assert [file.stat().st_mode & 0o777 for file in page.parent.glob("*.files/*")] == [0o600] * copies
    lines = page.read_text().partition("\n## The files\n")[0].splitlines()
    commands = [line for line in lines if line.startswith(("ssh ", "rm "))]
    subprocess.run(("sh", "-ec", "\n".join((SSH, *commands))), cwd=page.parent, check=True)
    assert (page.parent / "master-2" / builders.RUN / "snapshot.db").read_bytes() == SNAPSHOT
    assert not list(page.parent.glob("*.files"))
