"""The systemd commands with which the scripts stop, hold and start services, and the checks of their results.

A `systemctl` stub records the commands. The end-to-end tests cover the behaviour of real services.
"""

import os
import socket
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from orchestrator.core.hosts.network import socket_pattern
from tests.integration.templates.host import OTHER_RUN, RUN, FakeHost, ScriptResult
from tests.integration.templates.open_database import locked_database

UNITS = ("kublr.service", "docker.socket")
NOWHERE = socket_pattern(frozenset(("127.0.0.1",)), (1,))


def stub_unit_states(host: FakeHost, **units: str) -> None:
    """Install a `systemctl` stub that reports these states, and `inactive` for all other units."""
    cases = "".join(f"*{name}.service) state={state} ;;\n" for name, state in units.items())
    host.program(
        "systemctl", f'state=inactive\ncase "$*" in\n{cases}esac\n[ "$1" != show ] || echo "ActiveState=$state"'
    )


# --- Hold -----------------------------------------------------------------------------------------------


@pytest.fixture
def directory(host: FakeHost) -> Path:
    stub_unit_states(host)
    return host.root / "units"


def query_hold(host: FakeHost, *units: str) -> ScriptResult:
    return host.look("stop/is_held.sh", state=host.state, run=RUN, folder=host.root / "units", units=units or UNITS)


def test_units_are_held_down(host: FakeHost, directory: Path) -> None:
    assert query_hold(host).stdout == "the hold file is gone\n"
    for _ in range(2):  # again, as a later attempt does
        assert host.act("stop/hold.sh", folder=directory, units=UNITS).returncode == 0
        assert query_hold(host).returncode == 0
    for unit in UNITS:
        drop_in = directory / f"{unit}.d/50-orchestrator-hold.conf"
        assert drop_in.read_text() == f"[Unit]\nConditionPathExists=!{host.state}/hold\n"
    assert (host.state / "hold").read_text() == f"{RUN}\n"
    assert host.calls == ["systemctl daemon-reload"] * 2
    assert query_hold(host, *UNITS, "other.service").stdout == "other.service is not held\n"


@pytest.mark.parametrize(
    ("known", "is_held"),
    [
        ('s "loaded"\na(sbbsi) 1 "ConditionPathExists" false true "STATE/hold" 0', True),
        ('s "loaded"\na(sbbsi) 0', False),
        ('s "loaded"\na(sbbsi) 1 "ConditionPathExists" false false "STATE/hold" 0', False),
        ('s "masked"\na(sbbsi) 0', True),
    ],
    ids=["in force", "emptied by a later drop-in, or not read yet", "reversed", "masked"],
)
def test_hold_counts_if_systemd_obeys_it(host: FakeHost, directory: Path, known: str, is_held: bool) -> None:
    host.act("stop/hold.sh", folder=directory, units=UNITS)
    response = known.replace("STATE", str(host.state))
    host.program("busctl", f"""[ "$1" = call ] && echo 'o "/org/x"' || echo '{response}'""")
    assert query_hold(host).returncode == (0 if is_held else 1)


def test_hold_is_lifted_and_cleared(host: FakeHost, directory: Path) -> None:
    host.act("stop/hold.sh", folder=directory, units=UNITS)
    foreign = directory / "docker.socket.d/10-operator.conf"
    foreign.write_text("[Socket]\n")
    assert host.act("start/lift.sh").returncode == 0
    assert query_hold(host).stdout == "the hold file is gone\n"
    assert host.act("start/lift.sh").returncode == 0
    assert host.act("release/hold.sh", folder=directory, units=UNITS).returncode == 0
    assert [str(path.relative_to(directory)) for path in directory.rglob("*")] == [
        "docker.socket.d",
        "docker.socket.d/10-operator.conf",
    ]
    assert host.act("release/hold.sh", folder=directory, units=UNITS).returncode == 0


def test_hold_of_another_run_is_not_lifted(host: FakeHost, directory: Path) -> None:
    host.hold(OTHER_RUN)
    assert host.act("start/lift.sh").returncode == 1
    assert (host.state / "hold").read_text() == f"{OTHER_RUN}\n"
    assert query_hold(host).stdout == "the hold file is gone\n"
    assert host.act("start/lift.sh", undone=OTHER_RUN).returncode == 0  # unless this run undoes that one
    assert not (host.state / "hold").exists()


def test_hold_that_cannot_be_written_fails(host: FakeHost, directory: Path) -> None:
    directory.write_text("no folder")
    assert host.act("stop/hold.sh", folder=directory, units=UNITS).returncode == 1
    assert "systemctl daemon-reload" not in host.calls


# --- Stopped --------------------------------------------------------------------------------------------


@pytest.fixture
def listening() -> Iterator[int]:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        server.listen()
        yield server.getsockname()[1]


def test_idle_host_is_seen_as_stopped(host: FakeHost) -> None:
    stub_unit_states(host, docker="failed")
    host.write_member()
    result = host.look(
        "down/is_down.sh",
        member=host.member,
        sockets=NOWHERE,
        units=(
            "kublr.service",
            "docker.service",
        ),
    )
    assert (result.returncode, result.stdout) == (0, "")


def test_query_creates_no_database(host: FakeHost) -> None:
    stub_unit_states(host)
    (host.member / "snap").mkdir(parents=True)
    assert host.look("down/is_down.sh", member=host.member, sockets=NOWHERE).returncode == 0
    assert list((host.member / "snap").iterdir()) == []


def test_etcd_with_open_database_is_seen_as_not_stopped(host: FakeHost) -> None:
    stub_unit_states(host)
    host.write_member()
    with locked_database(host.member):
        result = host.look("down/is_down.sh", member=host.member, sockets=NOWHERE)
    assert (result.returncode, result.stdout) == (1, f"an etcd still has {host.member}/snap/db open\n")


def test_listening_socket_is_seen_as_not_stopped(host: FakeHost, listening: int) -> None:
    stub_unit_states(host)
    pattern = socket_pattern(frozenset(("127.0.0.1",)), (1, listening))
    result = host.look("down/is_down.sh", member=host.member, sockets=pattern)
    assert (result.returncode, result.stdout) == (1, f"port {listening} still listens\n")


def test_connection_does_not_count_as_listening_socket(host: FakeHost, listening: int) -> None:
    stub_unit_states(host)
    with socket.create_connection(("127.0.0.1", listening)) as client:
        pattern = socket_pattern(frozenset(("127.0.0.1",)), (client.getsockname()[1],))
        assert host.look("down/is_down.sh", member=host.member, sockets=pattern).returncode == 0


@pytest.mark.parametrize("state", ["active", "activating", "deactivating"])
def test_running_unit_is_seen_as_not_stopped(host: FakeHost, state: str) -> None:
    stub_unit_states(host, docker=state)
    result = host.look(
        "down/is_down.sh",
        member=host.member,
        sockets=NOWHERE,
        units=(
            "kublr.service",
            "docker.service",
        ),
    )
    assert (result.returncode, result.stdout) == (1, f"docker.service is {state}\n")
    result = host.look(
        "stop/is_inactive.sh",
        units=(
            "kublr.service",
            "docker.service",
        ),
    )
    assert (result.returncode, result.stdout) == (1, f"docker.service is {state}\n")
    assert host.look("stop/is_inactive.sh", units=("kublr.service",)).returncode == 0


def test_host_without_member_is_down(host: FakeHost) -> None:
    stub_unit_states(host)
    result = host.look("down/is_down.sh", member="", sockets=NOWHERE, units=("kubelet.service",))
    assert (result.returncode, result.stdout) == (0, "")


# --- Workers --------------------------------------------------------------------------------------------


ALL_UNITS = ("kublr.service", "kublr-kubelet.service", "docker.socket", "docker.service")


def restart_worker(host: FakeHost, units: tuple[str, ...]) -> int:
    """Restart a worker that has no pods, and return the exit status."""
    (host.programs / "grep").symlink_to("/bin/false")  # hides this machine's own pods
    values = {"limit_s": 1, "drop_ins": host.root, "kubelet_units": units[0], "node": "worker-1"}
    return host.act("workers/restart.sh", units=units, **values).returncode


def test_worker_services_stop_in_vendor_order(host: FakeHost) -> None:
    stub_unit_states(host)
    assert restart_worker(host, ALL_UNITS) == 0
    assert host.calls == [*(f"systemctl stop {unit}" for unit in ALL_UNITS), "systemctl restart kublr.service"]


def test_single_kubelet_is_restarted_without_separate_stop(host: FakeHost) -> None:
    stub_unit_states(host)
    assert restart_worker(host, ("kubelet.service",)) == 0
    assert host.calls == ["systemctl restart kubelet.service"]


@pytest.mark.parametrize("stuck", ALL_UNITS)
def test_action_fails_if_service_does_not_stop(host: FakeHost, stuck: str) -> None:
    host.program("systemctl", f'[ "$2" != {stuck} ]')
    assert restart_worker(host, ALL_UNITS) == 1
    assert host.calls == [f"systemctl stop {unit}" for unit in ALL_UNITS[: ALL_UNITS.index(stuck) + 1]]


def mark_started(host: FakeHost, boot: str, ticks: int, attempt: str = "1-a1b2") -> None:
    """Write the start marker of the worker's restart, with a boot ID and the clock ticks since that boot."""
    directory = host.folder / "steps/workers.restart" / attempt
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "started").write_text(f"{boot} 77 {ticks} 1795360500\n")


def is_restarted(host: FakeHost, how: str) -> ScriptResult:
    return host.look(
        "workers/is_restarted.sh", restarts=host.steps("workers.restart"), how=how, kubelet="kubelet.service"
    )


BOOT = Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def start_ticks(pid: int) -> int:
    """Read field 22 of /proc/PID/stat (proc(5)); field 2 is the name, in parentheses."""
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])


def test_restart_must_follow_the_latest_attempt(host: FakeHost) -> None:
    mark_started(host, "another-boot", 1, "9-a1b2")
    mark_started(host, BOOT, start_ticks(1) + 1, "10-c3d4")  # sorts first as text
    assert is_restarted(host, "reboot").stdout == "not rebooted yet\n"


def test_reboot_is_detected_by_boot_id_or_init_start_time(host: FakeHost) -> None:
    assert is_restarted(host, "reboot").stdout == "not restarted yet\n"
    mark_started(host, BOOT, start_ticks(1) + 1)
    result = is_restarted(host, "reboot")
    assert (result.returncode, result.stdout) == (1, "not rebooted yet\n")
    mark_started(host, "another-boot", start_ticks(1) + 1)
    result = is_restarted(host, "reboot")
    assert result.returncode == 0
    assert 0 < int(result.stdout) <= time.time()  # when the first process started
    mark_started(host, BOOT, start_ticks(1) - 1)  # a container keeps the boot id; its first process is new
    assert is_restarted(host, "reboot").returncode == 0


def test_service_restart_is_detected_by_kubelet_start_time(host: FakeHost) -> None:
    kubelet = start_ticks(os.getpid())
    host.program("systemctl", f"echo MainPID={os.getpid()}")
    mark_started(host, BOOT, kubelet + 1)
    result = is_restarted(host, "services")
    assert (result.returncode, result.stdout) == (1, "kubelet.service has not restarted yet\n")
    for boot, ticks in ((BOOT, kubelet - 1), ("another-boot", kubelet + 1)):
        mark_started(host, boot, ticks)
        result = is_restarted(host, "services")
        assert result.returncode == 0
        assert abs(int(result.stdout) - unix_time(kubelet)) <= 1
    host.program("systemctl", "echo MainPID=0")
    assert is_restarted(host, "services").returncode == 1


def unix_time(ticks: int) -> float:
    boot = next(line for line in Path("/proc/stat").read_text().splitlines() if line.startswith("btime "))
    return int(boot.split()[1]) + ticks / os.sysconf("SC_CLK_TCK")


@pytest.mark.parametrize(("was_running", "runs", "starts"), [("", "false", 0), ("yes", "false", 1), ("", "true", 1)])
def test_seeder_starts_again_only_if_it_ran(host: FakeHost, was_running: str, runs: str, starts: int) -> None:
    host.program("systemctl", f'[ "$1" != is-active ] || {runs}')
    assert host.act("stop/seeder.sh", unit="seed.service", was_running=was_running).returncode == 0
    assert host.calls[-1] == "systemctl stop -- seed.service"
    for _ in range(2):
        assert host.act("release/seeder.sh", unit="seed.service").returncode == 0
    assert host.calls.count("systemctl start --no-block -- seed.service") == starts


CHECKPOINT = 'E0306 kubelet.go:1392] "Failed to start ContainerManager" err="could not restore state from checkpoint"'


@pytest.mark.parametrize("how", ["services", "pods", "reboot"])
def test_worker_reports_the_error_of_an_exiting_kubelet(host: FakeHost, how: str) -> None:
    mark_started(host, "another-boot", 1)
    log = f"{CHECKPOINT}\nMain process exited\nFailed to start kubelet: The Kubernetes Node Agent.\n"
    host.program("journalctl", f"echo '{log * 3}'")
    host.program("systemctl", "case $1 in show) echo MainPID=0 ;; is-active) echo failed ;; esac")
    result = is_restarted(host, how)
    assert result.returncode == 1
    assert result.stdout.splitlines() == [
        "systemd has stopped restarting kubelet",
        f"kubelet exits at every start (3 times): {CHECKPOINT}",
    ]


def test_kubelet_that_has_stayed_up_is_restarted_despite_its_exits(host: FakeHost) -> None:
    mark_started(host, "another-boot", 1)
    host.program("journalctl", "echo Main process exited; echo Main process exited")
    host.program("systemctl", "echo MainPID=1")
    assert is_restarted(host, "services").returncode == 0


def test_restart_clears_the_start_limit(host: FakeHost) -> None:
    host.program("systemctl", f"case $(cat {host.root}/calls) in *reset-failed*) ;; *) exit 1 ;; esac")
    assert restart_worker(host, ("kubelet.service",)) == 0
    assert host.calls[-1] == "systemctl start -- kubelet.service"
