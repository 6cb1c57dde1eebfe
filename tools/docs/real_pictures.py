"""Take the README's pictures and the samples of a restore from commands on a terminal, against real Kubernetes."""

import re
import shlex
import shutil
import sys
import tempfile
import time
from pathlib import Path

import yaml
from rich.text import Text

from harness.commands import each
from harness.laptop import Laptop
from harness.real.applications import Applications
from harness.real.cluster import RealCluster
from harness.terminal import Terminal
from tools.demo.narration import COLUMNS
from tools.docs import markdown
from tools.docs.pictures import SHOWN_HOME, draw_lines, screen_lines

CLUSTER = "prod-1"
INVENTORY = f"{CLUSTER}.yml"
BACKUP = "backup.db"
_PLAN = f"plan -i {INVENTORY} --snapshot {BACKUP}"
_RESTORE = f"restore -i {INVENTORY} --snapshot {BACKUP}"
_QUESTION = "Type the cluster's name"
_PAGE_COLUMNS = 100
_PAUSE_S = 20


def prepare_laptop(real: RealCluster, home: Path) -> Laptop:
    inventory = yaml.safe_load(real.inventory.read_text()) | {"cluster": CLUSTER, "defaults": {"user": "ops"}}
    del inventory["policies"]["workers"]  # the lab's is not the default
    (home / INVENTORY).write_text(yaml.safe_dump(inventory))
    (home / ".ssh").mkdir(mode=0o700)
    for name in ("id_ed25519", "known_hosts"):
        shutil.copy(real.folder / name, home / ".ssh")
    return Laptop(home, None, {"COLUMNS": str(COLUMNS)})


def type_command(laptop: Laptop, command: str, answer: str = "") -> list[Text]:
    """Run a command, and return the screen with the command and its output. Raises RuntimeError if it fails."""
    with Terminal(laptop, *shlex.split(command)[1:]) as window:
        if answer:
            window.until(_QUESTION)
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
    undo = type_command(laptop, f"{suggested} -q", CLUSTER)
    if real.objects("configmaps")["pay/conf"]["data"] != {"mode": "live", "currency": "EUR"}:
        raise RuntimeError("the undo has not brought the values back")
    draw_lines([*changes, Text(), *undo], "changes", "changes")


def back_up_and_work(real: RealCluster, laptop: Laptop) -> None:
    applications = Applications(real)
    applications.deploy()
    applications.kubectl("delete", "pod/archive", "pv/archive-disk")  # its terminating PVC is a rare case
    real.save_snapshot(laptop.home / BACKUP)
    applications.work(applications.finish_invoice, applications.upgrade_wiki)
    real.kubectl("create", "configmap", "order-1042", "--from-literal=state=paid")


def lose_quorum(real: RealCluster) -> None:
    each(real.hosts.masters[1:], lambda host: real.damage_database(host.name))
    survivor = real.hosts.masters[0].name
    real.wait(lambda: not real.ready(survivor), "outage")


def draw_plan(laptop: Laptop) -> None:
    """Draw a whole plan, without the progress that precedes it."""
    draw_lines(type_command(laptop, f"orchestrator {_PLAN} -q"), "plan", _PLAN)


def sample(laptop: Laptop, command: str, *, is_run: bool = True) -> str:
    """Return a plan, or the result of a run."""
    screen = type_command(laptop, f"orchestrator {command} -q", CLUSTER if is_run else "")
    lines = [line.plain.rstrip() for line in screen[1:]]
    first = next(number for number, line in enumerate(lines) if line.startswith("result " if is_run else "Restore "))
    return "\n".join(lines[first:]) + "\n"


def interrupt_restore(laptop: Laptop) -> None:
    with Terminal(laptop, *shlex.split(_RESTORE)) as window:
        window.until(_QUESTION)
        window.type(f"{CLUSTER}\n")
        window.until("stop etcd, and verify")
        window.type("\x03")
        window.end()


def write_samples(real: RealCluster, laptop: Laptop) -> None:
    """Type the commands of the pages on a restore and its undo, beginning in the outage."""
    laptop.variables["COLUMNS"] = str(_PAGE_COLUMNS)
    plan = sample(laptop, _PLAN, is_run=False)
    interrupt_restore(laptop)
    aborted = sample(laptop, f"abort -i {INVENTORY}")
    restored = sample(laptop, f"{_RESTORE} --at end")
    replace_blocks("restore", plan, restored)

    real.save_snapshot(laptop.home / BACKUP)
    sample(laptop, f"{_RESTORE} --override quorum-healthy")
    replace_blocks("rollback", aborted, sample(laptop, f"rollback -i {INVENTORY}"))


def replace_blocks(name: str, *samples: str) -> None:
    page = markdown.ROOT / f"docs/{name}.md"
    text = markdown.read(page)
    for block, new in zip(markdown.blocks(text), samples, strict=True):
        text = text.replace(block.text, new)
    page.write_text(text, encoding="utf-8")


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
            write_samples(real, laptop)
    finally:
        real.down()


if __name__ == "__main__":
    main()
