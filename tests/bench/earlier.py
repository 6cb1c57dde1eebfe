"""`make bench-earlier COMMIT=…`: whether `plan` or the outage has become slower since that commit; it writes its page.

Both programs take turns on the same lab, with a snapshot of 20 MB. LAB and LAB_SUBNET select the lab.
"""

from __future__ import annotations

import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path

from tests.bench.cluster import seed_cluster
from tests.bench.figures import load, machine
from tests.bench.observer import observing
from tests.bench.turns import play_by_turns
from tests.lab.commands import LabError, run
from tests.lab.conftest import small_snapshot
from tests.lab.lab import REPOSITORY, Lab
from tests.lab.laptop import Laptop

PAGE = REPOSITORY / "docs" / "evidence" / "bench-earlier.md"
NOW = "this checkout"
PROGRAM = (sys.executable, "-m", "orchestrator")  # the installed command names a module that may have moved
PLANS, RESTORES, GOAL = 9, 5, 1.02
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

*Plan* is the whole command. *Outage* is that of an aided restore, seen from outside: from the stop
of the first agent until the last member shows the snapshot's HashKV.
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
    cluster = seed_cluster(lab, small_snapshot())
    given = ("--snapshot", cluster.snapshot, "--override", "quorum-healthy")
    laptops = {
        name: Laptop(folder / f"home-{number}", lab.folder / "sudo-password", {"PYTHONPATH": str(code)}, PROGRAM)
        for number, (name, code) in enumerate(((commit, checked_out(commit, folder / "code")), (NOW, REPOSITORY)))
    }

    def succeed(laptop: Laptop, *arguments: str | Path) -> None:
        ended = laptop.run(*arguments, *given, "--quiet")
        if ended.code != 0:
            raise LabError(str(ended))

    def plan(laptop: Laptop) -> float:
        began_s = time.monotonic()
        succeed(laptop, "plan", "-i", lab.inventory)
        return time.monotonic() - began_s

    def outage(laptop: Laptop) -> float:
        cluster.reset()
        with observing(cluster) as observer:
            succeed(laptop, "restore", "-i", cluster.inventory, "--confirm", "lab")
        return observer.seen().outage_s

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
