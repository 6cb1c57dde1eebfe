"""A failed member rejoins a real cluster: a healthy member re-adds it, and etcd joins outside its service."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import snapshots
from harness.programs import CONDA_VERSIONS
from harness.snapshots import Member, Tools
from orchestrator.etcd.legacy import has_learners
from tests.integration.templates.host import OTHER_RUN, FakeHost, ScriptResult, client_values, peer_values, tree

ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)
LOST = "lost"
NO_RECONFIG_WAIT = ("--strict-reconfig-check=false",)
"""Skips etcd's rule that peers must be connected for 5 s before a member is added."""


class Cluster:
    """Three members; one has lost its data."""

    def __init__(
        self, host: FakeHost, tools: Tools, flags: tuple[str, ...] = NO_RECONFIG_WAIT, *, wal: Path | None = None
    ) -> None:
        """With ``wal``, the lost member has a separate WAL directory."""
        self.host, self.tools, self.flags = host, tools, flags
        self.wals: tuple[Path, ...] = ()
        if wal:
            self.wals = (wal, wal / f".kr-{host.run}", wal / f".kr-{host.run}.staged")
        self.members = snapshots.members("a", "b", LOST)
        self.contact, self.other, self.lost = self.members

    def data(self, member: Member) -> Path:
        return self.host.root / ("data" if member is self.lost else f"data-{member.name}")

    def run(self, member: Member, *flags: str) -> contextlib.AbstractContextManager[Member]:
        flags = (*flags, f"--wal-dir={self.wals[0]}") if self.wals and member is self.lost else flags
        return snapshots.running(member, self.data(member), *self.flags, *flags, cluster=self.members, tools=self.tools)

    @contextlib.contextmanager
    def broken(self) -> Iterator[None]:
        """Run the two healthy members, with writes that the lost member has missed."""
        with self.run(self.contact), self.run(self.other):
            with self.run(self.lost):
                for number in range(20):
                    snapshots.put(self.contact, f"/registry/pods/{number}", b"x" * 100)
            shutil.rmtree(self.data(self.lost) / ("member/snap" if self.wals else "member/wal"))
            if self.wals:
                (self.data(self.lost) / "member/left").write_text("of a damaged member")
                (self.wals[0] / "lost+found").mkdir()
            snapshots.put(self.contact, "/registry/pods/since", b"written without it")
            self.host.hold()
            yield

    def aside(self) -> ScriptResult:
        wals = dict(zip(("wal", "kept_wal"), self.wals[:2], strict=bool(self.wals)))
        return self.host.act("keep/aside.sh", member=self.host.member, kept=self.host.root / "kept", **wals)

    def readmit(self, peer_urls="", learner: str = "yes") -> ScriptResult:
        return self.host.act(
            "commit/members.sh",
            name=self.lost.name,
            peer_url=self.lost.peer_url,
            member=self.data(self.contact) / "member",
            learner=learner,
            peer_urls=peer_urls,
            **client_values(self.contact.client_url),
        )

    def promote(self) -> ScriptResult:
        contact = self.contact
        values = {"member": self.data(contact) / "member", **client_values(contact.client_url)}
        return self.host.act("start/promote.sh", peer_url=self.lost.peer_url, peer_address="127.0.0.1", **values)

    def learners(self) -> list[str]:
        members = snapshots.call(self.contact, "cluster/member/list", {})["members"]
        return [member["peerURLs"][0] for member in members if member.get("isLearner")]

    def join(self, revision: int, others: str | None = None, peer_urls="") -> ScriptResult:
        lost = self.lost
        wals = (self.wals[0], self.wals[2]) if self.wals else ("", "")
        peers = f"http://127.0.0.1:1=127.0.0.1 {self.other.peer_url}=127.0.0.1" if others is None else others
        flags = (f"--listen-peer-urls={lost.peer_url}", f"--advertise-client-urls={lost.client_url}")
        return self.host.act(
            "commit/join.sh",
            program=self.tools.etcd,
            member=self.host.member,
            wal=wals[0],
            staged_wal=wals[1],
            owner=f"{os.getuid()}:{os.getgid()} 700 ?",
            name=lost.name,
            revision=revision,
            others=peers,
            peer_urls=peer_urls,
            flags=(*flags, "--heartbeat-interval=20", "--election-timeout=200"),
            **peer_values(lost.peer_url),
        )

    def member_ids(self) -> dict[str, str]:
        """Return the ids by peer URL."""
        members = snapshots.call(self.contact, "cluster/member/list", {})["members"]
        return {member["peerURLs"][0]: member["ID"] for member in members}

    def newest_revision(self) -> int:
        return int(json.loads(snapshots.hash_kv(self.contact).body)["header"]["revision"])


@pytest.mark.parametrize("version", snapshots.EVERY_VERSION)
@ONE_SHELL
def test_rejoined_member_has_same_data_as_others(host: FakeHost, version: str) -> None:
    """The member then starts with its own configuration, which declares a new cluster."""
    cluster = Cluster(host, snapshots.tools_of(version), flags=())
    with cluster.broken():
        before = cluster.member_ids()
        for action in (cluster.aside, cluster.readmit, cluster.readmit):
            result = action()
            assert result.returncode == 0, result.stdout + result.stderr
        after = cluster.member_ids()
        assert after.keys() == before.keys()
        assert after[cluster.lost.peer_url] != before[cluster.lost.peer_url]
        for _ in range(2):
            result = cluster.join(cluster.newest_revision())
            assert result.returncode == 0, result.stdout + result.stderr
        assert sorted(path.name for path in (host.root / "data").iterdir()) == ["member"]
        revision = cluster.newest_revision()
        with cluster.run(cluster.lost):
            assert cluster.learners() == [cluster.lost.peer_url]
            for _ in range(2):
                result = cluster.promote()
                assert result.returncode == 0, result.stdout + result.stderr
            assert cluster.learners() == []
            responses = {member.name: snapshots.hash_kv(member, revision) for member in cluster.members}
            assert (
                len({(json.loads(response.body)["hash"], response.cluster_id) for response in responses.values()}) == 1
            ), responses


@pytest.mark.full
@pytest.mark.parametrize("version", CONDA_VERSIONS)
@ONE_SHELL
def test_member_without_hashkv_joins_until_it_has_caught_up(host: FakeHost, version: str) -> None:
    cluster = Cluster(host, snapshots.tools_of(version))
    learner = "yes" if has_learners(version) else ""
    with cluster.broken():
        for result in (cluster.aside(), cluster.readmit(learner=learner), cluster.join(22)):
            assert result.returncode == 0, result.stdout + result.stderr
        assert b"written without it" in (host.member / "snap/db").read_bytes()
        with cluster.run(cluster.lost):
            assert cluster.promote().returncode == 0
            snapshots.put(cluster.lost, "/registry/pods/after", b"through the new member")


@ONE_SHELL
def test_single_member_serves_while_second_joins(host: FakeHost) -> None:
    """A second voting member would break quorum until it has started."""
    cluster = Cluster(host, Tools())
    alone = cluster.members[:1]
    with snapshots.running(
        cluster.contact, cluster.data(cluster.contact), *NO_RECONFIG_WAIT, cluster=alone, tools=cluster.tools
    ):
        snapshots.wait_for_cluster_version(cluster.contact)
        host.hold()
        shutil.rmtree(cluster.data(cluster.lost), ignore_errors=True)  # as on a new machine
        for action in (cluster.aside, cluster.readmit):
            result = action()
            assert result.returncode == 0, result.stdout + result.stderr
        snapshots.put(cluster.contact, "/registry/pods/meanwhile", b"written")
        result = cluster.join(cluster.newest_revision(), others=f"{cluster.contact.peer_url}=127.0.0.1")
        assert result.returncode == 0, result.stdout + result.stderr
        host.program("sleep", 'kill "$PPID"')  # ends the script after its first try
        assert cluster.promote().returncode != 0
        (host.programs / "sleep").unlink()
        assert cluster.learners() == [cluster.lost.peer_url], "it has caught up, but does not run"
        snapshots.put(cluster.contact, "/registry/pods/before-it-starts", b"written")
        with cluster.run(cluster.lost):
            result = cluster.promote()
            assert result.returncode == 0, result.stdout + result.stderr
            assert (cluster.learners(), len(cluster.member_ids())) == ([], 2)
            revision = cluster.newest_revision()
            assert (
                len(
                    {
                        json.loads(snapshots.hash_kv(member, revision).body)["hash"]
                        for member in (cluster.contact, cluster.lost)
                    }
                )
                == 1
            )


@ONE_SHELL
@pytest.mark.full
def test_separate_wal_is_staged_and_then_moved(host: FakeHost) -> None:
    """etcd would clear the WAL directory, including the data set aside in it. An interrupted move resumes."""
    wal = host.root / "log"
    cluster = Cluster(host, Tools(), wal=wal)
    with cluster.broken():
        before = sorted(path.name for path in wal.glob("*.wal"))
        for action in (cluster.aside, cluster.readmit):
            result = action()
            assert result.returncode == 0, result.stdout + result.stderr
        host.program("mv", 'case $2 in *.wal | *.wal/*) exit 1 ;; esac; exec /bin/mv "$@"')
        assert cluster.join(cluster.newest_revision()).returncode == 1
        assert not list(wal.glob("*.wal")) and not (host.folder / "joined").exists()
        (host.programs / "mv").unlink()
        for _ in range(2):
            result = cluster.join(cluster.newest_revision(), others="none is asked again")
            assert result.returncode == 0, result.stdout + result.stderr
        assert sorted(path.name for path in cluster.wals[1].iterdir() if path.suffix == ".wal") == before
        assert {path.name for path in wal.iterdir() if path.suffix not in (".wal", ".tmp")} == {
            cluster.wals[1].name,
            "lost+found",
        }
        revision = cluster.newest_revision()
        with cluster.run(cluster.lost):
            responses = {snapshots.hash_kv(member, revision).body for member in cluster.members}
            assert len({json.loads(body)["hash"] for body in responses}) == 1, responses


def kill_joining_etcd(staged_wal: Path) -> None:
    """Wait for the etcd that writes this WAL, and kill it."""
    deadline = time.monotonic() + 30
    while not list(staged_wal.glob("*.wal")) and time.monotonic() < deadline:
        time.sleep(0.05)
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            words = (process / "cmdline").read_bytes().split(b"\0")
            if str(staged_wal).encode() in words and words[0].startswith(b"/proc/self/fd/"):
                os.kill(int(process.name), signal.SIGKILL)


@ONE_SHELL
@pytest.mark.full
def test_leftovers_of_join_are_removed_and_old_data_stays(host: FakeHost) -> None:
    """etcd is killed before it has joined. An unlock then removes the paths that the join created."""
    wal = host.root / "log"
    cluster = Cluster(host, Tools(), wal=wal)
    staged_wal, socket = cluster.wals[2], host.root / f"data/kr-{host.run}:0"
    leftovers = [
        staged_wal,
        staged_wal.with_name(f"{staged_wal.name}.tmp"),
        socket,
        host.folder / "etcd",
        host.folder / "etcd.part",
    ]
    with cluster.broken():
        for action in (cluster.aside, cluster.readmit):
            assert action().returncode == 0
        killer = threading.Thread(target=kill_joining_etcd, args=(staged_wal,))
        killer.start()
        result = cluster.join(2**40)
        killer.join()
    assert (result.returncode, "etcd exited before it had joined" in result.stdout) == (1, True), result.stdout
    assert list(staged_wal.glob("*.wal"))
    leftovers[1].mkdir()  # kills at other moments leave the other paths
    for path in (socket, *leftovers[3:]):
        path.write_bytes(b"x")
    preserved = {path: tree(path) for path in (cluster.wals[1], host.root / "kept", wal / "lost+found")}
    undo = FakeHost(host.root, host.shell, OTHER_RUN).prepare()
    for _ in range(2):
        result = undo.act("release/remove.sh", undone=host.run, paths=leftovers)
        assert result.returncode == 0, result.stdout + result.stderr
    assert not any(path.exists() for path in leftovers)
    assert {path: tree(path) for path in preserved} == preserved
    assert sorted(path.name for path in wal.iterdir()) == sorted((cluster.wals[1].name, "lost+found"))
    for other in (host.root / f"data/kr-{OTHER_RUN}:0", host.root / f"{staged_wal.name}x.tmp"):
        assert undo.act("release/remove.sh", undone=host.run, paths=(other,)).returncode == 3


@ONE_SHELL
def test_etcdctl_is_used_if_gateway_is_disabled(host: FakeHost) -> None:
    cluster = Cluster(host, Tools(), (*NO_RECONFIG_WAIT, "--enable-grpc-gateway=false"))
    with cluster.run(cluster.contact), cluster.run(cluster.other):
        result = cluster.readmit()
        assert result.returncode == 0, result.stdout + result.stderr
        argv = [str(Tools().etcdctl), "--endpoints", cluster.contact.client_url, "member", "list"]
        listing = subprocess.run(argv, check=True, capture_output=True, text=True).stdout
    assert [line.split(", ")[1:4] for line in listing.splitlines() if cluster.lost.peer_url in line] == [
        ["unstarted", "", cluster.lost.peer_url]
    ]


@ONE_SHELL
def test_failed_joins_change_nothing_and_a_removed_member_is_added(host: FakeHost) -> None:
    cluster = Cluster(host, Tools())
    lost = cluster.lost
    with cluster.broken():
        assert cluster.join(1).returncode == 3, "the old data is not set aside"
        assert cluster.aside().returncode == 0
        (host.state / "hold").unlink()
        assert cluster.join(1).returncode == 3, "its service may start"
        host.hold()
        result = cluster.join(1, others="http://127.0.0.1:1=127.0.0.1")
        assert (result.returncode, result.stdout) == (1, "cannot get the member list from any other member\n")

        cluster.lost = Member(lost.name, lost.client_port, 1)
        result = cluster.join(1)
        assert result.returncode == 1
        assert "the other members do not list lost at http://127.0.0.1:1" in result.stdout
        assert not host.member.exists()

        cluster.lost, cluster.tools = lost, Tools(etcd=Path("/bin/false"))
        result = cluster.join(1)
        assert (result.returncode, "etcd exited before it had joined" in result.stdout) == (1, True)
        assert not (host.folder / "joined").exists()

        snapshots.call(cluster.contact, "cluster/member/remove", {"ID": cluster.member_ids()[lost.peer_url]})
        result = cluster.readmit()
        assert result.returncode == 0, result.stdout + result.stderr
        assert lost.peer_url in cluster.member_ids()


@ONE_SHELL
@pytest.mark.full
def test_etcd_adds_no_member_until_a_dead_voter_is_removed(host: FakeHost) -> None:
    """The `join-refused` check and its remedy rely on this behaviour."""
    cluster = Cluster(host, Tools(), flags=())
    contact, dead = cluster.contact, cluster.lost
    with cluster.broken():
        etcdctl = (str(cluster.tools.etcdctl), "--endpoints", contact.client_url, "member")
        add = (*etcdctl, "add", "new", "--learner", "--peer-urls", "http://127.0.0.1:1")
        assert b"unhealthy cluster" in subprocess.run(add, capture_output=True, check=False).stderr
        subprocess.run((*etcdctl, "remove", f"{int(cluster.member_ids()[dead.peer_url]):x}"), check=True)
        result = cluster.readmit()
        assert result.returncode == 0, result.stdout


@ONE_SHELL
@pytest.mark.full
def test_member_with_two_peer_urls_joins(host):
    cluster = Cluster(host, Tools())
    urls = [cluster.lost.peer_url, cluster.lost.peer_url.replace("127.0.0.1", "127.0.0.2")]
    with cluster.broken():
        cluster.aside()
        assert cluster.readmit(",".join(urls)).returncode == 0
        result = cluster.join(cluster.newest_revision(), peer_urls=",".join(urls))
        assert result.returncode == 0, result.stdout + result.stderr
        assert urls in [
            member["peerURLs"] for member in snapshots.call(cluster.contact, "cluster/member/list", {})["members"]
        ]
