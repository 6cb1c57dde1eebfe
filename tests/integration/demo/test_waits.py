"""The world changes while a command waits, with real etcd, a real terminal and a real hook."""

import os
import re
import sys
from pathlib import Path

import pytest

from tests.integration.demo.visitor import greeting_commands, next_command, visit

pytestmark = pytest.mark.full
RESTORE = "orchestrator restore -i prod-1.yml --snapshot backup.db"
HOOK = """\
#!/bin/sh
echo $$ >{directory}/hook.pid
echo "$1" >>{directory}/calls
if [ "$1" = restore ]; then
    sleep 600 &
    until [ -e {directory}/go ]; do sleep 0.1; done
fi
"""


def prepare(visitor):
    (init,) = greeting_commands(visitor.wait_for_shell())
    visitor.cluster = "prod-1"
    visitor.run(f"{init.partition(' --name')[0]} --name prod-1 -o prod-1.yml")
    visitor.run("orchestrator backup -i prod-1.yml --to backups && cp backups/*.db backup.db")


def failure_of(visitor, command, code):
    output = visitor.type(command)
    assert visitor.type("echo $?").split()[-1] == str(code), output
    return " ".join(output.split()), output


def test_cluster_that_recovers_at_the_prompt_is_not_replaced(directory):
    def on_masters(command):
        return "; ".join(f"ssh master-{number} '{command}'" for number in (1, 2, 3))

    with visit(directory, "--keys", "200", "--healthy") as visitor:
        prepare(visitor)
        visitor.run(on_masters("systemctl stop kublr kublr-kubelet && docker ps -q | xargs docker stop -t 0"))
        start = on_masters("systemctl start kublr kublr-kubelet")
        visitor.run(f"(until [ -e go ]; do sleep 0.1; done; {start}; sleep 15; touch up) </dev/null >up.log 2>&1 &")
        laptop = next(directory.rglob("prod-1.yml")).parent
        visitor.start(RESTORE)
        (laptop / "go").touch()
        visitor.wait_for_file(laptop, "up")
        text, output = failure_of(visitor, "prod-1", 5)
        assert "etcd has recovered since the plan was made" in text
        assert "nothing was changed" in text
        assert next_command(output) == "orchestrator check -i prod-1.yml"
        assert "withdrawn" in visitor.run("orchestrator runs -i prod-1.yml")
        assert "snapshot.db" not in visitor.run(on_masters("find /var/lib/orchestrator"))

        program = f"{sys.executable} {Path(__file__).with_name('without_package.py')}"
        without_package = f"{RESTORE.replace('orchestrator', program)} --override quorum-healthy"
        result = visitor.run(without_package)
        print(output, result)
        assert "not preloaded" not in result
        assert "restored" in result

        interrupted = visitor.interrupt(without_package, "stop")
        assert visitor.type("echo $?").split()[-1] == "130", interrupted
        assert "not preloaded" not in interrupted
        assert "orchestrator resume -i prod-1.yml" in interrupted
        visitor.leave()


def test_nothing_starts_beside_a_hook_that_outlives_its_command(directory):
    with visit(directory, "--keys", "200", "--healthy") as visitor:
        prepare(visitor)
        inventory = next(directory.rglob("prod-1.yml"))
        laptop = inventory.parent
        hook = laptop / "hook"
        hook.write_text(HOOK.format(directory=laptop))
        hook.chmod(0o700)
        policy = f"{{hook: [{hook}, restore], undo: [{hook}, undo], on: laptop}}"
        inventory.write_text(re.sub(r"volumes: none", f"volumes: {policy}", inventory.read_text()))

        visitor.start(f"{RESTORE} --override quorum-healthy")
        os.write(visitor.window, b"prod-1\n")
        visitor.wait_for_file(laptop, "calls")
        interrupted = visitor.press_ctrl_c_twice()
        assert "still runs on this laptop" in " ".join(interrupted.split())

        for command in ("abort", "resume --volumes-done"):
            text, refusal = failure_of(visitor, f"orchestrator {command} -i prod-1.yml", 3)
            assert "hook-running" in text
            assert f"as process {(laptop / 'hook.pid').read_text().strip()} " in text
        running = visitor.run(next_command(refusal))
        assert "orchestrator abort" not in running

        (laptop / "go").touch()
        visitor.wait_for_file(laptop.parent, "volumes.hook-*.exit")
        ended = visitor.run(next_command(running))
        assert "half restored" not in " ".join(ended.split())
        abort = visitor.run("orchestrator abort -i prod-1.yml")  # the hook's daemon still runs
        assert (laptop / "calls").read_text().split() == ["restore", "undo"]
        print(interrupted, refusal, running, ended, abort)
        visitor.leave()
