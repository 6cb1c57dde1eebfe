"""The command that releases a fenced database, run by a shell with a stand-in kubectl."""

import subprocess

import pytest

from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.leaders.table import SYSTEMS
from orchestrator.core.model.leaders import Leader

KUBECTL = """kubectl() {
    case $* in
    *"exec -c postgres pod/db-2"*) return "$EXEC_CODE" ;;
    *" get "*pod/db-2) printf %s "$RUNNING"; return "$GET_CODE" ;;
    *annotate*) echo released ;;
    esac
}"""


@pytest.mark.parametrize(
    ("exec_code", "running", "get_code", "is_released"),
    [
        pytest.param("0", "{}", "0", True, id="restarted"),
        pytest.param("1", "", "0", True, id="stopped or deleted"),
        pytest.param("1", "{}", "0", False, id="still running"),
        pytest.param("1", "", "1", False, id="unknown"),
    ],
)
def test_the_fence_stays_if_an_instance_may_not_have_restarted(exec_code, running, get_code, is_released):
    leader = Leader.model_construct(name="shop/db", instances=("db-1", "db-2", "db-3"))
    command = SYSTEMS["CloudNativePG"].promote_command(leader, "db-1", IN_RUNBOOK)
    environment = {"EXEC_CODE": exec_code, "RUNNING": running, "GET_CODE": get_code}

    output = subprocess.check_output(["/bin/sh", "-c", f"{KUBECTL}; {command}; echo $?"], env=environment, text=True)

    assert ("released" in output) == is_released
    assert output.endswith("0\n" if is_released else "kubectl -n shop delete --force pod/db-2\n1\n")


@pytest.mark.parametrize(("program", "name"), [("postgres", "postmaster.pid"), ("manager", "postmaster.pid.stale")])
def test_the_restart_sets_aside_a_pid_file_that_names_another_process(tmp_path, program, name):
    leader = Leader.model_construct(name="shop/db", instances=("db-1",))
    command = SYSTEMS["CloudNativePG"].promote_command(leader, "db-1", IN_RUNBOOK)
    # The container's script is the last argument. It must not signal this machine's first process.
    kubectl = 'kubectl() { if [ "$3" = exec ]; then for script; do :; done; eval "$script"; fi; }'
    stand_ins = f'{kubectl}; kill() {{ echo "kill $*"; }}'
    start = f'printf {program} >/proc/self/comm; echo $$ >"$PGDATA/postmaster.pid"'
    environment = {"PGDATA": str(tmp_path), "PATH": "/usr/bin:/bin"}

    output = subprocess.check_output(["/bin/sh", "-c", f"{stand_ins}; {start}; {command}"], env=environment, text=True)

    assert output == "kill 1\n"
    assert [path.name for path in tmp_path.iterdir()] == [name]
