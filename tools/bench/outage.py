"""`make bench-outage`: the outage of a restore, and of a plain stop and start, in one run.

The restores: aided and manual by the product, aided by scripted steps, and aided by Ansible. Three masters, a snapshot
of 412 MB with 100,000 keys. The contenders take turns, each on the same data, ROUNDS times (3). LAB and LAB_SUBNET
select the lab; it is removed at the end unless it was up before, and then keeps the bench's data.

The manual strategy restores before it stops anything. To a stop and start it adds the proof that everything is down,
two renames with their barriers, and the proof of the result. It regains that time by stopping the leader last: a
leader that stops with its followers often waits for a successor.
"""

from __future__ import annotations

import os
import sys
from functools import partial

from tests.e2e.lab.commands import LabError
from tests.e2e.lab.lab import Lab
from tools.bench import ansible_setup
from tools.bench.cluster import KEYS, Cluster, seed_cluster
from tools.bench.contenders import Contender, aided, ansible, manual, scripted_steps, stop_start
from tools.bench.machine import describe_machine, load
from tools.bench.observer import observing
from tools.bench.outage_figures import AIDED, ANSIBLE, MANUAL, SCRIPTED, STOP_START, Round, ratios, table
from tools.bench.turns import play_by_turns

CONTENDERS: dict[str, Contender] = {
    AIDED: aided,
    SCRIPTED: scripted_steps,
    ANSIBLE: ansible,
    MANUAL: manual,
    STOP_START: stop_start,
}


def play(cluster: Cluster, name: str) -> Round:
    """Run one restore by one contender on a reset cluster. Raises LabError if it failed or was not seen to succeed."""
    cluster.reset()
    wanted = cluster.expecting_present_data() if name == STOP_START else cluster
    with observing(wanted) as observer:
        claimed = CONTENDERS[name](cluster)
    seen = observer.seen()
    # Ansible reports no times: its outage ends with its playbook.
    outage_s = claimed.ended_s - seen.stopped_s if claimed.outage_s is None else claimed.outage_s
    return Round(name, outage_s - claimed.dwell_s, claimed.dwell_s, seen)


def main() -> int:
    lab = Lab.from_environment()
    was_up = lab.is_healthy()
    try:
        lab.up()
        ansible_setup.install(lab)
        cluster = seed_cluster(lab)
        load_before = load()
        played = play_by_turns(CONTENDERS, partial(play, cluster), int(os.environ.get("ROUNDS", "3")))
    except LabError as error:
        print(f"error: {error}\nnext: make lab-down, then make bench-outage", file=sys.stderr)
        return 1
    print(describe_machine(load_before))
    print(f"snapshot: {cluster.snapshot.stat().st_size:,} bytes, {KEYS:,} keys; {ansible_setup.version()}")
    print(f"\n{table(played)}\n\n{ratios(played)}")
    if not was_up:
        lab.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
