"""The baselines of `make bench-transfer`: one scp per host and Ansible's `copy`.

Each baseline opens its own connections as root, from one process or from one per host. Each function returns when
those processes have exited.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from harness.commands import LabError, run
from harness.lab.lab import Lab
from tools.bench.transfer_file import Sample
from tools.bench.transfer_ours import TARGET_PATH

ANSIBLE = Path(sys.executable).with_name("ansible-playbook")
PLAYBOOK = Path(__file__).with_name("transfer.yml")
TIMEOUT_S = 900.0


def versions() -> str:
    """Return each tool's version as it prints it."""
    ssh = subprocess.run(["ssh", "-V"], capture_output=True, check=True).stderr.decode()
    return f"{ssh.split(',')[0]}, {run([str(ANSIBLE), '--version']).splitlines()[0]}"


def scp(lab: Lab, hosts: Sequence[str], sample: Sample) -> None:
    """Copy to all hosts at once, with OpenSSH's default ciphers, without compression."""
    with ExitStack() as stack:
        running = [
            stack.enter_context(
                subprocess.Popen(
                    ["scp", "-q", *_ssh_options(lab), str(sample.path), f"root@{lab.addresses[host]}:{TARGET_PATH}"],
                    stdin=subprocess.DEVNULL,
                    stderr=subprocess.PIPE,
                )
            )
            for host in hosts
        ]
        failed = [process for process in running if process.wait()]
        if failed:
            errors = [process.stderr.read().decode() for process in failed if process.stderr]
            raise LabError(f"scp: {errors}")


def ansible(lab: Lab, hosts: Sequence[str], sample: Sample) -> None:
    """Copy with as many forks as hosts, and pipelining."""
    entries = {name: {"ansible_host": lab.addresses[name], "ansible_user": "root"} for name in hosts}
    variables = {
        "ansible_ssh_common_args": " ".join(_ssh_options(lab)), "file": str(sample.path), "place": TARGET_PATH
    }  # fmt: skip
    with tempfile.TemporaryDirectory() as directory:
        inventory = Path(directory, "inventory.json")
        inventory.write_text(json.dumps({"all": {"hosts": entries, "vars": variables}}))
        environment = {"ANSIBLE_CONFIG": str(PLAYBOOK.with_name("ansible.cfg")), "ANSIBLE_HOME": directory}
        argv = [str(ANSIBLE), f"--forks={len(hosts)}", "-i", str(inventory), str(PLAYBOOK)]
        _run_tool(argv, environment)


def _ssh_options(lab: Lab) -> tuple[str, ...]:
    return (
        "-F", "none", "-i", str(lab.folder / "id_ed25519"), "-o", "IdentitiesOnly=yes",
        "-o", f"UserKnownHostsFile={lab.folder / 'known_hosts'}",
    )  # fmt: skip


def _run_tool(argv: list[str], environment: Mapping[str, str]) -> None:
    variables = {**os.environ, **environment}
    try:
        result = subprocess.run(
            argv, env=variables, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=TIMEOUT_S
        )
    except subprocess.TimeoutExpired as error:
        raise LabError(str(error)) from error
    if result.returncode:
        raise LabError(f"{argv[0]}: exit {result.returncode}\n{result.stdout.decode()}{result.stderr.decode()}")
