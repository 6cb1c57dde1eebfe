"""Give one member other data than the rest, without etcd noticing."""

from tests.e2e.lab.commands import wait
from tests.e2e.lab.hosts import DATA
from tests.e2e.lab.lab import Lab

DATABASE = f"{DATA}/member/snap/db"


def change_value(lab: Lab, host: str, value: str) -> None:
    """Turn a value into capitals in that member's database. The member is stopped meanwhile: it moves its pages."""
    lab.exec(host, ["systemctl", "stop", "kublr", "kublr-kubelet", "docker.socket", "docker"])
    try:
        wait(lambda: lab.succeeds(host, ["flock", "-n", DATABASE, "true"]), "the end of its etcd")
        lab.exec(host, ["sed", "-i", f"s/{value}/{value.upper()}/", DATABASE])
    finally:
        lab.exec(host, ["systemctl", "start", "docker", "kublr"])
        lab.wait_healthy()
