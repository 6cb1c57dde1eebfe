"""`make bench-earlier COMMIT=…`: whether `plan` or the outage has become slower since that commit; it writes its page.

Both programs take turns on the same lab, with a snapshot of 20 MB. LAB and LAB_SUBNET select the lab.
"""

from __future__ import annotations

import json
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path

import yaml

from tests.bench.cluster import masters_only
from tests.bench.figures import load, machine
from tests.bench.turns import play_by_turns
from tests.lab.commands import LabError, run
from tests.lab.conftest import small_snapshot
from tests.lab.hosts import MASTERS
from tests.lab.lab import REPOSITORY, Lab
from tests.lab.laptop import Laptop

PAGE = REPOSITORY / "docs" / "evidence" / "bench-earlier.md"
NOW = "this checkout"
PROGRAM = (sys.executable, "-m", "orchestrator")  # the installed command names a module that may have moved
PLANS, RESTORES, GOAL = 9, 3, 1.02
_PAGE = """# Against an earlier commit

`make bench-earlier COMMIT={commit}` wrote this page on {date}. The lab has three masters and two
workers, and the snapshot 20 MB. The laptop and all hosts share one machine:
{machine}. Load average at the end: {load}.

| median seconds | rounds | {commit} | this checkout |
| --- | --: | --: | --: |
{rows}

```
{ratios}
```

*Plan* is the whole command. *Outage* is each program's own figure for an aided restore. That of
e244001 ends with the members' proof; today's goes on until every API server is ready.
"""


def checked_out(commit: str, folder: Path) -> Path:
    folder.mkdir()
    run(["git", "-C", str(REPOSITORY), "archive", f"--output={folder}.tar", commit])
    run(["tar", "-xf", f"{folder}.tar", "-C", str(folder)])
    return folder


def medians(laptops: Mapping[str, Laptop], play: Callable[[Laptop], float], rounds: int) -> dict[str, float]:
    played = play_by_turns(laptops, lambda name: (name, play(laptops[name])), rounds)
    return {name: statistics.median(seconds for who, seconds in played if who == name) for name in laptops}


def measure(lab: Lab, commit: str, folder: Path) -> dict[str, tuple[int, dict[str, float]]]:
    """Return the rounds, and the median seconds of both programs, by figure. Raises LabError if a command fails."""
    lab.seed(small_snapshot())
    given = ("--snapshot", lab.backup(MASTERS[0].name, folder / "backup.db"), "--override", "quorum-healthy")
    masters = masters_only(lab, yaml.safe_load(lab.inventory.read_text()))
    laptops = {
        name: Laptop(folder / f"home-{number}", lab.folder / "sudo-password", {"PYTHONPATH": str(code)}, PROGRAM)
        for number, (name, code) in enumerate(((commit, checked_out(commit, folder / "code")), (NOW, REPOSITORY)))
    }

    def printed(laptop: Laptop, *arguments: str | Path) -> str:
        ended = laptop.run(*arguments, *given, "--quiet")
        if ended.code != 0:
            raise LabError(str(ended))
        return ended.out

    def plan(laptop: Laptop) -> float:
        began_s = time.monotonic()
        printed(laptop, "plan", "-i", lab.inventory)
        return time.monotonic() - began_s

    def outage(laptop: Laptop) -> float:
        lab.reset()
        return float(json.loads(printed(laptop, "restore", "-i", masters, "--confirm", "lab", "--json"))["outage_s"])

    return {"plan": (PLANS, medians(laptops, plan, PLANS)), "outage": (RESTORES, medians(laptops, outage, RESTORES))}


def page(commit: str, figures: Mapping[str, tuple[int, Mapping[str, float]]]) -> str:
    rows = (f"| {name} | {rounds} | {its[commit]:.2f} | {its[NOW]:.2f} |" for name, (rounds, its) in figures.items())
    ratios = (
        f"ratio {name}-vs-{commit}: {its[NOW] / its[commit]:.2f} (goal {GOAL})" for name, (_, its) in figures.items()
    )
    where = {"date": datetime.now(UTC).date(), "machine": machine(), "load": load()}
    return _PAGE.format(commit=commit, rows="\n".join(rows), ratios="\n".join(ratios), **where)


def main() -> int:
    commit, lab = os.environ.get("COMMIT") or "HEAD", Lab.from_environment()
    was_up = lab.is_healthy()
    try:
        lab.up()
        with tempfile.TemporaryDirectory() as folder:
            text = page(commit, measure(lab, commit, Path(folder)))
    except LabError as error:
        print(f"error: {error}\nnext: make lab-down, then make bench-earlier", file=sys.stderr)
        return 1
    PAGE.write_text(text)
    print(text)
    if not was_up:
        lab.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
