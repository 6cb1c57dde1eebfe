"""The restores that `make bench-outage` compares: both of the product's strategies, scripted steps, and Ansible.

A plain stop and start of the same services, without a restore, is the lower bound. Every variant logs in as the
inventory specifies (each master becomes root in a different way), and starts with open connections and with the
snapshot already on every master. Each variant returns its own measurement of the outage.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.lab.commands import LabError, run, wait
from tests.e2e.lab.hosts import DATA
from tests.e2e.lab.lab import REPOSITORY
from tools.bench.cluster import STAGED, Cluster, Login, old_data_path

TIMEOUT_S = 900.0
ANSIBLE = REPOSITORY / ".lab" / "ansible"
PLAYBOOK = Path(__file__).with_name("restore.yml")


@dataclass(frozen=True, slots=True)
class ReportedTimes:
    """What a variant measured itself: its monotonic end time, its outage if known, and the fixed dwell within it."""

    ended_s: float
    outage_s: float | None = None
    dwell_s: float = 0.0


Variant = Callable[[Cluster], ReportedTimes]


def aided(cluster: Cluster) -> ReportedTimes:
    return _product(cluster, "aided")


def manual(cluster: Cluster) -> ReportedTimes:
    return _product(cluster, "manual")


def _product(cluster: Cluster, strategy: str) -> ReportedTimes:
    """Run `orchestrator restore` as an operator would, and take the outage from its report."""
    with tempfile.TemporaryDirectory() as laptop:
        environment = {
            **os.environ,
            "XDG_STATE_HOME": laptop,
            "ORCHESTRATOR_SUDO_PASSWORD_FILE": str(cluster.password_file),
        }
        argv = [
            str(Path(sys.executable).with_name("orchestrator")), "restore", f"--inventory={cluster.inventory}",
            f"--snapshot={cluster.snapshot}", "--override=quorum-healthy", "--confirm=lab", "--json", "--quiet",
            f"--strategy={strategy}",
        ]  # fmt: skip
        report = json.loads(run(argv, environment=environment))
    return ReportedTimes(time.monotonic(), report["outage_s"], report["dwell_s"])


def stop_start(cluster: Cluster) -> ReportedTimes:
    """Stop and restart the services without a restore, and wait until every member has a quorum."""
    with persistent_shells(cluster.logins, cluster.ssh_options) as shells:
        started_s = time.monotonic()
        for step in (_STOP, "systemctl start kublr", _HEALTHY):
            shells(step)
        ended_s = time.monotonic()
    return ReportedTimes(ended_s, ended_s - started_s)


def scripted_steps(cluster: Cluster) -> ReportedTimes:
    """Run each step on all masters in parallel, and wait for all of them before the next step.

    Unlike the product, the script does not hash the old data, flush the scheduled file, hold the services down, or
    prove that the raft log is new.
    """
    steps = (
        _STOP,
        f"cp -a {DATA}/member {old_data_path()}",
        f"/opt/kublr/bin/kublr etcd restore --file {STAGED}",
        f"sha256sum {DATA}/restore.db",
        "systemctl start kublr",
        _POLL.format(revision=cluster.revision, hash_kv=cluster.hash_kv),
    )
    with persistent_shells(cluster.logins, cluster.ssh_options) as shells:
        started_s = time.monotonic()
        for step in steps:
            outputs = shells(step)
            if step.startswith("sha256sum") and any(cluster.sha256 not in text for text in outputs.values()):
                raise LabError(f"restore.db differs from the snapshot: {outputs}")
        ended_s = time.monotonic()
    return ReportedTimes(ended_s, ended_s - started_s)


_STOP = "systemctl stop kublr && systemctl stop kublr-kubelet && systemctl stop docker.socket docker"

# Waits until the member has a quorum.
_HEALTHY = """pki=/etc/kubernetes/pki/etcd
ask() {
    if command -v curl >/dev/null; then
        curl -s --cacert $pki/ca.crt --cert $pki/peer.crt --key $pki/peer.key https://127.0.0.1:2379/health
    else
        printf 'GET /health HTTP/1.0\\r\\n\\r\\n' |
            openssl s_client -quiet -connect 127.0.0.1:2379 -CAfile $pki/ca.crt -cert $pki/peer.crt \\
            -key $pki/peer.key 2>/dev/null
    fi
}
tries=1000
until ask | grep -q '"health":"true"'; do
    tries=$((tries - 1))
    [ $tries -gt 0 ]
    sleep 0.3
done"""

# Waits until the member reports the expected hash. Uses curl, or openssl on the host without curl.
_POLL = """pki=/etc/kubernetes/pki/etcd
body='{{"revision":{revision}}}'
ask() {{
    if command -v curl >/dev/null; then
        curl -s --http1.1 --cacert $pki/ca.crt --cert $pki/peer.crt --key $pki/peer.key -X GET -d "$body" \
            https://127.0.0.1:2380/members/hashkv
    else
        printf 'GET /members/hashkv HTTP/1.0\\r\\nContent-Length: %s\\r\\n\\r\\n%s' "${{#body}}" "$body" |
            openssl s_client -quiet -connect 127.0.0.1:2380 -CAfile $pki/ca.crt -cert $pki/peer.crt \
            -key $pki/peer.key 2>/dev/null
    fi
}}
tries=1000
until ask | grep -q '"hash":{hash_kv}[,}}]'; do
    tries=$((tries - 1))
    [ $tries -gt 0 ]
    sleep 0.3
done"""


@contextmanager
def persistent_shells(
    logins: Mapping[str, Login], ssh_options: Sequence[str]
) -> Iterator[Callable[..., Mapping[str, str]]]:
    """Yield a function that runs a script as root over persistent SSH connections.

    The function runs the script on all masters in parallel, or only on the masters passed after the script.
    """
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor() as pool, ExitStack() as connections:
        options = (*ssh_options, "-o", f"ControlPath={directory}/%h")
        for login in logins.values():
            connections.enter_context(_connection((*options, "-M", "-N", f"{login.user}@{login.address}")))

        def run_on_host(name: str, script: str) -> str:
            login = logins[name]
            command = f"{login.become}{shlex.join(('sh', '-euc', script))}"
            argv = ["ssh", *options, f"{login.user}@{login.address}", command]
            return run(argv, f"{login.password}\n".encode() if login.password else b"")

        def run_on_hosts(script: str, *only: str) -> Mapping[str, str]:
            names = only or tuple(logins)
            return dict(zip(names, pool.map(run_on_host, names, (script,) * len(names)), strict=True))

        wait(lambda: len(list(Path(directory).iterdir())) == len(logins), "SSH connections")
        run_on_hosts("true")
        yield run_on_hosts


@contextmanager
def _connection(arguments: tuple[str, ...]) -> Iterator[None]:
    """Run an SSH ControlMaster process, whose connection other ssh commands share."""
    with subprocess.Popen(["ssh", *arguments], stdin=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()  # ssh sometimes ignores a SIGTERM


def ansible(cluster: Cluster) -> ReportedTimes:
    """Run restore.yml, whose last task waits until every member reports the expected hash."""
    run_playbook(PLAYBOOK, _ansible_inventory(cluster))
    return ReportedTimes(time.monotonic())


def run_playbook(playbook: Path, inventory: dict[str, object]) -> None:
    """Run ansible-playbook. Raises LabError if a task fails."""
    environment = {**os.environ, "ANSIBLE_CONFIG": str(playbook.with_name("ansible.cfg"))}
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "inventory.json")
        path.touch(mode=0o600)
        path.write_text(json.dumps(inventory))
        environment["ANSIBLE_HOME"] = directory
        argv = [str(ANSIBLE / "bin" / "ansible-playbook"), "-i", str(path), str(playbook)]
        result = subprocess.run(argv, env=environment, capture_output=True, check=False, timeout=TIMEOUT_S)
    if result.returncode != 0:
        raise LabError(f"ansible-playbook: exit {result.returncode}\n{result.stdout.decode()}{result.stderr.decode()}")


def _ansible_inventory(cluster: Cluster) -> dict[str, object]:
    hosts = {
        name: {
            "ansible_host": login.address,
            "ansible_user": login.user,
            "ansible_become": login.user != "root",
            **({"ansible_become_password": login.password} if login.password else {}),
        }
        for name, login in cluster.logins.items()
    }
    variables = {
        "ansible_ssh_common_args": " ".join(cluster.ssh_options),
        "data": DATA,
        "old_copy": old_data_path(),
        "snapshot": STAGED,
        "snapshot_sha256": cluster.sha256,
        "revision": cluster.revision,
        "hash_kv": cluster.hash_kv,
    }
    return {"masters": {"hosts": hosts, "vars": variables}}
