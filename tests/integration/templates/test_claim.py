"""At most one run claims a host, even when runs race."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.core.hosts.parse_host import parse_run_lock
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.runs.markers import parse_action_records
from tests.integration.templates.host import OTHER_RUN, RUN, WITHOUT_APPLETS, FakeHost, ScriptResult

pytestmark = pytest.mark.every_shell

ROUNDS = 12


def take_run_lock(host: FakeHost, laptop: str = "ana@laptop") -> ScriptResult:
    (host.folder / "plan.json").write_text("{}")
    return host.act("claim/take.sh", laptop=laptop)


def holder(host: FakeHost) -> str:
    run_lock = parse_run_lock((host.state / "claim").read_text(), "0")
    assert run_lock is not None
    return run_lock.run


def owns_run_lock(host: FakeHost) -> bool:
    return host.look("claim/is_ours.sh", state=host.state, run=host.run).returncode == 0


def test_free_host_is_claimed(host: FakeHost) -> None:
    result = host.look("claim/is_ours.sh", state=host.state, run=RUN)
    assert (result.returncode, result.stdout) == (1, "held by: nobody\n")
    assert take_run_lock(host).returncode == 0
    line = json.loads((host.state / "claim").read_text())
    assert (line["format"], line["run"], line["attempt"], line["laptop"]) == (1, RUN, "1-a1b2", "ana@laptop")
    # sha256 of `{}`
    assert line["plan_sha256"] == "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a"
    assert (host.state / "alive").exists()
    assert owns_run_lock(host)


def test_attempt_stops_only_its_own_heartbeat(host: FakeHost) -> None:
    assert take_run_lock(host).returncode == 0
    refused = replace(host, run=OTHER_RUN).prepare()
    assert take_run_lock(refused, "eve@laptop").returncode == 11
    assert refused.act("claim/end_heartbeat.sh").returncode == 0
    assert (host.state / "alive").exists(), "the holder still runs"
    assert host.act("claim/end_heartbeat.sh").returncode == 0
    assert not (host.state / "alive").exists()


@WITHOUT_APPLETS
def test_claim_that_cannot_be_synced_fails(host: FakeHost) -> None:
    host.program("sync", "exit 1")
    assert take_run_lock(host).returncode == 1
    assert not (host.state / "claim").exists()


def test_later_attempt_of_same_run_claims_again(host: FakeHost) -> None:
    take_run_lock(host)
    os.utime(host.state / "alive", (0, 0))
    assert take_run_lock(replace(host, attempt="2-c3d4"), "bob@desk").returncode == 0
    assert (host.state / "alive").stat().st_mtime > 0
    line = json.loads((host.state / "claim").read_text())
    assert (line["attempt"], line["laptop"]) == ("2-c3d4", "bob@desk")


def test_host_claimed_by_another_run_is_refused(host: FakeHost) -> None:
    other = replace(host, run=OTHER_RUN).prepare()
    take_run_lock(other, "bob@desk")
    result = take_run_lock(host)
    assert result.returncode == 11
    assert result.stderr == f"held by: run {OTHER_RUN} of bob@desk\n"
    assert holder(host) == OTHER_RUN
    assert host.look("claim/is_ours.sh", state=host.state, run=RUN).stdout == result.stderr


def test_exactly_one_of_two_racing_claims_wins(host: FakeHost) -> None:
    other = replace(host, run=OTHER_RUN)
    with ThreadPoolExecutor(2) as pool:
        for _ in range(ROUNDS):
            shutil.rmtree(host.state)
            competitors = [host.prepare(), other.prepare()]
            codes = dict(
                zip(
                    [RUN, OTHER_RUN],
                    pool.map(lambda competitor: take_run_lock(competitor).returncode, competitors),
                    strict=True,
                )
            )
            assert sorted(codes.values()) == [0, 11]
            assert codes[holder(host)] == 0


def test_claim_is_released(host: FakeHost) -> None:
    take_run_lock(host)
    (host.folder / "reserve").write_bytes(b"0" * 100)
    assert host.act("release/claim.sh").returncode == 0
    assert not owns_run_lock(host)
    assert sorted(path.name for path in host.state.iterdir()) == [RUN]
    assert (host.folder / "claim.released").exists()
    assert not (host.folder / "reserve").exists()
    assert host.act("release/claim.sh").returncode == 0
    assert take_run_lock(replace(host, run=OTHER_RUN).prepare()).returncode == 0


def test_claim_of_another_run_is_not_released(host: FakeHost) -> None:
    other = replace(host, run=OTHER_RUN).prepare()
    take_run_lock(other)
    assert host.act("release/claim.sh").returncode == 0
    assert holder(host) == OTHER_RUN
    assert (host.state / "alive").exists()


def test_observed_run_has_claim_attempts_and_actions(host: FakeHost) -> None:
    assert host.facts("observe/run.sh", state=host.root / "absent") == {}
    (host.folder / "attempt").write_text("2-c3d4\n")
    step = host.folder / "steps/keep.copy"
    for attempt, code in (("1-a1b2", "3"), ("2-c3d4", "0")):
        (step / attempt).mkdir(parents=True)
        (step / attempt / "started").write_text("boot 1 2 3\n")
        (step / attempt / "exit").write_text(f"{code}\n")
    assert "run" not in host.facts("observe/run.sh", state=host.state)  # no run holds the host
    take_run_lock(host)
    facts = host.facts("observe/run.sh", state=host.state)
    assert facts["run"].strip() == RUN
    assert facts["attempts"] == f"{RUN} 2-c3d4\n"
    run_lock = parse_run_lock(facts["claim"], facts["silent_s"])
    assert run_lock is not None
    assert run_lock.is_held
    assert parse_action_records(facts["acts"]) == (
        ActionRecord("keep.copy", 1, ActionState.ENDED, 3),
        ActionRecord("keep.copy", 2, ActionState.ENDED, 0),
    )
    assert facts["plan_sha256"].startswith("44136fa355b3")
    (host.state / "alive").unlink()
    assert host.facts("observe/run.sh", state=host.state)["silent_s"] == "ended\n"


@pytest.fixture
def process() -> Iterator[str]:
    """A running process in the format of the `started` marker: boot ID, PID, start time."""
    with subprocess.Popen(["sleep", "60"]) as running:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        since = Path(f"/proc/{running.pid}/stat").read_text().rpartition(") ")[2].split()[19]
        yield f"{boot} {running.pid} {since}"
        running.kill()


def test_observed_action_is_running_while_its_process_exists(host: FakeHost, process: str) -> None:
    step = host.folder / "steps/keep.copy"
    for attempt, started in (("1-a1b2", "another-boot 1 2"), ("2-c3d4", process)):
        (step / attempt).mkdir(parents=True)
        (step / attempt / "started").write_text(f"{started} 1763777407\n")
    actions = parse_action_records(host.facts("observe/run.sh", state=host.state, run=RUN)["acts"])
    assert actions == (
        ActionRecord("keep.copy", 1, ActionState.DIED),
        ActionRecord("keep.copy", 2, ActionState.RUNNING),
    )


@WITHOUT_APPLETS
def test_run_is_marked_as_undone_before_its_attempt_changes(host: FakeHost) -> None:
    """Otherwise a laptop could see only the new attempt and resume with a higher one."""
    assert take_run_lock(host).returncode == 0
    (host.folder / "attempt").write_text("1-a1b2\n")
    undo = replace(host, run=OTHER_RUN).prepare()
    (undo.folder / "plan.json").write_text("{}")
    host.program("mv", f'exec {shutil.which("mv")} "$@"')
    assert undo.act("claim/take.sh", laptop="ana@laptop", undone=RUN).returncode == 0
    assert [call.rpartition("/")[2] for call in host.calls[:3]] == ["claim.before", "undone", "attempt"]
