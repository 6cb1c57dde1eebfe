"""Bad input gives one `error:` line, one `next:` line and the right exit code, and changes nothing on any host.

Most cases request and confirm a complete restore, so a missing check would be noticed. Input that is refused without
a host (options, inventories, snapshots) is tested in the cheaper tiers.
"""

import contextlib
import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from tests.e2e.lab import traces, truth
from tests.e2e.lab.truth import Backup

FIRST, SECOND, THIRD = (master.name for master in MASTERS)
COPY = "/root/manifests"
DAEMON = "/etc/docker/daemon.json"
SMALL = "/mnt/small"
OTHER_KEY = "SHA256:" + "A" * 43
THEIR_RUN, THEIR_LAPTOP = "20260102t030405z-beef", "eve@elsewhere"
CLAIM = {
    "format": 1,
    "run": THEIR_RUN,
    "attempt": "1-c0ffee",
    "laptop": THEIR_LAPTOP,
    "plan_sha256": "0" * 64,
    "taken_at_utc": "2026-01-02T03:04:05Z",
}

Document = Any  # an inventory, as parsed from YAML


@dataclass(slots=True)
class Context:
    """The fixtures and helpers that a case can use."""

    lab: Lab
    laptop: Laptop
    backup: Backup
    folder: Path
    inventory: Callable[[Callable[[Document], object]], Path]

    def restore(self, inventory: Path | None = None) -> tuple[str | Path, ...]:
        """Return the arguments of a restore that only a preflight check can stop."""
        where = ("-i", inventory or self.lab.inventory, "--snapshot", self.backup.path)
        return ("restore", *where, "--override", "quorum-healthy", "--confirm", "lab")

    def with_inventory(self, change: Callable[[Document], object]) -> tuple[str | Path, ...]:
        return self.restore(self.inventory(change))

    @contextlib.contextmanager
    def shell(self, host: str, prepare: str, undo: str) -> Iterator[None]:
        """Run a command on a host, and undo it after the case."""
        self.lab.exec(host, ["sh", "-c", prepare])
        try:
            yield
        finally:
            self.lab.exec(host, ["sh", "-c", undo])


COMMANDS = ("orchestrator ", "ls -l ", "${EDITOR:-vi} ")
"""The prefixes of valid `next:` lines, which must be commands. Some errors have no next step."""

Words = tuple[str | Path, ...]
Arrange = Callable[[Context], contextlib.AbstractContextManager[object]]


def no_setup(_: Context) -> contextlib.AbstractContextManager[object]:
    """Leave all hosts unchanged."""
    return contextlib.nullcontext()


@dataclass(frozen=True, slots=True)
class Case:
    """A command, its expected exit code, and the names that its error must contain. ``arrange`` prepares a host."""

    name: str
    exit_code: int
    names: tuple[str, ...]
    words: Callable[[Context], Words]
    arrange: Arrange = no_setup


def master(document: Document, name: str) -> Document:
    return document["masters"]["hosts"][name]


def block_ssh(ctx: Context) -> contextlib.AbstractContextManager[object]:
    """Drop all packets to a host's sshd, as if a firewall blocks it."""
    rule = "INPUT -p tcp --dport 22 -j DROP"
    return ctx.shell(SECOND, f"iptables -I {rule}", f"iptables -D {rule}")


def without_password(ctx: Context) -> contextlib.AbstractContextManager[object]:
    ctx.laptop.sudo_password = None
    return contextlib.nullcontext()


def wrong_password(ctx: Context) -> contextlib.AbstractContextManager[object]:
    ctx.laptop.sudo_password = ctx.folder / "wrong"
    ctx.laptop.sudo_password.touch(mode=0o600)
    ctx.laptop.sudo_password.write_text("wrong\n")
    return contextlib.nullcontext()


def claimed(ctx: Context) -> contextlib.AbstractContextManager[object]:
    run_lock = (
        f"mkdir -p -m 700 {truth.STATE} && echo '{json.dumps(CLAIM, separators=(',', ':'))}' >{truth.STATE}/claim"
    )
    return ctx.shell(SECOND, run_lock, f"rm -r {truth.STATE}")


def copied_manifests(change: str) -> Arrange:
    """Copy the first master's manifests and modify the copy, which kubelet does not read."""
    prepare = f"cp -r /etc/kubernetes/manifests {COPY} && {change.format(f'{COPY}/etcd.manifest')}"
    return lambda ctx: ctx.shell(FIRST, prepare, f"rm -r {COPY}")


def inventory_with_copied_manifests(ctx: Context) -> Path:
    return ctx.inventory(lambda document: master(document, FIRST).update(paths={"manifests": COPY}))


def apply_stale_plan(ctx: Context) -> Words:
    """Save a plan, and change a manifest afterwards."""
    inventory, plan = inventory_with_copied_manifests(ctx), ctx.folder / "saved.plan"
    planned = ctx.laptop.run("plan", *ctx.restore(inventory)[1:-2], "-o", plan)
    assert planned.code == 0, planned
    ctx.lab.exec(FIRST, ["sh", "-c", f"echo '# touched' >>{COPY}/etcd.manifest"])
    return ("apply", plan, "-i", inventory, "--confirm", "lab")


CONNECTIVITY = [
    Case("nobody listens", 4, (SECOND,), lambda ctx: ctx.with_inventory(
        lambda doc: master(doc, SECOND).update(port=2222))),
    Case("a silent host", 4, (SECOND,), Context.restore, block_ssh),
    Case("another host key", 4, (SECOND, "key"), lambda ctx: ctx.with_inventory(
        lambda doc: master(doc, SECOND).update(host_key=[OTHER_KEY]))),
    Case("login refused", 12, (SECOND,), lambda ctx: ctx.with_inventory(
        lambda doc: master(doc, SECOND).update(user="nobody-here"))),
    Case("no sudo password", 12, (THIRD, "sudo"), Context.restore, without_password),
    Case("wrong sudo password", 12, (THIRD, "sudo"), Context.restore, wrong_password),
]  # fmt: skip
CHECKS = [
    Case("disk too small", 3, (FIRST, SMALL, "MiB"),
         lambda ctx: ctx.with_inventory(
             lambda doc: master(doc, FIRST).update(paths={"state": f"{SMALL}/orchestrator"})),
         lambda ctx: ctx.shell(FIRST, f"mkdir {SMALL} && mount -t tmpfs -o size=8m tmpfs {SMALL}",
                               f"umount {SMALL} && rmdir {SMALL}")),
    Case("two data volumes", 3, (FIRST, DATA, "/mnt/other"), Context.restore,
         lambda ctx: ctx.shell(FIRST, f"sed -i 's|{DATA}|/mnt/other|' /etc/kublr/daemon.yaml",
                               f"sed -i 's|/mnt/other|{DATA}|' /etc/kublr/daemon.yaml")),
    Case("a master left out", 3, ("etcd0",), lambda ctx: ctx.with_inventory(
        lambda doc: doc["masters"]["hosts"].pop(THIRD))),
    Case("another peer URL", 3, ("peer URL",), lambda ctx: ctx.restore(inventory_with_copied_manifests(ctx)),
         copied_manifests("sed -i 's|etcd1.kublr.local:2380|etcd1.kublr.local:2390|' {}")),
    Case("a name that leads elsewhere", 3, ("etcd1.kublr.local", "192.0.2.1"), Context.restore,
         lambda ctx: ctx.shell(SECOND, "cp /etc/hosts /root/hosts && echo 192.0.2.1 etcd1.kublr.local >>/etc/hosts",
                               "cat /root/hosts >/etc/hosts && rm /root/hosts")),
    Case("containers that outlive Docker", 3, ("live-restore", SECOND), Context.restore,
         lambda ctx: ctx.shell(SECOND, f"cp {DAEMON} /root/ && sed -i 's|{{|{{\"live-restore\": true, |' {DAEMON}",
                               f"cat /root/daemon.json >{DAEMON} && rm /root/daemon.json")),
    Case("a log apart from its data", 3, ("wal-dir", "/mnt/wal"),
         lambda ctx: ctx.restore(inventory_with_copied_manifests(ctx)),
         copied_manifests("sed -i 's|^    args:|&\\n    - --wal-dir=/mnt/wal|' {}")),
    Case("a healthy quorum", 3, ("quorum",), lambda ctx: tuple(
        word for word in ctx.restore() if word not in ("--override", "quorum-healthy"))),
]  # fmt: skip
RUNS = [
    Case("held by somebody else", 11, (SECOND, THEIR_RUN, THEIR_LAPTOP), Context.restore, claimed),
    Case("nobody to ask", 5, ("confirmed",), lambda ctx: ctx.restore()[:-2]),
    Case("no such run", 64, (THEIR_RUN,), lambda ctx: ("status", "-i", ctx.lab.inventory, THEIR_RUN)),
    Case("a stale plan", 5, ("stale", FIRST, "manifest"), apply_stale_plan, copied_manifests("true {}")),
]
CASES = [*CONNECTIVITY, *CHECKS, *RUNS]


@pytest.fixture(scope="module")
def untouched(lab: Lab, backup: Backup) -> traces.Traces:
    """The hosts' files before the first case. All cases share one lab, and none may change it."""
    lab.reset()
    return traces.record_files(lab)


@pytest.fixture
def ctx(lab: Lab, laptop: Laptop, backup: Backup, tmp_path: Path, inventory: Callable[..., Path]) -> Context:
    return Context(lab, laptop, backup, tmp_path, inventory)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_bad_input_is_rejected_without_changes(case: Case, ctx: Context, untouched: traces.Traces) -> None:
    with case.arrange(ctx):
        words = case.words(ctx)
        before = traces.record_files(ctx.lab) if case.arrange is not no_setup else untouched
        ended = ctx.laptop.run(*words)
        assert ended.code == case.exit_code, ended
        for name in case.names:
            assert name in ended.error, f"{name!r} is not named:\n{ended}"
        assert re.search(r"^next: ", ended.err, re.MULTILINE) is None or ended.next_step.startswith(COMMANDS)
        assert before.changed_files(traces.record_files(ctx.lab)) == []
