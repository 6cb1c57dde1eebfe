"""The contract that every `Remote` must meet. Actions are real shell scripts that leave files on the host."""

import asyncio
import fcntl
import hashlib
import os
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.adapters.push_source import BytesSource, FileSource, RemoteSource
from orchestrator.core.model.outcome import ActionResult, ActionState, Command, Failure, Output
from orchestrator.ports import HostReadError, Remote
from tests.integration.ssh.conftest import Site
from tests.integration.ssh.waiting import until
from tests.support import builders

SPECIAL_WORDS = (
    "two words",
    "it's",
    '"quoted"',
    "$(touch pwned) `id` $HOME ${x}",
    "line\nbreak",
    "tab\tand\\backslash",
    "* ? [a] ~",
    "-n",
    "",
    "; exit 3 & | > < #",
    "!history",
    "grüße 漢字 🙂",
)
FIRST, SECOND, THIRD = "1-aaaa", "2-bbbb", "3-cccc"


def script(text: str, *args: str, timeout_s: float = 20, leaves_daemon: bool = False) -> Command:
    return Command(("test.sh", *args), text, timeout_s=timeout_s, leaves_daemon=leaves_daemon)


def line_count(path: Path) -> int:
    """Return the number of lines that an action has written to the file."""
    return len(path.read_text().splitlines()) if path.exists() else 0


def started(site: Site, step: str, attempt: str) -> Callable[[], bool]:
    return lambda: bool(list(site.state.glob(f"*/steps/{step}/{attempt}/started")))


def write_newer_attempt(site: Site, attempt: str) -> None:
    """Record ``attempt`` as the newest. Use a rename, as hosts do, so that a reader never sees an empty file."""
    newest = site.state / "run" / "attempt"
    part = newest.with_name("attempt.test")
    part.write_text(f"{attempt}\n")
    part.replace(newest)


# --- probes ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("code", [0, 1, 3, 255])
async def test_probe_returns_exit_status_and_output(remote: Remote, code: int) -> None:
    output = await remote.query(script(f"echo out; echo err >&2; exit {code}"))
    assert (output.exit_code, output.stdout, output.stderr) == (code, b"out\n", b"err\n")


async def test_missing_executable_exits_127(remote: Remote) -> None:
    assert (await remote.query(Command(("no-such-program",)))).exit_code == 127


async def test_process_killed_by_signal_exits_as_in_shell(remote: Remote) -> None:
    assert (await remote.query(script("kill -9 $$"))).exit_code == 137


async def test_argv_arrives_unchanged(remote: Remote) -> None:
    output = await remote.query(Command(("printf", "%s\\0", *SPECIAL_WORDS)))
    assert output.text.split("\0")[:-1] == list(SPECIAL_WORDS)


async def test_script_arguments_arrive_unchanged(remote: Remote) -> None:
    output = await remote.query(script("printf '%s\\0' \"$@\"", *SPECIAL_WORDS))
    assert output.text.split("\0")[:-1] == list(SPECIAL_WORDS)


async def test_script_cannot_read_its_own_text_from_stdin(remote: Remote) -> None:
    long = "# more than a shell reads at once\n" * 3000
    output = await remote.query(script(f"cat; echo one\n{long}cat; echo two # the end"))
    assert output.stdout == b"one\ntwo\n"


async def test_command_has_empty_stdin(remote: Remote) -> None:
    assert (await remote.query(Command(("cat",), timeout_s=5))).stdout == b""


async def test_large_output_arrives_complete(remote: Remote) -> None:
    output = await remote.query(replace(script("head -c 20000000 /dev/zero | tr '\\0' x"), file_bytes=20_000_000))
    assert output.stdout == b"x" * 20_000_000


async def test_binary_output_arrives_unchanged(remote: Remote) -> None:
    output = await remote.query(script("printf '\\377\\000\\001'"))
    assert output.stdout == b"\xff\x00\x01"


async def test_timed_out_probe_is_killed_on_host(remote: Remote, site: Site) -> None:
    alive = site.directory / "alive"
    output = await remote.query(script('while :; do date >"$1"; sleep 0.1; done', str(alive), timeout_s=3))
    assert (output.exit_code, output.failure) == (None, Failure.TIMEOUT)
    assert "test.sh" in output.detail and "3 s" in output.detail
    assert alive.exists(), "the probe ran"
    await until(lambda: time.time() - alive.stat().st_mtime > 0.5)


async def test_probe_is_retried_after_lost_connection(remote: Remote, site: Site) -> None:
    calls = site.directory / "asked"
    task = asyncio.create_task(remote.query(script('echo >>"$1"; sleep 1; echo answer', str(calls))))
    await until(calls.exists)
    assert site.drop_connections() > 0
    assert (await task).stdout == b"answer\n"
    assert line_count(calls) == 2


async def test_concurrent_probes_get_their_own_output(remote: Remote) -> None:
    outputs = await asyncio.gather(*(remote.query(script(f"sleep 0.05; echo {n}")) for n in range(30)))
    assert [output.text for output in outputs] == [f"{n}\n" for n in range(30)]


# --- actions ---------------------------------------------------------------------------------------------


async def test_action_returns_exit_code_and_log(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    done = await remote.run_action("stop.good", FIRST, script('echo "$STEP $ATTEMPT $RUN"; echo oops >&2'))
    assert (done.result, done.exit_code, done.log) == (ActionResult.DONE, 0, f"stop.good {FIRST} run\noops\n")
    failed = await remote.run_action("stop.bad", FIRST, script("echo why; exit 9"))
    assert (failed.result, failed.exit_code, failed.log) == (ActionResult.FAILED, 9, "why\n")


async def test_action_has_default_umask(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    outcome = await remote.run_action("volumes.hook", FIRST, Command(("sh", "-c", "umask")))
    assert outcome.log == "0022\n"


async def test_hook_survives_a_broken_pipe(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    outcome = await remote.run_action("volumes.hook", FIRST, Command(("sh", "-c", "kill -s PIPE $$; echo alive")))
    assert outcome.log == "alive\n"


async def test_action_argv_arrives_unchanged(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    program = await remote.run_action("stop.argv", FIRST, Command(("printf", "%s|", *SPECIAL_WORDS)))
    text = await remote.run_action("stop.script", FIRST, script("printf '%s|' \"$@\"; cat", *SPECIAL_WORDS))
    assert program.log == text.log == "".join(f"{word}|" for word in SPECIAL_WORDS)


async def test_action_requested_many_times_runs_once(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    once = script('echo >>"$1"; sleep 0.5; exit 4', str(ran))
    outcomes = await asyncio.gather(*(remote.run_action("stop.once", FIRST, once) for _ in range(5)))
    assert {(outcome.result, outcome.exit_code) for outcome in outcomes} == {(ActionResult.FAILED, 4)}
    assert (await remote.run_action("stop.once", FIRST, once)).exit_code == 4
    assert line_count(ran) == 1


async def test_action_survives_lost_connection(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    task = asyncio.create_task(
        remote.run_action("stop.cut", FIRST, script('echo >>"$1"; sleep 2; echo >>"$1"', str(ran)))
    )
    await until(ran.exists)
    assert site.drop_connections() > 0
    await asyncio.sleep(0.7)
    site.drop_connections()
    assert (await task).result is ActionResult.DONE
    assert line_count(ran) == 2


async def test_action_longer_than_join_timeout_is_awaited(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    outcome = await remote.run_action("stop.slow", FIRST, script("sleep 1.5; echo end"))
    assert (outcome.result, outcome.log) == (ActionResult.DONE, "end\n")


async def test_action_ends_although_its_child_keeps_the_lock(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    outcome = await remote.run_action("start.slow", FIRST, script('sleep 60 & echo "$!"; sleep 0.3'))
    os.kill(int(outcome.log), signal.SIGKILL)  # raises if the call has waited for the child
    assert outcome.result is ActionResult.DONE


async def test_timed_out_action_is_killed(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    outcome = await remote.run_action("stop.hang", FIRST, script("sleep 60", timeout_s=1))
    assert (outcome.result, outcome.exit_code) == (ActionResult.FAILED, 124)
    assert "timed out" in outcome.detail


async def test_only_tail_of_long_log_is_returned(remote: Remote) -> None:
    await remote.settle("run", FIRST, 5)
    outcome = await remote.run_action("stop.chat", FIRST, script("seq 100000; echo log; echo ended 7"))
    assert outcome.result is ActionResult.DONE
    assert outcome.log.endswith("\n100000\nlog\nended 7\n")
    assert len(outcome.log) <= 4096


async def test_killed_action_is_reported_as_died(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    assert (await remote.run_action("stop.good", FIRST, script("true"))).result is ActionResult.DONE
    ran = site.directory / "ran"
    task = asyncio.create_task(
        remote.run_action("stop.died", FIRST, script('echo >>"$1"; sleep 3; echo >>"$1"', str(ran)))
    )
    await until(ran.exists)
    site.kill_wrapper("stop.died", FIRST)
    assert (await task).result is ActionResult.DIED
    assert line_count(ran) == 2, "the wrapper's child kept running"
    records = {record.step: record for record in (await remote.settle("run", SECOND, 5)).records}
    assert records["stop.died"].state is ActionState.DIED
    assert (records["stop.good"].state, records["stop.good"].exit_code) == (ActionState.ENDED, 0)


async def test_dead_action_runs_again_only_in_later_attempt(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    once = script('echo >>"$1"; sleep 1', str(ran))
    task = asyncio.create_task(remote.run_action("stop.died", FIRST, once))
    await until(ran.exists)
    site.kill_wrapper("stop.died", FIRST)
    assert (await task).result is ActionResult.DIED
    assert (await remote.run_action("stop.died", FIRST, once)).result is ActionResult.DIED
    assert line_count(ran) == 1
    await remote.settle("run", SECOND, 5)
    assert (await remote.run_action("stop.died", SECOND, once)).result is ActionResult.DONE
    assert line_count(ran) == 2


async def test_daemon_holds_lock_unless_action_declares_it(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    daemon = 'sleep 60 & echo "$!" >"$1"'
    detached_pid, attached_pid = site.directory / "let-go", site.directory / "kept"
    assert (
        await remote.run_action("start.a", FIRST, script(daemon, str(detached_pid), leaves_daemon=True))
    ).result is ActionResult.DONE
    assert (await remote.settle("run", FIRST, 30)).ok  # the wrapper holds the lock until its marker is on the disk
    assert (await remote.run_action("start.b", FIRST, script(daemon, str(attached_pid)))).result is ActionResult.DONE
    busy = await remote.settle("run", FIRST, 1)
    assert busy.busy_with and not busy.ok
    for pid in (detached_pid, attached_pid):
        os.kill(int(pid.read_text()), signal.SIGKILL)  # raises if the daemon died with its act


async def test_batched_actions_run_in_order_until_one_fails(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    note = 'echo "$STEP" >>"$1"; echo "$STEP"; sleep 0.6'
    endings = {"a": "true", "b": "exit 7", "c": "true"}
    actions = [(f"stop.{name}", script(f"{note}; {ending}", str(ran))) for name, ending in endings.items()]
    both_results = await asyncio.gather(remote.run_actions(FIRST, actions), remote.run_actions(FIRST, actions))
    for outcomes in both_results:
        assert [(outcome.result, outcome.exit_code, outcome.log) for outcome in outcomes] == [
            (ActionResult.DONE, 0, "stop.a\n"),
            (ActionResult.FAILED, 7, "stop.b\n"),
        ]
    assert ran.read_text() == "stop.a\nstop.b\n"
    records = {record.step: record.state for record in (await remote.settle("run", SECOND, 5)).records}
    assert records == {"stop.a": ActionState.ENDED, "stop.b": ActionState.ENDED, "stop.c": ActionState.WAITING}


async def test_probe_runs_only_after_successful_actions(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    actions = [(f"stop.{name}", script('echo "$STEP" >>"$1"; echo looked', str(ran))) for name in "ab"]
    probe = script('cat "$1"; shift; printf "%s|" "$@"; echo why >&2; exit 3', str(ran), *SPECIAL_WORDS)
    outcomes = await remote.run_actions(FIRST, actions, probe)
    assert [(outcome.result, outcome.log) for outcome in outcomes] == [(ActionResult.DONE, "looked\n")] * 2
    assert outcomes[0].query_output is None and outcomes[1].query_output
    assert (outcomes[1].query_output.exit_code, outcomes[1].query_output.stderr) == (3, b"why\n")
    assert outcomes[1].query_output.text == "stop.a\nstop.b\n" + "".join(f"{word}|" for word in SPECIAL_WORDS)
    (failed,) = await remote.run_actions(FIRST, [("stop.c", script("exit 1"))], probe)
    assert failed.result is ActionResult.FAILED and failed.query_output is None
    (done,) = await remote.run_actions(FIRST, [("stop.d", script("true"))], Command(("test", "-e", str(ran))))
    assert done.query_output == Output(0)


async def test_end_of_an_action_is_reported_while_the_next_runs(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    seen = site.directory / "seen"
    waiting = script('until [ -e "$1.1" ]; do sleep 0.05; done; [ ! -e "$1.2" ]', str(seen))
    actions = [("stop.a", script("echo ended 0")), ("stop.b", waiting)]
    outcomes = await remote.run_actions(FIRST, actions, None, lambda count: seen.with_suffix(f".{count}").touch())
    assert [outcome.result for outcome in outcomes] == [ActionResult.DONE] * 2


async def test_batched_actions_survive_lost_connection(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    actions = [(f"stop.{name}", script('echo "$STEP" >>"$1"; sleep 0.7', str(ran))) for name in "abc"]
    task = asyncio.create_task(remote.run_actions(FIRST, actions))
    await until(ran.exists)
    assert site.drop_connections() > 0
    assert [outcome.result for outcome in await task] == [ActionResult.DONE] * 3
    assert ran.read_text() == "stop.a\nstop.b\nstop.c\n"


async def test_actions_after_killed_action_do_not_run(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    actions = [(f"stop.{name}", script('echo "$STEP" >>"$1"; sleep 1', str(ran))) for name in "ab"]
    task = asyncio.create_task(remote.run_actions(FIRST, actions))
    await until(ran.exists)
    site.kill_wrapper("stop.a", FIRST)
    assert [outcome.result for outcome in await task] == [ActionResult.DIED]
    assert [outcome.result for outcome in await remote.run_actions(FIRST, actions)] == [ActionResult.DIED]
    assert ran.read_text() == "stop.a\n"


async def test_new_attempt_fences_actions_that_have_not_started(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    actions = [(f"stop.{name}", script('echo "$STEP" >>"$1"; sleep 1', str(ran))) for name in "ab"]
    task = asyncio.create_task(remote.run_actions(FIRST, actions))
    await until(ran.exists)
    write_newer_attempt(site, SECOND)
    assert (await task)[-1].result is ActionResult.FENCED
    await until((site.state / "run/steps/stop.a" / FIRST / "exit").exists)
    await asyncio.sleep(0.3)
    assert ran.read_text() == "stop.a\n"


async def test_action_without_settle_raises(remote: Remote) -> None:
    with pytest.raises(RuntimeError, match="settle"):
        await remote.run_action("stop.x", FIRST, script("true"))


async def test_action_that_cannot_be_recorded_does_not_run(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    (site.state / "run" / "steps" / "stop.x").write_text("in the way")
    outcome = await remote.run_action("stop.x", FIRST, script("true"))
    assert outcome.result is ActionResult.FAILED
    assert "stop.x" in outcome.detail


# --- settle and fence ------------------------------------------------------------------------------------


async def test_settle_waits_for_action_of_vanished_laptop(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    release = site.directory / "free"
    wait = script('until [ -e "$1" ]; do sleep 0.05; done; exit 6', str(release), timeout_s=60)
    task = asyncio.create_task(remote.run_action("stop.slow", FIRST, wait))
    await until(started(site, "stop.slow", FIRST))
    task.cancel()
    other = await site.connect()
    busy = await other.settle("run", SECOND, 1)
    assert busy.busy_with == f"stop.slow/{FIRST}"
    settling = asyncio.create_task(other.settle("run", SECOND, 30))
    await asyncio.sleep(0.3)
    assert not settling.done()
    release.touch()
    settled = await settling
    assert settled.ok
    assert [(record.attempt, record.state, record.exit_code) for record in settled.records] == [
        (1, ActionState.ENDED, 6)
    ]


async def test_older_attempt_is_fenced(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    other = await site.connect()
    assert (await other.settle("run", SECOND, 5)).ok
    ran = site.directory / "ran"
    outcome = await remote.run_action("stop.late", FIRST, script('echo >>"$1"', str(ran)))
    assert outcome.result is ActionResult.FENCED and SECOND in outcome.detail
    (site.directory / "source").write_bytes(b"x" * 100)
    path = site.state / "run" / "snapshot.db"
    pushed = await remote.push(FileSource(site.directory / "source"), str(path), "", FIRST)
    assert pushed.result is ActionResult.FENCED
    assert (await remote.settle("run", FIRST, 5)).fenced_by == SECOND
    await asyncio.sleep(0.3)
    assert not ran.exists() and not path.exists()


async def test_push_is_fenced_as_first_call_after_takeover(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    write_newer_attempt(site, SECOND)
    (site.directory / "source").write_bytes(b"x" * 100)
    path = site.state / "run" / "snapshot.db"
    outcome = await remote.push(FileSource(site.directory / "source"), str(path), "", FIRST)
    assert outcome.result is ActionResult.FENCED and SECOND in outcome.detail
    assert list(path.parent.glob("snapshot.db*")) == []


async def test_push_fenced_midway_leaves_no_file(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    source = TriggerSource(site.directory / "source", 4_000_000, lambda: write_newer_attempt(site, SECOND))
    path = site.state / "run" / "snapshot.db"
    assert (await remote.push(source, str(path), "", FIRST)).result is ActionResult.FENCED
    assert not path.exists()


async def test_action_waiting_for_lock_is_fenced(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    ran = site.directory / "ran"
    with (site.state / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        task = asyncio.create_task(remote.run_action("stop.wait", FIRST, script('echo >>"$1"', str(ran))))
        await until(lambda: bool(list(site.state.glob("run/steps/stop.wait/*/run"))))
        await asyncio.sleep(0.3)
        write_newer_attempt(site, SECOND)
    outcome = await task
    assert outcome.result is ActionResult.FENCED and SECOND in outcome.detail
    await asyncio.sleep(0.2)
    assert not ran.exists()


async def test_second_laptop_with_same_attempt_number_is_fenced(remote: Remote, site: Site) -> None:
    assert (await remote.settle("run", FIRST, 5)).ok
    other = await site.connect()
    assert (await other.settle("run", "1-zzzz", 5)).fenced_by == FIRST
    assert (await other.run_action("stop.x", "1-zzzz", script("true"))).result is ActionResult.FENCED


async def test_settle_can_be_repeated(remote: Remote) -> None:
    assert (await remote.settle("run", FIRST, 5)).ok
    assert (await remote.run_action("stop.x", FIRST, script("true"))).result is ActionResult.DONE
    again = await remote.settle("run", FIRST, 5)
    assert again.ok and len(again.records) == 1


async def test_failed_settle_gives_reason(remote: Remote, site: Site) -> None:
    site.state.write_text("a file in the way")
    settled = await remote.settle("run", FIRST, 5)
    assert not settled.ok and str(site.state) in settled.detail


async def test_settle_refuses_directory_that_others_can_write_to(remote: Remote, site: Site) -> None:
    """The scripts in the state directory run as root."""
    site.state.mkdir()
    site.state.chmod(0o777)
    settled = await remote.settle("run", FIRST, 5)
    assert not settled.ok and f"others than root can write to {site.state}" in settled.detail
    assert list(site.state.iterdir()) == []


async def test_settle_refuses_directory_that_others_can_replace(remote: Remote, site: Site) -> None:
    site.state.mkdir(mode=0o700)
    site.state.parent.chmod(0o777)
    settled = await remote.settle("run", FIRST, 5)
    assert not settled.ok and f"others than root can write to {site.state}" in settled.detail


async def wait_for_first_heartbeat(site: Site) -> Path:
    """Claim the host, wait for one heartbeat, and return the file whose mtime the heartbeat updates."""
    alive = write_run_lock(site, "run")
    await wait_for_heartbeat(alive)
    return alive


def write_run_lock(site: Site, run: str) -> Path:
    (site.state / "claim").write_text(f'{{"run":"{run}"}}\n')
    alive = site.state / "alive"
    alive.touch()
    return alive


async def wait_for_heartbeat(alive: Path) -> None:
    os.utime(alive, (0, 0))
    await until(lambda: alive.stat().st_mtime > 0)


async def has_no_heartbeat(alive: Path) -> bool:
    os.utime(alive, (0, 0))
    await asyncio.sleep(0.6)
    return alive.stat().st_mtime == 0


async def test_heartbeat_continues_until_fenced(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    alive = await wait_for_first_heartbeat(site)
    await wait_for_heartbeat(alive)
    write_newer_attempt(site, THIRD)
    await asyncio.sleep(0.6)
    assert await has_no_heartbeat(alive)
    outcome = await remote.run_action("stop.x", FIRST, script("true"))
    assert outcome.result is ActionResult.FENCED and THIRD in outcome.detail


async def test_heartbeat_of_another_run_is_left_alone(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    assert await has_no_heartbeat(write_run_lock(site, "another"))


async def test_heartbeat_continues_over_new_connection(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    alive = await wait_for_first_heartbeat(site)
    assert site.drop_connections() > 0
    await asyncio.sleep(0.1)
    await wait_for_heartbeat(alive)


async def test_heartbeat_does_not_recreate_its_file(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    alive = await wait_for_first_heartbeat(site)
    alive.unlink()
    await asyncio.sleep(0.6)
    assert not alive.exists()


async def test_closed_remote_stops_heartbeat(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    alive = await wait_for_first_heartbeat(site)
    await remote.close()
    await asyncio.sleep(0.4)
    assert await has_no_heartbeat(alive)


# --- push and read ---------------------------------------------------------------------------------------


class TriggerSource(FileSource):
    """A file of random bytes that calls ``trigger`` halfway through the first read, then waits for ``release``."""

    def __init__(
        self, path: Path, size_bytes: int, trigger: Callable[[], object], release: asyncio.Event | None = None
    ) -> None:
        path.write_bytes(os.urandom(size_bytes))
        super().__init__(path)
        self.offsets: list[int] = []
        self._trigger: Callable[[], object] | None = trigger
        self._release = release

    async def chunks(self, offset: int) -> AsyncIterator[bytes]:
        self.offsets.append(offset)
        sent = offset
        async for chunk in super().chunks(offset):
            if sent >= self.size_bytes // 2 and self._trigger is not None:
                await asyncio.sleep(0.2)  # lets bytes in flight arrive
                self._trigger()
                self._trigger = None
                if self._release is not None:
                    await self._release.wait()
            yield chunk
            sent += len(chunk)


def part_files(path: Path) -> list[Path]:
    return [other for other in path.parent.glob(f"{path.name}*") if other != path]


async def test_push_copies_file(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    (site.directory / "source").write_bytes(os.urandom(3_000_001))
    source, path, progress = FileSource(site.directory / "source"), site.state / "run" / "a b's.db", list[int]()
    outcome = await remote.push(source, str(path), "", FIRST, progress.append)
    assert outcome.result is ActionResult.DONE
    assert path.read_bytes() == (site.directory / "source").read_bytes()
    assert path.stat().st_mode & 0o777 == 0o600
    assert progress[-1] == 3_000_001 and progress == sorted(progress)
    assert part_files(path) == []
    assert (await remote.push(source, str(path), "", FIRST, progress.append)).result is ActionResult.DONE
    assert progress[-1] == 3_000_001, "a file that is already there is not sent again"


@pytest.mark.parametrize("text", ["it's\n\\n $HOME `id`\n\n", "é " * 100_000])
async def test_push_of_text_is_verified_and_fenced(remote: Remote, site: Site, text: str) -> None:
    await remote.settle("run", FIRST, 5)
    path, source = site.state / "run" / "plan.json", BytesSource(text.encode())
    assert (await remote.push(source, str(path), "", FIRST)).result is ActionResult.DONE
    assert path.read_text() == text and path.stat().st_mode & 0o777 == 0o600
    assert (
        await remote.push(source, str(path), hashlib.sha256(b"other").hexdigest(), FIRST)
    ).result is ActionResult.FAILED
    assert not path.exists() and part_files(path) == []
    await (await site.connect()).settle("run", SECOND, 5)
    assert (await remote.push(source, str(path), "", FIRST)).result is ActionResult.FENCED
    assert not path.exists() and part_files(path) == []


async def test_push_copies_empty_file(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    (site.directory / "source").touch()
    path = site.state / "run" / "empty"
    assert (await remote.push(FileSource(site.directory / "source"), str(path), "", FIRST)).result is ActionResult.DONE
    assert path.read_bytes() == b""


async def test_push_resumes_after_lost_connection(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    source = TriggerSource(site.directory / "source", 12_000_000, site.drop_connections)
    path = site.state / "run" / "snapshot.db"
    assert (await remote.push(source, str(path), "", FIRST)).result is ActionResult.DONE
    assert path.read_bytes() == (site.directory / "source").read_bytes()
    assert len(source.offsets) == 2 and source.offsets[1] > 2_000_000
    assert part_files(path) == []


async def test_later_attempt_resumes_partial_upload(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    path = site.state / "run" / "snapshot.db"
    halfway = asyncio.Event()
    source = TriggerSource(site.directory / "source", 12_000_000, halfway.set)
    task = asyncio.create_task(remote.push(source, str(path), "", FIRST))
    await halfway.wait()
    task.cancel()
    other = await site.connect()
    await other.settle("run", SECOND, 5)
    assert (await other.push(source, str(path), "", SECOND)).result is ActionResult.DONE
    assert path.read_bytes() == (site.directory / "source").read_bytes()
    assert source.offsets[1] > 2_000_000
    assert part_files(path) == []


async def test_stale_receiver_does_not_harm_later_push(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    path = site.state / "run" / "snapshot.db"
    stuck, release = asyncio.Event(), asyncio.Event()
    slow = TriggerSource(site.directory / "slow", 4_000_000, stuck.set, release)
    task = asyncio.create_task(remote.push(slow, str(path), "", FIRST))
    await stuck.wait()
    other = await site.connect()
    await other.settle("run", SECOND, 5)
    (site.directory / "source").write_bytes(os.urandom(4_000_000))
    assert (await other.push(FileSource(site.directory / "source"), str(path), "", SECOND)).result is ActionResult.DONE
    release.set()
    assert (await task).result is ActionResult.FENCED
    assert path.read_bytes() == (site.directory / "source").read_bytes()
    assert part_files(path) == []


async def test_damaged_partial_upload_is_sent_again(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    path = site.state / "run" / "snapshot.db"
    path.with_name(f"{path.name}.part.1-old.1").write_bytes(b"not what was sent")
    source = TriggerSource(site.directory / "source", 1_000_000, lambda: None)
    assert (await remote.push(source, str(path), "", FIRST)).result is ActionResult.DONE
    assert source.offsets == [0]
    assert path.read_bytes() == (site.directory / "source").read_bytes()
    assert part_files(path) == []


async def test_wrong_sha256_leaves_no_file(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    (site.directory / "source").write_bytes(b"wrong" * 1000)
    path, expected = site.state / "run" / "snapshot.db", hashlib.sha256(b"right").hexdigest()
    outcome = await remote.push(FileSource(site.directory / "source"), str(path), expected, FIRST)
    assert outcome.result is ActionResult.FAILED
    assert hashlib.sha256(b"wrong" * 1000).hexdigest() in outcome.detail
    assert not path.exists() and part_files(path) == []


async def test_push_into_missing_directory_fails(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    (site.directory / "source").write_bytes(b"x")
    path = site.directory / "no" / "folder" / "file"
    outcome = await remote.push(FileSource(site.directory / "source"), str(path), "", FIRST)
    assert outcome.result is ActionResult.FAILED and "folder" in outcome.detail


async def test_full_disk_is_reported(remote: Remote, site: Site, small_disk: Path) -> None:
    await remote.settle("run", FIRST, 5)
    (site.directory / "source").write_bytes(os.urandom(5_000_000))
    outcome = await remote.push(FileSource(site.directory / "source"), str(small_disk / "file"), "", FIRST)
    assert outcome.result is ActionResult.FAILED and "the disk is full" in outcome.detail
    assert list(small_disk.iterdir()) == [], "a running etcd may need the disk space"


async def test_disk_full_from_the_start_is_reported(site: Site, small_disk: Path) -> None:
    site.state.symlink_to(small_disk)
    remote = await site.connect()
    await remote.settle("run", FIRST, 5)
    (small_disk / "run" / "reserve").unlink()
    subprocess.run(["dd", "if=/dev/zero", f"of={small_disk / 'big'}"], check=False, capture_output=True)
    (site.directory / "source").write_bytes(b"x" * 9000)
    pushed = await remote.push(FileSource(site.directory / "source"), str(small_disk / "file"), "", FIRST)
    assert pushed.result is ActionResult.FAILED and "the disk is full" in pushed.detail
    outcome = await remote.run_action("keep.copy", FIRST, script("true"))
    assert outcome.result is ActionResult.FAILED and "No space left on device" in outcome.detail


async def test_action_that_fills_disk_records_its_result(site: Site, small_disk: Path) -> None:
    site.state.symlink_to(small_disk)
    remote = await site.connect()
    await remote.settle("run", FIRST, 5)
    fill = script('head -c 9000000 /dev/zero >"$1"; echo full; exit 5', str(small_disk / "big"))
    outcome = await remote.run_action("keep.copy", FIRST, fill)
    assert (outcome.result, outcome.exit_code) == (ActionResult.FAILED, 5)


async def test_action_without_space_for_its_result_is_reported_as_died(site: Site, small_disk: Path) -> None:
    site.state.symlink_to(small_disk)
    remote = await site.connect()
    await remote.settle("run", FIRST, 5)
    fill = script('rm -f "$STATE/$RUN/reserve"; head -c 9000000 /dev/zero >"$1"; true', str(small_disk / "big"))
    outcome = await remote.run_action("keep.copy", FIRST, fill)
    assert outcome.result is ActionResult.DIED
    (small_disk / "big").unlink()
    settled = await (await site.connect()).settle("run", SECOND, 5)
    assert [(record.step, record.state) for record in settled.records] == [("keep.copy", ActionState.DIED)]


async def test_read_returns_file_content(remote: Remote, site: Site) -> None:
    data = os.urandom(2_000_003)
    (site.directory / "it's here").write_bytes(data)
    assert b"".join([chunk async for chunk in remote.read(str(site.directory / "it's here"))]) == data


async def test_read_of_missing_file_raises(remote: Remote, site: Site) -> None:
    with pytest.raises(HostReadError, match="nothing-here"):
        [chunk async for chunk in remote.read(str(site.directory / "nothing-here"))]


async def test_read_continues_after_lost_connection(remote: Remote, site: Site) -> None:
    data = os.urandom(20_000_000)
    (site.directory / "big").write_bytes(data)
    reading = remote.read(str(site.directory / "big"), len(data))
    first = await anext(reading)
    site.drop_connections()
    assert first + b"".join([chunk async for chunk in reading]) == data


async def test_push_copies_file_from_another_host(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    data = os.urandom(1_500_000)
    (site.directory / "theirs").write_bytes(data)
    source = RemoteSource(
        await site.connect(), str(site.directory / "theirs"), len(data), builders.scripts()["observe/head.sh"]
    )
    path = site.state / "run" / "safety.db"
    path.with_name("safety.db.part.1-old.1").write_bytes(data[:700_000])
    assert (await remote.push(source, str(path), "", FIRST)).result is ActionResult.DONE
    assert path.read_bytes() == data


async def test_failing_source_fails_push(remote: Remote, site: Site) -> None:
    await remote.settle("run", FIRST, 5)
    source = RemoteSource(
        await site.connect(), str(site.directory / "missing"), 10, builders.scripts()["observe/head.sh"]
    )
    outcome = await remote.push(source, str(site.state / "run" / "safety.db"), "0" * 64, FIRST)
    assert outcome.result is ActionResult.FAILED and "missing" in outcome.detail


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A filesystem of 4 MB; needs root."""
    directory = tmp_path / "small"
    directory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m,mode=700", "tmpfs", str(directory)], check=True)
    yield directory
    subprocess.run(["umount", "-l", str(directory)], check=True)
