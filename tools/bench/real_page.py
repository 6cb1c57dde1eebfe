"""The figures of `make bench-real`: one round, the ratios, the table, and its sections of docs/evidence/real.md."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from tests.e2e.real.cluster import Real
from tests.e2e.real.outage import Summary
from tests.e2e.real.page import METHOD, PAGE, write_section
from tests.e2e.real.picture import draw
from tools.bench.figures import load, machine

OURS, BY_HAND, ANSIBLE, PEER = (
    "orchestrator",
    "by hand, best order",
    "Ansible, the same order",
    "host by host, by force",
)
FROZEN, FROZEN_EARLY = "orchestrator, one frozen in start", "orchestrator, one frozen in stop"
SHORT = {"by-hand": BY_HAND, "ansible": ANSIBLE, "host-by-host": PEER, "frozen": FROZEN, "frozen-early": FROZEN_EARLY}
STOP_WITHIN_S = 6.0
GOALS = {"by-hand": 1.05, "ansible": 1.0, "host-by-host": 1.0}

_OUTAGE = """`make bench-real LAYOUT={layout}` wrote this section on {date}.

| | |
| --- | --- |
| machine | {machine} |
| load average before the first round, after the last | {load_before}, {load_after} |
| cluster | {layout}, Kubernetes {kubernetes}, etcd {etcd}: the masters and a worker as containers on that machine |
| snapshot | {snapshot_bytes:,} bytes |
| rounds | {rounds} of each, by turns, each on a cluster that moved on since the same backup |

{table}

```
{ratios}
```

![API servers and processes during the median restore by the product]({picture})
"""

_METHOD = """All figures are medians in seconds, seen from outside: `/readyz` of each API server and every
process of the control plane, ten times a second. *All back*: from the first failed answer of any
API server until every one answers for good. *Each away*: the shortest and the longest time that one
API server was away. *None answers*: no API server answers. *Stopped*: from the first process of the
old control plane that ends to the last one. *Told*: the outage in the product's own report.
*Outlived*: rounds in which an API server of the old control plane lived on beside the restored
etcd.

After each round every API server shows every object of the backup and no other; a round that does
not get there ends the bench.

*By hand* moves the manifests of API servers, controllers and schedulers away on all masters, sends
a second SIGTERM after 2 s, waits for the processes, stops etcd (the leader last) and the kubelet,
and swaps the data, which `etcdutl` restored beside before. etcd then starts on one master after the
other, each when the one before answers on its peer port, and the manifests come back. Somebody does
it who needs no time to read or type. It claims nothing, keeps no snapshot of the last state, holds
nothing down, proves nothing and cannot be resumed. *Ansible* runs the same scripts, one task per
step: `tools/bench/real.yml`.

A title that ends in milliseconds names a delay: `DELAY_MS=150 LOSS=2` leads the SSH of every
contender through a proxy that adds it to each round trip.

*One frozen* has `late_master: quorum`. The last master stands still for 60 s from the beginning of
phase start, or of the outage; then `resume` restores it. Its ratio compares the other API servers.

*Host by host, by force* is the order of Oracle MAA's `maak8-etcd-restore.sh` (`oracle-samples/maa`,
commit 2935c69e): it kills the control plane by SIGKILL, then takes each host in turn: fetches the
old data, restores on the laptop, sends the data, starts the kubelet.
`tools/bench/real_contenders.py` lists what it leaves out. Nothing waits for the other hosts. The
peers' own scripts are not in this repository, and have no row.
"""


@dataclass(frozen=True, slots=True)
class Round:
    """One restore. ``told_s`` is the contender's own figure for the outage, and ``proof_s`` the time from the
    return key to its proof, if it has them."""

    contender: str
    told_s: float | None
    seen: Summary
    proof_s: float | None = None

    @property
    def quorum_s(self) -> float:
        """How long it took until most API servers were back."""
        return statistics.median_high(self.seen.away.values())

    @property
    def stopped_s(self) -> float:
        """From the first process of the old control plane that ended to the last one."""
        ends = [life.ended for life in self.seen.old_control_plane() if life.ended is not None]
        return max(ends) - min(ends) if ends else 0.0

    def __str__(self) -> str:
        told = "" if self.told_s is None else f", told {self.told_s:.1f} s"
        return (
            f"{self.contender}: all back after {self.seen.every_server_s:.1f} s, stopped {self.stopped_s:.1f} s{told}"
        )


def ratios(played: Sequence[Round]) -> str:
    """Compare the medians, one line each."""

    def back(name: str) -> float:
        return _median(played, name, lambda one: one.seen.every_server_s)

    def quorum(name: str) -> float:
        return _median(played, name, lambda one: one.quorum_s)

    there = {one.contender for one in played}
    found = [(f"vs-{it}", back(OURS) / back(SHORT[it]), goal) for it, goal in GOALS.items() if SHORT[it] in there]
    frozen = [it for it in ("frozen", "frozen-early") if SHORT[it] in there]
    found += [(f"{it}-vs-undisturbed", quorum(SHORT[it]) / quorum(OURS), 1.2) for it in frozen]
    found.append(("stop-vs-6s", _median(played, OURS, lambda one: one.stopped_s) / STOP_WITHIN_S, 1.0))
    proof_s = _median(played, OURS, lambda one: one.proof_s or 0.0)
    found.append(("proof-vs-1.5-outages-and-5s", proof_s / (1.5 * back(OURS) + 5), 1.0))
    return "\n".join(f"ratio real-{name}: {ratio:.2f} (goal {goal})" for name, ratio, goal in found)


def _median(played: Sequence[Round], contender: str, figure: Callable[[Round], float]) -> float:
    return statistics.median(figure(one) for one in played if one.contender == contender)


def table(played: Sequence[Round]) -> str:
    """Return the table, one row per contender."""
    rows = [
        "| contender | all back, min | median | max | each away | none answers | stopped | told | outlived |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for contender in dict.fromkeys(one.contender for one in played):
        mine = [one for one in played if one.contender == contender]
        back = [one.seen.every_server_s for one in mine]
        away = [seconds for one in mine for seconds in one.seen.away.values()]
        told = [one.told_s for one in mine if one.told_s is not None]
        figures = (
            *(f"{figure(back):.1f}" for figure in (min, statistics.median, max)),
            f"{min(away):.1f} to {max(away):.1f}",
            f"{statistics.median(one.seen.none for one in mine):.1f}",
            f"{statistics.median(one.stopped_s for one in mine):.1f}",
            f"{statistics.median(told):.1f}" if told else "-",
            f"{sum(bool(one.seen.lingering()) for one in mine)} of {len(mine)}",
        )
        rows.append(f"| {contender} | {' | '.join(figures)} |")
    return "\n".join(rows)


def write(played: Sequence[Round], case: str, *, real: Real, snapshot_bytes: int, load_before: str) -> None:
    """Write the section of this case in docs/evidence/real.md, its picture, and how the figures are made."""
    ours = sorted((one for one in played if one.contender == OURS), key=lambda one: one.seen.every_server_s)
    picture = PAGE.with_name(f"real-{case.replace(',', '').replace(' ', '-').lower()}.svg")
    title = f"A restore of Kubernetes {real.versions.kubernetes}, {real.layout.name}, seen from outside"
    picture.write_text(draw(ours[len(ours) // 2].seen, title))
    text = _OUTAGE.format(
        date=datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
        machine=machine(),
        load_before=load_before,
        load_after=load(),
        layout=real.layout.name,
        kubernetes=real.versions.kubernetes,
        etcd=real.versions.etcd,
        snapshot_bytes=snapshot_bytes,
        rounds=len(ours),
        table=table(played),
        ratios=ratios(played),
        picture=picture.name,
    )
    write_section(f"The outage on {case}", text)
    write_section(METHOD, _METHOD)
