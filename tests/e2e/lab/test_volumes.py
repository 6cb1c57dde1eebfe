"""Persistent volumes between commit and start: a hook on the masters, and a hook on the laptop."""

import json
import re
import signal
import stat
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.commands import each, wait
from harness.kubernetes_objects import volume_bytes
from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from harness.snapshots import PREFIX
from orchestrator.core.inventory.inventory import Inventory
from tests.e2e.lab import truth
from tests.e2e.lab.truth import STATE, Backup

HOOK, UNDO, HOOK_OUTPUT = "/opt/put-volumes-back", "/opt/take-volumes-back", "/root/volumes-hook"
HOOK_SCRIPT = f"""#!/bin/sh
mkdir {HOOK_OUTPUT} || exit 1
env | grep '^ORCHESTRATOR_' >{HOOK_OUTPUT}/environment
cp "$ORCHESTRATOR_FACTS" {HOOK_OUTPUT}/facts
{{ echo "$# $1"; id -u; readlink /proc/$$/fd/0; systemctl is-active kublr kublr-kubelet docker; }} >{HOOK_OUTPUT}/seen
[ ! -e {HOOK_OUTPUT}-fails ] || {{ echo 'no volume of that name' >&2; exit 3; }}
sleep 1
setsid sleep 300 >/dev/null 2>&1 &
"""
"""A hook that leaves a daemon running, as a mount helper may. The product must not wait for the daemon."""
UNDO_SCRIPT = f"""#!/bin/sh
echo "$ORCHESTRATOR_KIND of $ORCHESTRATOR_UNDOES on $ORCHESTRATOR_HOST" >>{HOOK_OUTPUT}/undone
"""
VOLUME = {"persistentvolumes/pv-1": volume_bytes("pv-1", "ebs.csi.aws.com", "vol-0a", ("shop", "data"))}
QUORUM = ("--override", "quorum-healthy")
MakeInventory = Callable[[dict[str, Any]], Path]


@pytest.fixture
def with_hook(inventory: Callable[..., Path]) -> MakeInventory:
    """A factory for inventories with the given volumes policy and no worker restarts."""

    def make(volumes: dict[str, Any]) -> Path:
        return inventory(
            lambda document: document.update(policies={"volumes": volumes, "workers": {"restart": "none"}})
        )

    return make


@pytest.fixture
def hooked(fresh: Lab) -> Iterator[Lab]:
    """The lab, with the hook and its undo script installed on the masters."""
    each(MASTERS, lambda host: install_hooks(fresh, host.name))
    yield fresh
    each(
        MASTERS,
        lambda host: fresh.exec(host.name, ["sh", "-c", f"rm -rf {HOOK} {UNDO} {HOOK_OUTPUT}*; pkill -x sleep; :"]),
    )


def install_hooks(lab: Lab, host: str) -> None:
    lab.exec(host, ["sh", "-c", f"cat >{HOOK} && chmod 755 {HOOK}"], HOOK_SCRIPT.encode())
    lab.exec(host, ["sh", "-c", f"cat >{UNDO} && chmod 755 {UNDO}"], UNDO_SCRIPT.encode())


def restore(inventory: Path, backup: Backup) -> tuple[str | Path, ...]:
    return ("restore", "-i", inventory, "--snapshot", backup.path, *QUORUM, "--confirm", "lab")


def assert_restored(lab: Lab, backup: Backup) -> None:
    truth.assert_hash_is_restored(lab, backup)
    assert truth.leftovers(lab) == []


def assert_down(lab: Lab) -> None:
    for master in MASTERS:
        assert truth.active(lab, master.name) == ["inactive"] * 3, f"{master.name} is held down"


# --- on the masters ---------------------------------------------------------------------------------------


def test_abort_undoes_hook_that_failed_on_one_master(
    hooked: Lab, laptop: Laptop, other_laptop: Laptop, with_hook: MakeInventory, tmp_path: Path
) -> None:
    """The aborting laptop crashes while the undo hooks run. Each undo hook still runs only once."""
    before = truth.value_digests(hooked, f"{PREFIX}configmaps/")
    for key, value in VOLUME.items():
        hooked.etcdctl("put", f"{PREFIX}{key}", stdin=value)
    backup = truth.back_up(hooked, tmp_path / "backup.db")
    assert_missing_hook_is_detected_before_any_change(hooked, laptop, backup, with_hook)
    hook_inventory = with_hook({"hook": [HOOK, "two words"], "on": "masters", "undo": [UNDO], "timeout_s": 60})
    shown = laptop.run("plan", "-i", hook_inventory, "--snapshot", backup.path, *QUORUM, "--steps")
    words = " ".join(shown.out.split())
    assert f"{HOOK} 'two words'" in words and "ORCHESTRATOR_SNAPSHOT_SHA256" in words, shown
    assert "pv-1 (ebs.csi.aws.com vol-0a, PVC shop/data)" in words, shown
    hooked.exec(MASTERS[1].name, ["touch", f"{HOOK_OUTPUT}-fails"])

    failed = laptop.run(*restore(hook_inventory, backup))

    assert failed.code == 10, failed
    assert re.search(rf"{MASTERS[1].name}: run .*: failed \(exit 3\): no volume of that name", failed.error, re.DOTALL)
    assert "`resume` runs it again" in failed.error and "--volumes-done" in failed.error
    assert_down(hooked)
    assert_hooks_received_run_facts(hooked, backup)
    (run,) = truth.runs(hooked)
    statuses = [list(truth.exit_statuses(hooked, master.name, run, "volumes.hook").values()) for master in MASTERS]
    assert statuses == [["0"], ["3"], ["0"]]
    other_laptop.crash_at("volumes.undo acting", "abort", "-i", hook_inventory, "--confirm", "lab")
    truth.expire_heartbeat(hooked)
    resumed = laptop.run("resume", "--confirm", "lab", "-i", hook_inventory)
    assert resumed.code == 0, resumed
    for master in MASTERS:
        undone = hooked.exec(master.name, ["cat", f"{HOOK_OUTPUT}/undone"]).splitlines()
        assert undone == [f"abort of {run} on {master.name}"]
    assert truth.value_digests(hooked, f"{PREFIX}configmaps/") == before
    assert truth.leftovers(hooked) == []


def assert_hooks_received_run_facts(lab: Lab, backup: Backup) -> None:
    (run,) = truth.runs(lab)
    sha256 = truth.digest(backup.path.read_bytes())
    for master in MASTERS:
        env_text = lab.exec(master.name, ["cat", f"{HOOK_OUTPUT}/environment"])
        variables = dict(line.split("=", 1) for line in env_text.splitlines())
        taken = variables.pop("ORCHESTRATOR_SNAPSHOT_TAKEN_UTC")
        assert taken.startswith("20") and taken.endswith("Z"), "the lab's Nodes renew their leases"
        assert variables == {
            "ORCHESTRATOR_KIND": "restore",
            "ORCHESTRATOR_RUN": run,
            "ORCHESTRATOR_CLUSTER": "lab",
            "ORCHESTRATOR_MASTERS": " ".join(host.name for host in MASTERS),
            "ORCHESTRATOR_REVISION": str(backup.revision),
            "ORCHESTRATOR_SNAPSHOT_SHA256": sha256,
            "ORCHESTRATOR_HOST": master.name,
            "ORCHESTRATOR_NODE": master.name,
            "ORCHESTRATOR_MEMBER": master.member,
            "ORCHESTRATOR_DATA": DATA,
            "ORCHESTRATOR_FACTS": f"{STATE}/{run}/plan.json",
        }
        facts = json.loads(lab.exec(master.name, ["cat", f"{HOOK_OUTPUT}/facts"]))
        assert [volume["handle"] for volume in facts["volumes"] if volume["name"] == "pv-1"] == ["vol-0a"]
        seen = lab.exec(master.name, ["cat", f"{HOOK_OUTPUT}/seen"]).split("\n")
        assert seen[:6] == ["1 two words", "0", "/dev/null", "inactive", "inactive", "inactive"]


def assert_missing_hook_is_detected_before_any_change(
    lab: Lab, laptop: Laptop, backup: Backup, with_hook: MakeInventory
) -> None:
    for location, words in (
        ("masters", "is not an executable program on this host"),
        ("laptop", "is not an executable program on this laptop"),
    ):
        refused = laptop.run(*restore(with_hook({"hook": ["/opt/absent"], "on": location}), backup))
        assert refused.code == 3, refused
        assert "volumes-hook" in refused.error and words in refused.error, refused
    assert truth.active(lab, MASTERS[0].name) == ["active"] * 3


# --- on the laptop ----------------------------------------------------------------------------------------


def write_laptop_hook(tmp_path: Path, *lines: str) -> Path:
    """Write a hook that appends a line to the file `ran` on each call, and then runs the given lines."""
    path = tmp_path / "hook"
    path.write_text("\n".join(("#!/bin/sh", f'echo "$ORCHESTRATOR_FACTS" >>{tmp_path}/ran', *lines, "")))
    path.chmod(0o755)
    return path


def hook_runs(tmp_path: Path) -> list[str]:
    path = tmp_path / "ran"
    return path.read_text().splitlines() if path.exists() else []


def test_resume_reruns_failed_laptop_hook(
    fresh: Lab, laptop: Laptop, other_laptop: Laptop, backup: Backup, with_hook: MakeInventory, tmp_path: Path
) -> None:
    """Ctrl-C during the second call waits for the hook and keeps its result, so there is no third call."""
    fail_once = f"[ $(wc -l <{tmp_path}/ran) -gt 1 ] || {{ echo 'the storage does not answer'; exit 7; }}"
    hook = write_laptop_hook(tmp_path, fail_once, "sleep 4", f"echo >{tmp_path}/ended")
    hook_inventory = with_hook({"hook": [str(hook)], "on": "laptop"})

    failed = laptop.run(*restore(hook_inventory, backup))

    assert failed.code == 10, failed
    assert "failed (exit 7): the storage does not answer" in failed.error
    assert "`resume` runs it again" in failed.error
    assert_down(fresh)
    (run,) = truth.runs(fresh)
    for master in MASTERS:
        assert list(truth.exit_statuses(fresh, master.name, run, "volumes.hook").values()) == ["7"], (
            "every master records the exit status"
        )
    resume = ("resume", "--confirm", "lab", "-i", hook_inventory)
    with other_laptop.start(*resume) as process:
        wait(lambda: len(hook_runs(tmp_path)) == 2, "second call of the hook")
        process.popen.send_signal(signal.SIGINT)
        interrupted = process.end()
    assert interrupted.code == 130, interrupted
    assert (tmp_path / "ended").exists()
    resumed = other_laptop.run(*resume)
    assert resumed.code == 0, resumed
    assert_restored(fresh, backup)
    first, second = (Path(line) for line in hook_runs(tmp_path))
    assert first.is_relative_to(laptop.home) and second.is_relative_to(other_laptop.home)
    for facts in (first, second):
        assert stat.S_IMODE(facts.stat().st_mode) == 0o600
        assert Inventory.model_validate(json.loads(facts.read_text())["inventory"]).cluster == "lab"
    assert "the storage does not answer" in next(first.parent.glob("volumes.hook-1-*.log")).read_text()
