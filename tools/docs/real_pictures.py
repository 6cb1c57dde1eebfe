"""Draw the README's pictures from commands that run on a terminal against real Kubernetes."""

import re
import shlex
import shutil
import sys
import tempfile
import time
from pathlib import Path

from rich.text import Text

from harness.commands import each
from harness.laptop import Laptop
from harness.real.applications import Applications
from harness.real.cluster import RealCluster
from harness.terminal import Terminal
from tools.demo.narration import COLUMNS
from tools.docs.pictures import SHOWN_HOME, draw_lines, screen_lines

INVENTORY = "prod-1.yml"
BACKUP = "backup.db"
_PAUSE_S = 20


def prepare_laptop(real: RealCluster, home: Path) -> Laptop:
    shutil.copy(real.inventory, home / INVENTORY)
    for name in ("id_ed25519", "known_hosts"):
        shutil.copy(real.folder / name, home)
    return Laptop(home, None, {"COLUMNS": str(COLUMNS)})


def type_command(laptop: Laptop, command: str, answer: str = "") -> list[Text]:
    """Run a command, and return the screen with the command and its output. Raises RuntimeError if it fails."""
    with Terminal(laptop, *shlex.split(command)[1:]) as window:
        if answer:
            window.until("Type the cluster's name")
            window.type(f"{answer}\n")
        if window.end():
            raise RuntimeError(window.seen.decode())
    output = window.seen.decode().replace(str(laptop.home), SHOWN_HOME)
    output = re.sub(r"\S+/(?=etcd:)", "", output)  # the image's registry
    return [Text(f"$ {command}", "bold"), *screen_lines(output)]


def draw_undo(real: RealCluster, laptop: Laptop) -> None:
    real.kubectl("create", "namespace", "pay")
    real.kubectl("create", "configmap", "conf", "-n", "pay", "--from-literal=mode=live", "--from-literal=currency=EUR")
    time.sleep(_PAUSE_S)  # so that `--since` leaves out the creation
    real.kubectl("patch", "configmap/conf", "-n", "pay", '--patch={"data": {"mode": "test", "currency": null}}')
    changes = type_command(laptop, f"orchestrator changes -i {INVENTORY} -n pay --since {_PAUSE_S - 5}s -q")
    suggested = changes[-1].plain.removeprefix("  to undo  ")
    undo = type_command(laptop, f"{suggested} -q", real.machines.name)
    if real.objects("configmaps")["pay/conf"]["data"] != {"mode": "live", "currency": "EUR"}:
        raise RuntimeError("the undo has not brought the values back")
    draw_lines([*changes, Text(), *undo], "changes", "changes")


def back_up_and_work(real: RealCluster, laptop: Laptop) -> None:
    applications = Applications(real)
    applications.deploy()
    real.save_snapshot(laptop.home / BACKUP)
    applications.work(applications.finish_invoice, applications.upgrade_wiki)
    real.kubectl("create", "configmap", "order-1042", "--from-literal=state=paid")


def lose_quorum(real: RealCluster) -> None:
    each(real.hosts.masters[1:], lambda host: real.damage_database(host.name))
    survivor = real.hosts.masters[0].name
    real.wait(lambda: not real.ready(survivor), "outage")


def draw_plan(laptop: Laptop) -> None:
    """Draw a whole plan, without the progress that precedes it."""
    command = f"plan -i {INVENTORY} --snapshot {BACKUP}"
    draw_lines(type_command(laptop, f"orchestrator {command} -q"), "plan", command)


def main() -> None:
    real = RealCluster.from_environment()
    if real.is_up():
        sys.exit("error: the pictures would destroy the real cluster that is running\nnext: make real-down")
    try:
        real.up()
        with tempfile.TemporaryDirectory() as home:
            laptop = prepare_laptop(real, Path(home))
            draw_undo(real, laptop)
            back_up_and_work(real, laptop)
            lose_quorum(real)
            draw_plan(laptop)
    finally:
        real.down()


if __name__ == "__main__":
    main()
