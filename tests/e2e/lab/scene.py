"""The setup of a fault test (a lab with writes after its backup, and two laptops) and assertions on its outcome."""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from harness.commands import wait
from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from harness.laptop import FinishedCommand, Laptop, Process
from harness.snapshots import PREFIX
from tests.e2e.lab import truth
from tests.e2e.lab.truth import Backup

LATER = f"{PREFIX}configmaps/namespace-later/"
KNOWN = f"{PREFIX}configmaps/"
BALLAST_MIB = 500


@dataclass(slots=True)
class Scene:
    """The state of one fault test.

    ``known`` maps each key in the backup to the sha256 of its value. ``before`` does so for the keys before the fault.
    """

    lab: Lab
    laptop: Laptop
    other: Laptop
    backup: Backup
    inventory: Path
    known: dict[str, str]
    before: dict[str, str] = field(default_factory=dict)
    hosts_files: dict[str, str] = field(default_factory=dict)
    old_id: str = ""

    def write_after_backup(self) -> None:
        """Write more data to the cluster after its backup."""
        for number in range(20):
            self.lab.put(f"{LATER}object-{number}", "written after the backup")
        self.before, self.old_id = truth.value_digests(self.lab, KNOWN), self.lab.hashkv(MASTERS[0].name).cluster_id
        self.hosts_files = truth.hosts_files(self.lab)

    def add_ballast(self, host: str) -> None:
        """Add a large file to the master's data. Copying and hashing it takes seconds, so a fault can hit mid-step."""
        path = f"{DATA}/member/snap/ballast"
        self.lab.exec(host, ["sh", "-c", f"head -c {BALLAST_MIB}M /dev/urandom >{path} && sync {path}"])

    @property
    def restore(self) -> tuple[str | Path, ...]:
        arguments = ("--snapshot", self.backup.path, "--override", "quorum-healthy", "--confirm", "lab")
        return ("restore", "-i", self.inventory, *arguments)

    def resuming(self) -> tuple[str | Path, ...]:
        """Expire the holder's heartbeat, and return the arguments that resume its run."""
        truth.expire_heartbeat(self.lab)
        return ("resume", "--confirm", "lab", "-i", self.inventory)

    def start_until(self, words: str, *arguments: str | Path) -> contextlib.AbstractContextManager[Process]:
        """Start a command on the first laptop, and wait until it prints the text."""

        @contextlib.contextmanager
        def started() -> Iterator[Process]:
            with self.laptop.start(*arguments) as process:
                process.until(words)
                yield process

        return started()

    def resume(self, *arguments: str | Path) -> FinishedCommand:
        """Expire the first laptop's heartbeat, then resume from another laptop."""
        return self.other.run(*self.resuming(), *arguments)

    def assert_restored(self, without: tuple[str, ...] = ()) -> None:
        """Assert that the restore is complete and that `finish` deletes everything except the evidence."""
        masters = [master for master in MASTERS if master.name not in without]
        restored = truth.as_restored(self.lab, self.backup, masters[0].name)
        hashes = {self.lab.hashkv(master.name, restored.revision) for master in masters}
        assert {hashkv.hash for hashkv in hashes} == {restored.hash}
        assert len({(hashkv.compact_revision, hashkv.cluster_id) for hashkv in hashes}) == 1
        assert truth.value_digests(self.lab, KNOWN) == self.known, "the keys are exactly those of the backup"
        assert truth.leftovers(self.lab, without) == []
        if not without:
            assert truth.hosts_files(self.lab) == self.hosts_files
            self.finish()

    def finish(self) -> None:
        """Run `finish`. Assert that only evidence and the safety snapshot remain, and no other bootable data."""
        first = MASTERS[0].name
        run = max(
            name
            for name in truth.runs(self.lab)
            if "0" in truth.exit_statuses(self.lab, first, name, "claim.take").values()
        )
        finished = self.other.run("finish", "-i", self.inventory, run, "--confirm", "lab")
        assert finished.code == 0, finished
        assert truth.remaining_data(self.lab) == []

    def assert_as_before(self) -> None:
        """Assert that every member runs on its old data again."""
        assert truth.value_digests(self.lab, KNOWN) == self.before
        (hashkv,) = truth.hashes(self.lab)
        assert hashkv.cluster_id == self.old_id
        assert truth.leftovers(self.lab) == []
        assert truth.hosts_files(self.lab) == self.hosts_files
        rolled_back = [path for path in truth.remaining_data(self.lab) if ".kr-" in path]
        if rolled_back:  # the restored data stays until `finish`
            self.finish()
        assert truth.remaining_data(self.lab) == []

    def assert_down(self, host: str) -> None:
        """Assert that all stopped services are still down on the master."""
        booted = ["systemctl", "is-system-running", "--wait"]
        wait(lambda: self.lab.succeeds(host, ["systemctl", "is-active", "--quiet", "sysinit.target"]), f"{host} booted")
        self.lab.succeeds(host, ["timeout", "20", *booted])
        assert set(truth.active(self.lab, host, (*truth.SERVICES, "docker.socket"))) == {"inactive"}, host
        assert not self.lab.succeeds(host, ["sh", "-c", "ps ax | grep -q '[e]tcd --listen'"]), host

    def run_later(self, host: str, seconds: float, command: str) -> None:
        """Run a repair command on the host after a delay, even if the test fails."""
        line = f"setsid sh -c 'sleep {seconds}; {command}' >/dev/null 2>&1 &"
        self.lab.exec(host, ["sh", "-c", line])


def verified_hash_of(ended: FinishedCommand) -> dict[str, str]:
    assert ended.code == 0, ended
    verified_hash: dict[str, str] = json.loads(ended.out)["proof"]
    return verified_hash
