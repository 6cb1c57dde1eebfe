"""Relaying a file between three hosts, each behind its own OpenSSH server, with injected failures."""

import asyncio
import hashlib
import os
import random
import shlex
import shutil
import socket
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import pytest

from harness.sshd import Sshd, login_name
from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.compression import BandwidthLimit
from orchestrator.adapters.ssh.distributor import SshFileDistributor
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.ssh.relay import RelayHost
from orchestrator.adapters.ssh.remote import SshRemote
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.model.plan import Push
from orchestrator.core.transfer import chains
from orchestrator.core.transfer.relay import Link, Relay, TransferCompression
from orchestrator.engine import transfer as transfer_module
from orchestrator.engine.transfer import TransferManager
from orchestrator.ports import PushSource
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, host, inventory
from tests.integration.ssh.waiting import until
from tests.support.watching import command_lines, started

pytestmark = pytest.mark.e2e  # the relay writes below /run

NAMES = ("one", "two", "three")
RUN = f"run-{os.getpid()}"
"""Unique, because all hosts here and any concurrent test runs share this machine's /run."""
FIRST = "1-aaaa"


def run_of(name: str) -> str:
    return f"{RUN}-{name}"


@dataclass
class RelaySite:
    """Three hosts. They share this machine's /run, so each uses its own run id.

    ``hostile`` maps a host's name to shell functions that override the product's on that host.
    """

    directory: Path
    servers: dict[str, Sshd]
    remotes: dict[str, SshRemote] = field(default_factory=dict)
    hostile: dict[str, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    progress: dict[str, list[int]] = field(default_factory=dict)

    @property
    def links(self) -> tuple[Link, ...]:
        return tuple(self.link(sender, receiver) for sender in NAMES for receiver in NAMES if sender != receiver)

    def link(self, sender: str, receiver: str) -> Link:
        server = self.servers[receiver]
        kind, key, *_ = (server.directory / "host_key.pub").read_text().split()
        return Link(
            giver=sender,
            taker=receiver,
            address="127.0.0.1",
            port=server.port,
            login=login_name(),
            keys=str(server.directory / "authorized_keys"),
            host_key=f"{kind} {key}",
        )

    def path(self, name: str) -> Path:
        return self.directory / name / run_of(name) / "snapshot.db"

    def keys(self, name: str) -> bytes:
        return (self.servers[name].directory / "authorized_keys").read_bytes()

    async def settle(self, attempt: str) -> None:
        for name, remote in self.remotes.items():
            assert (await remote.settle(run_of(name), attempt, 5)).ok

    def end(self, name: str) -> RelayHost:
        end = self.remotes[name].relay_host()
        return replace(end, functions=f"{end.functions}\n{self.hostile.get(name, '')}")

    def transfers(self, attempt: str = FIRST, *, relay: Relay | None = None, limit: float = 0) -> TransferManager:
        relay = relay or Relay(packing=TransferCompression.ZSTD, links=self.links)
        carrier = SshFileDistributor(
            {name: partial(self.end, name) for name in self.remotes}, relay, BandwidthLimit(limit)
        )
        return TransferManager(relay, carrier, attempt, self.notes.append)

    async def bring(
        self, transfers: TransferManager, source: PushSource, names: tuple[str, ...] = NAMES
    ) -> dict[str, ActionOutcome]:
        sha256 = await source.sha256(source.size_bytes)

        async def bring_to(name: str) -> ActionOutcome:
            push = Push(path=str(self.path(name)), sha256=sha256, size_bytes=source.size_bytes)
            reported = self.progress.setdefault(name, [])

            async def open_source() -> PushSource:
                return source

            return await transfers.copy_to(name, push, open_source, lambda done, total: reported.append(done))

        try:
            async with asyncio.timeout(90):
                return dict(zip(names, await asyncio.gather(*(bring_to(name) for name in names)), strict=True))
        finally:
            await transfers.close()


@pytest.fixture(scope="module")
def servers(public_directory: Path) -> Iterator[dict[str, Sshd]]:
    by_name = {name: Sshd.make(public_directory / f"relay-{name}") for name in NAMES}
    yield by_name
    for server in by_name.values():
        server.stop()


@pytest.fixture
async def site(request: pytest.FixtureRequest, servers: dict[str, Sshd], tmp_path: Path) -> AsyncIterator[RelaySite]:
    """Three connected hosts. An indirect parameter overrides some of the timeouts."""
    hosts = [host(servers[name], state=tmp_path / name, name=name, node=name) for name in NAMES]
    timeout = replace(SHORT_TIMEOUTS, **getattr(request, "param", {}))
    async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=timeout) as pool:
        site = RelaySite(tmp_path, servers)
        opened = await pool.open(NAMES)
        assert opened.failures == {}
        site.remotes.update(opened.remotes)
        await site.settle(FIRST)
        before = {name: site.keys(name) for name in NAMES}
        yield site
    await until(lambda: leftovers(tmp_path) == [])  # disconnected processes take a moment to exit
    await until(lambda: not transfer_processes(f"/run/orchestrator-{RUN}-"))
    assert {name: site.keys(name) for name in NAMES} == before, "every authorized_keys file is unchanged"


def leftovers(directory: Path) -> list[Path]:
    """Return the temporary files that a transfer should have removed."""
    paths = [path for name in NAMES for path in (directory / name).rglob("*")]
    return [path for path in paths if "relay." in str(path) or ".part" in str(path)] + [
        *Path("/run").glob(f"orchestrator-{RUN}-*")
    ]


def write_sample_file(path: Path, size_bytes: int, seed: int = 1) -> Path:
    """Write text that compresses about 5:1, like etcd's data."""
    rng = random.Random(seed)
    words = [bytes(rng.choices(range(97, 123), k=rng.randint(3, 12))) for _ in range(500)]
    with path.open("wb") as file:
        while file.tell() < size_bytes:
            file.write(b" ".join(rng.choices(words, k=2000)) + rng.randbytes(800))
        file.truncate(size_bytes)
    return path


def sha256(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def all_hosts_have(site: RelaySite, source: Path) -> bool:
    return all(sha256(site.path(name)) == sha256(source) for name in NAMES)


@pytest.mark.parametrize("packing", list(TransferCompression))
async def test_laptop_sends_once_and_every_host_gets_file(site: RelaySite, packing: TransferCompression) -> None:
    source = CountingSource(write_sample_file(site.directory / "source", 20_000_000))
    outcomes = await site.bring(site.transfers(relay=Relay(packing=packing, links=site.links)), source)
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, site.directory / "source")
    assert source.read_bytes == source.size_bytes
    assert all(reported[-1] == source.size_bytes for reported in site.progress.values())
    assert site.notes == []


class CountingSource(FileSource):
    """A source that counts the bytes read and calls ``then`` once, after ``at`` bytes."""

    def __init__(self, path: Path, at: int = 0, then: Callable[[], object] = lambda: None) -> None:
        super().__init__(path)
        self.read_bytes = 0
        self._at, self._then = at, then

    async def chunks(self, offset: int) -> AsyncIterator[bytes]:
        async for chunk in super().chunks(offset):
            self.read_bytes += len(chunk)
            yield chunk
            if self._at and self.read_bytes >= self._at:
                self._at = 0
                self._then()


async def test_host_that_already_has_file_forwards_it(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 20_000_000)
    shutil.copy(path, site.path("two"))
    source = CountingSource(path)
    outcomes = await site.bring(site.transfers(), source)
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)
    assert source.read_bytes == 0


async def test_sender_with_changed_file_is_replaced(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 3_000_000)
    changed = site.directory / "changed.db"
    changed.write_bytes(path.read_bytes()[:-1] + b"!")
    source = FileSource(path)
    push = Push(
        path=str(site.path("two")),
        sha256=sha256(path),
        size_bytes=source.size_bytes,
        source_host="one",
        source_path=str(changed),
    )

    async def open_source() -> PushSource:
        return source

    transfers = site.transfers()
    outcome = await transfers.copy_to("two", push, open_source, lambda done, total: None)
    await transfers.close()
    assert outcome.result is ActionResult.DONE
    assert sha256(site.path("two")) == sha256(path)
    assert site.notes == ["one cannot send the file to two: no intact data arrived"]


FAULTY_SENDERS = {
    "other bytes": """record_and_exec='case $2 in ssh) shift; tr a b | "$@"; exit ;; esac; '$record_and_exec""",
    "nothing": (
        """record_and_exec='case $2 in ssh) shift; cat >/dev/null; "$@" </dev/null; exit ;; esac; '$record_and_exec"""
    ),
    "failures without end": "forward() { while echo forwarded 1 no; do sleep 0.01; done; }",
    "progress without end": "forward() { while echo at 1; do sleep 0.1; done; }",
}


@pytest.mark.parametrize("fault", FAULTY_SENDERS)
async def test_faulty_sender_is_reported_and_bypassed(
    site: RelaySite, fault: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transfer_module, "STALL_TIMEOUT_S", 5.0)
    path = write_sample_file(site.directory / "source", 3_000_000)
    site.hostile["one"] = FAULTY_SENDERS[fault]
    relay = Relay(packing=TransferCompression.NONE, links=site.links)
    outcomes = await site.bring(site.transfers(relay=relay), FileSource(path), NAMES[:2])
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert sha256(site.path("two")) == sha256(path)
    assert len([note for note in site.notes if note.startswith("one cannot send the file to two: ")]) == 1, site.notes


async def test_faulty_sender_is_reported_even_if_replaced_immediately(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 3_000_000)
    ends_last = 'complete_file() { sleep 1 && mv "$6" "$4" && echo whole; }'
    site.hostile["two"] = f"{FAULTY_SENDERS['other bytes']}\n{ends_last}"
    await site.bring(site.transfers(relay=Relay(packing=TransferCompression.NONE, links=site.links)), FileSource(path))
    assert all_hosts_have(site, path)
    assert site.notes == ["two cannot send the file to three: no intact data arrived"]


@pytest.mark.parametrize("flood", ["yes >&2", "cat /dev/zero"])
@pytest.mark.full
async def test_flooding_host_does_not_block_others(
    site: RelaySite, flood: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orchestrator.adapters.ssh.relay.READY_S", 8.0)
    monkeypatch.setattr(transfer_module, "MAX_TRIES", 2)
    monkeypatch.setattr(transfer_module, "STALL_TIMEOUT_S", 30.0)
    path = write_sample_file(site.directory / "source", 3_000_000)
    site.hostile["two"] = f"receive_file() {{ {flood}; }}"
    outcomes = await site.bring(site.transfers(), FileSource(path), NAMES[:2])
    assert {name: outcome.result for name, outcome in outcomes.items()} == {
        "one": ActionResult.DONE,
        "two": ActionResult.LOST,
    }
    for part in site.path("two").parent.glob("*.part.*"):
        part.unlink()  # left for another attempt to resume from


async def test_transfer_interrupted_after_last_byte_is_completed(site: RelaySite) -> None:
    source = CountingSource(write_sample_file(site.directory / "source", 3_000_000))
    shutil.copy(site.directory / "source", f"{site.path('one')}.part.0-zzzz.0")
    outcomes = await site.bring(site.transfers(), source, NAMES[:1])
    assert outcomes["one"].result is ActionResult.DONE, outcomes
    assert (sha256(site.path("one")), source.read_bytes) == (sha256(site.directory / "source"), 0)


async def test_file_with_wrong_sha256_is_refused(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 3_000_000)
    push = Push(path=str(site.path("one")), sha256="0" * 64, size_bytes=3_000_000)

    async def open_source() -> PushSource:
        return FileSource(path)

    transfers = site.transfers()
    outcome = await transfers.copy_to("one", push, open_source, lambda done, total: None)
    await transfers.close()
    assert outcome.result is ActionResult.FAILED and sha256(path) in outcome.detail
    for part in site.path("one").parent.glob("*.part.*"):
        part.unlink()  # left for another attempt to resume from


async def test_without_links_each_host_gets_file_from_laptop(site: RelaySite) -> None:
    source = CountingSource(write_sample_file(site.directory / "source", 5_000_000))
    outcomes = await site.bring(site.transfers(relay=Relay(packing=TransferCompression.GZIP)), source)
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, site.directory / "source")
    assert source.read_bytes == 3 * source.size_bytes


async def test_nothing_is_relayed_to_host_with_unexpected_key(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 5_000_000)
    wrong_key = site.link("one", "two").host_key
    links = tuple(
        link.model_copy(update={"host_key": wrong_key}) if link.taker == "three" else link for link in site.links
    )
    outcomes = await site.bring(
        site.transfers(relay=Relay(packing=TransferCompression.ZSTD, links=links)), FileSource(path)
    )
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)
    assert any("three" in note and "erification failed" in note for note in site.notes), site.notes


async def test_receiver_that_cannot_listen_reports_its_own_reason(site: RelaySite) -> None:
    """The sender could report only 'Permission denied (publickey)'."""
    path = write_sample_file(site.directory / "source", 3_000_000)
    links = tuple(
        link.model_copy(update={"keys": "/dev/null/x"}) if link.taker == "two" else link for link in site.links
    )
    outcomes = await site.bring(
        site.transfers(relay=Relay(packing=TransferCompression.GZIP, links=links)), FileSource(path)
    )
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)
    assert any("to two: two is not ready: " in note and "cannot add a line" in note for note in site.notes), site.notes
    assert not any("Permission denied" in note for note in site.notes), site.notes


def first_reader_hangs(site: RelaySite, after_bytes: int) -> str:
    """Return shell code that makes a host's first try stop reading. With 0 bytes, it never opens the pipe."""
    read = f'exec <"$0"; head -c {after_bytes};' if after_bytes else ""
    hang = f"""set -- "$1" sh -c {shlex.quote(f"{read} exec sleep 60")} "$3" """
    hook = f"case $1 in */reader) mkdir {site.directory}/hung 2>/dev/null && {hang};; esac; "
    return f"record_and_exec={shlex.quote(hook)}$record_and_exec"


async def test_slow_host_does_not_delay_others(site: RelaySite, monkeypatch: pytest.MonkeyPatch) -> None:
    path = write_sample_file(site.directory / "source", 20_000_000)
    monkeypatch.setattr(chains, "LATE_S", 3.0)
    monkeypatch.setattr(chains, "LATE_FRACTION", 0.0)
    site.hostile["two"] = first_reader_hangs(site, after_bytes=1_000_000)
    source = CountingSource(path)
    outcomes = await site.bring(site.transfers(), source)
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)
    assert site.notes == ["two is slow, and no longer sends to others"]
    assert source.read_bytes == source.size_bytes, "the rest came from a master"


async def test_sender_does_not_wait_forever_for_a_pipe_that_nobody_opened(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 3_000_000)
    site.hostile["two"] = first_reader_hangs(site, after_bytes=0)
    await site.bring(site.transfers(), FileSource(path))
    assert all_hosts_have(site, path)
    await until(lambda: not transfer_processes(f"/run/orchestrator-{run_of('two')}"))


async def test_hanging_sender_is_replaced(site: RelaySite, monkeypatch: pytest.MonkeyPatch) -> None:
    path = write_sample_file(site.directory / "source", 3_000_000)
    monkeypatch.setattr(transfer_module, "STALL_TIMEOUT_S", 6.0)
    monkeypatch.setattr(chains, "LATE_S", 60.0)  # otherwise the sender would be classed as slow first
    listening = socket.create_server(("127.0.0.1", 0))  # accepts the connection and never responds
    dead = site.link("one", "two").model_copy(update={"port": listening.getsockname()[1]})
    links = tuple(dead if (link.giver, link.taker) == ("one", "two") else link for link in site.links)
    outcomes = await site.bring(
        site.transfers(relay=Relay(packing=TransferCompression.ZSTD, links=links)), FileSource(path)
    )
    listening.close()
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)
    assert any(note == "one cannot send the file to two: no data for 6 s" for note in site.notes), site.notes


async def test_interrupted_transfer_resends_little(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 40_000_000)
    source = CountingSource(path, 20_000_000, site.servers["one"].kill_sessions)
    outcomes = await site.bring(site.transfers(limit=4_000_000), source)
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)
    assert source.read_bytes <= 1.15 * source.size_bytes  # includes bytes compressed ahead or lost in flight


@pytest.mark.parametrize("site", [{"reconnect_s": 2}], ids=["impatient"], indirect=True)
@pytest.mark.full
async def test_dead_host_in_the_middle_does_not_stop_others(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 30_000_000)

    def die() -> None:
        site.servers["two"].stop()

    outcomes = await site.bring(site.transfers(limit=4_000_000), CountingSource(path, 15_000_000, die))
    site.servers["two"].start()
    assert {name: outcome.result for name, outcome in outcomes.items()} == {
        "one": ActionResult.DONE,
        "two": ActionResult.LOST,
        "three": ActionResult.DONE,
    }
    assert sha256(site.path("one")) == sha256(site.path("three")) == sha256(path)
    await asyncio.sleep(1)
    await site.settle("2-bbbb")
    outcomes = await site.bring(site.transfers("2-bbbb"), FileSource(path))
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    assert all_hosts_have(site, path)


async def test_byte_changed_on_one_host_does_not_reach_the_next(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 30_000_000)

    def flip() -> None:
        for part in (site.directory / "two").rglob("snapshot.db.part.*"):
            with part.open("r+b") as file:
                file.seek(1000)
                file.write(b"?!")

    outcomes = await site.bring(site.transfers(limit=4_000_000), CountingSource(path, 20_000_000, flip))
    assert {outcome.result for outcome in outcomes.values()} == {ActionResult.DONE}
    # The checksum covers the stream. The barrier hashes the file on disk again after the final rename.
    assert sha256(site.path("one")) == sha256(site.path("three")) == sha256(path)


async def test_dead_laptop_leaves_no_key_and_no_process(site: RelaySite) -> None:
    path = write_sample_file(site.directory / "source", 60_000_000)
    transfers = site.transfers(limit=2_000_000)
    task = asyncio.create_task(site.bring(transfers, FileSource(path)))
    while not all(any(done > 5_000_000 for done in site.progress.get(name, ())) for name in NAMES):
        await asyncio.sleep(0.1)
    await until(lambda: all(b"orchestrator" not in site.keys(name) for name in NAMES))  # progress is reported first
    assert max(map(max, site.progress.values())) < 60_000_000, "keys are authorized only while connecting"
    for name in NAMES:
        site.servers[name].kill_sessions()
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    # Processes that have lost their laptop exit on their own.
    await until(lambda: not transfer_processes(f"orchestrator-{RUN}", str(site.directory)))
    await site.settle("2-bbbb")
    source = CountingSource(path)
    assert {outcome.result for outcome in (await site.bring(site.transfers("2-bbbb"), source)).values()} == {
        ActionResult.DONE
    }
    assert all_hosts_have(site, path)
    assert 0 < source.read_bytes < source.size_bytes


async def test_settle_removes_leftovers_of_crash(site: RelaySite) -> None:
    run = site.directory / "one" / run_of("one")
    pipes = Path(f"/run/orchestrator-{run.name}.1-aaaa-7")
    keys = site.servers["one"].directory / "authorized_keys"
    before = keys.read_bytes()
    keys.write_bytes(
        before + f'restrict,command="exec cat >/run/x" ssh-ed25519 AAAA orchestrator-{run.name}\n'.encode()
    )
    (run / "relay.keys").write_text(f"{login_name()} {keys}\n")
    (run / "relay.1-aaaa-7").mkdir()
    (run / "relay.1-aaaa-7" / "key").write_text("secret")
    pipes.mkdir()
    os.mkfifo(pipes / "pipe")
    with started(["sh", "-c", f"exec cat </dev/null >{pipes}/pipe"]) as sender:
        await until(lambda: "(sh) S" in Path(f"/proc/{sender.pid}/stat").read_text())  # waits for a reader
        await site.settle("2-bbbb")
        await until(lambda: sender.poll() is not None)
    assert keys.read_bytes() == before
    assert not list(run.glob("relay*")) and not pipes.exists()


def transfer_processes(*markers: str) -> list[str]:
    """Return the command lines that contain one of the markers, except those of heartbeats."""
    return [
        line[-500:]
        for line in command_lines()
        if any(marker in line for marker in markers) and "-heartbeat" not in line
    ]
