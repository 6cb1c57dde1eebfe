"""A kubeadm cluster with a bastion and many workers, which are cheap because they have only the pause image."""

from dataclasses import replace
from pathlib import Path

from harness.commands import LabError, each, run
from harness.lab.hosts import Host
from harness.real import kubeadm
from harness.real.build import Versions
from harness.real.hosts import Hosts, Machines, log_progress
from harness.real.images import SANDBOX
from harness.real.layout import Layout

BASTION = Host("bastion", 10)
MAX_WORKERS = 230
"""All hosts are in one /24 network."""
_PAUSE_ARCHIVE = "/root/pause.tar"


def layout(worker_count: int) -> Layout:
    """Raises LabError if the lab cannot have that many workers."""
    if not 1 <= worker_count <= MAX_WORKERS:
        raise LabError(f"the lab can have 1 to {MAX_WORKERS} workers, not {worker_count}")
    workers = tuple(Host(f"worker-{number}", 20 + number) for number in range(1, worker_count + 1))
    hosts = Hosts(workers=workers, bastions=(BASTION,))
    return replace(kubeadm.LAYOUT, name="wide", bring_up=_bring_up, hosts=hosts, sources=(Path(__file__),))


def _bring_up(machines: Machines, versions: Versions, images: Path) -> None:
    kubeadm.bring_up(replace(machines, hosts=replace(machines.hosts, workers=())), versions, images)
    master = machines.hosts.masters[0].name
    pause = machines.directory / "pause.tar"
    machines.exec(master, ["ctr", "-n", "k8s.io", "images", "export", _PAUSE_ARCHIVE, SANDBOX])
    run(["docker", "cp", f"{machines.container(master)}:{_PAUSE_ARCHIVE}", str(pause)])
    join_command = machines.shell(master, "kubeadm token create --print-join-command").split()

    def join(worker: Host) -> None:
        kubeadm.import_images(machines, worker, pause)
        machines.exec(worker.name, [*join_command, "--ignore-preflight-errors=all"])

    log_progress(f"joining {len(machines.hosts.workers)} workers with only the pause image")
    each(machines.hosts.workers, join)
