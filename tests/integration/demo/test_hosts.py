"""Test the demo's hosts: an SSH server that behaves like OpenSSH, and the stand-ins for systemd and Docker."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import AsyncIterator
from pathlib import Path

import asyncssh
import pytest

from tools.demo.cluster import Cluster, hosts
from tools.demo.host.sshd import MAX_SESSIONS
from tools.demo.host_files import DATA
from tools.demo.hosts import DirectorySite, Host

pytestmark = pytest.mark.e2e

# The subnet differs from the demo's and from those of other test workers, which may run at the same time.
SUBNET = f"127.77.{1 + int(os.environ.get('PYTEST_XDIST_WORKER', 'gw0').removeprefix('gw'))}"
UNITS = "kublr kublr-kubelet docker docker.socket"


@contextlib.asynccontextmanager
async def running_cluster(directory: Path, masters: int, workers: int) -> AsyncIterator[Cluster]:
    cluster = Cluster(DirectorySite(directory, hosts(SUBNET, masters, workers)))
    cluster.create()
    try:
        await cluster.switch_on()
        yield cluster
    finally:
        await cluster.switch_off()


@pytest.fixture
async def worker(tmp_path: Path) -> AsyncIterator[tuple[Cluster, Host]]:
    async with running_cluster(tmp_path, masters=0, workers=1) as cluster:
        yield cluster, cluster.site.hosts[0]


async def states(cluster: Cluster, host: Host) -> list[str]:
    return (await cluster.run(host, f"systemctl is-active {UNITS}; true")).split()


async def wait_for_output(cluster: Cluster, host: Host, command: str, expected: str, timeout_s: float = 15.0) -> None:
    """Wait until the command prints ``expected``."""
    deadline = time.monotonic() + timeout_s
    while (output := (await cluster.run(host, f"{command}; true")).strip()) != expected:
        assert time.monotonic() < deadline, output
        await asyncio.sleep(0.2)


async def test_login_is_root_and_passes_streams_and_exit_status(worker: tuple[Cluster, Host]) -> None:
    cluster, host = worker
    async with cluster.connected(host) as connection:
        assert (await connection.run("id -u", check=True)).stdout == "0\n"
        result = await connection.run("cat; echo no >&2; exit 7", input="yes")
        assert (result.stdout, result.stderr, result.exit_status) == ("yes", "no\n", 7)
        assert (await connection.run("kill -9 $$")).exit_signal == ("KILL", False, "", "en-US")
        large = await connection.run("head -c 20000000 /dev/zero", encoding=None, check=True)
        assert len(large.stdout or b"") == 20_000_000


async def test_sessions_beyond_the_openssh_limit_are_refused(worker: tuple[Cluster, Host]) -> None:
    cluster, host = worker
    async with cluster.connected(host) as connection:
        for _ in range(MAX_SESSIONS):
            await connection.create_process("sleep 60")
        with pytest.raises(asyncssh.ChannelOpenError):
            await connection.run("true")


async def test_command_survives_lost_connection(worker: tuple[Cluster, Host], tmp_path: Path) -> None:
    cluster, host = worker
    async with cluster.connected(host) as connection:
        await connection.create_process(f"sleep 1; touch {tmp_path}/done; cat; touch {tmp_path}/stdin-ended")
        connection.abort()
    await wait_for_output(cluster, host, f"ls {tmp_path}/done {tmp_path}/stdin-ended | wc -l", "2")


async def test_other_keys_are_refused(worker: tuple[Cluster, Host]) -> None:
    cluster, host = worker
    asyncssh.generate_private_key("ssh-ed25519").write_private_key(str(cluster.ssh / "id_ed25519"))
    with pytest.raises(asyncssh.PermissionDenied):
        await cluster.run(host, "true")


async def test_hold_survives_reboot_and_docker_socket(worker: tuple[Cluster, Host]) -> None:
    cluster, host = worker
    await wait_for_output(cluster, host, f"systemctl is-active {UNITS} | sort -u", "active")
    hold, units = cluster.site.on_host(host, "/root/hold"), cluster.site.on_host(host, "/etc/systemd/system")
    await cluster.run(
        host,
        f"""set -e; touch {hold}
        for unit in kublr.service kublr-kubelet.service docker.service docker.socket; do
            mkdir {units}/$unit.d
            printf '[Unit]\\nConditionPathExists=!%s\\n' {hold} >{units}/$unit.d/hold.conf
        done
        systemctl stop kublr && systemctl stop kublr-kubelet && systemctl stop docker docker.socket""",
    )
    assert set(await states(cluster, host)) == {"inactive"}
    await cluster.run(host, "systemctl start kublr docker")
    with pytest.raises(asyncssh.ProcessError):
        await cluster.run(host, "docker ps")
    assert set(await states(cluster, host)) == {"inactive"}

    with contextlib.suppress(asyncssh.Error):
        await cluster.run(host, "systemctl reboot; sleep 10")
    await cluster.wait_for_ssh(host)
    assert set(await states(cluster, host)) == {"inactive"}

    await cluster.run(host, f"rm {hold} && systemctl start docker.socket && docker ps")
    assert await states(cluster, host) == ["inactive", "inactive", "active", "active"]
    await cluster.run(host, "systemctl start kublr")
    await wait_for_output(cluster, host, f"systemctl is-active {UNITS} | sort -u", "active")


async def test_containers_follow_their_services(tmp_path: Path) -> None:
    async with running_cluster(tmp_path, masters=1, workers=0) as cluster:
        (host,) = cluster.masters
        await cluster.wait_healthy(cluster.masters)
        etcd = "docker ps --format '{{.Names}}' | grep k8s_etcd_"
        name = (await cluster.run(host, etcd)).strip()
        db = cluster.site.on_host(host, f"{DATA}/member/snap/db")
        lock_state = f"flock -n {db} true && echo free || echo taken"

        await cluster.run(host, "systemctl stop kublr kublr-kubelet")
        assert (await cluster.run(host, etcd)).strip() == name, "stopping the kubelet must leave containers running"
        assert (await cluster.run(host, lock_state)).strip() == "taken"
        await cluster.run(host, "systemctl stop docker docker.socket")
        assert (await cluster.run(host, lock_state)).strip() == "free"

        await cluster.run(host, "systemctl start kublr")
        await cluster.wait_healthy(cluster.masters)
        restarted = (await cluster.run(host, etcd)).strip()
        assert restarted == name.removesuffix("_0") + "_1"
        assert '"etcd-version":"3.5.1"' in await cluster.run(host, f"docker logs {restarted}")
