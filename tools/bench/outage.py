"""`make bench-outage`: compare the outage of a restore with baselines and with a plain stop and start.

The variants are the product's aided and manual strategies, and the aided restore as scripted steps and as an Ansible
playbook. The cluster has three masters and a 412 MB snapshot with 100,000 keys. The variants take turns on the same
data, ROUNDS times (3). LAB and LAB_SUBNET select the lab. The lab is removed at the end, unless it was already up; in
that case it keeps the benchmark's data.

The manual strategy restores before it stops anything. Compared with a stop and start, it adds the proof that
everything is down, two renames with their barriers, and the proof of the result. It regains that time by stopping the
leader last, because a leader that stops together with its followers often waits for a successor.
"""

from __future__ import annotations

import os
import sys
from functools import partial

from tests.e2e.lab.commands import LabError
from tests.e2e.lab.lab import Lab
from tools.bench import ansible_setup
from tools.bench.cluster import KEYS, Cluster, seed_cluster
from tools.bench.machine import describe_machine, load_average
from tools.bench.observer import observing
from tools.bench.outage_results import AIDED, ANSIBLE, MANUAL, SCRIPTED, STOP_START, Round, ratios, table
from tools.bench.outage_variants import Variant, aided, ansible, manual, scripted_steps, stop_start
from tools.bench.turns import run_in_turns

VARIANTS: dict[str, Variant] = {
    AIDED: aided,
    SCRIPTED: scripted_steps,
    ANSIBLE: ansible,
    MANUAL: manual,
    STOP_START: stop_start,
}


def run_round(cluster: Cluster, name: str) -> Round:
    """Reset the cluster and run one variant. Raises LabError if it fails or the observer does not see it succeed."""
    cluster.reset()
    expected = cluster.expecting_current_data() if name == STOP_START else cluster
    with observing(expected) as observer:
        reported = VARIANTS[name](cluster)
    observed = observer.observed_times()
    # Ansible reports no times: its outage ends with its playbook.
    outage_s = reported.ended_s - observed.stopped_s if reported.outage_s is None else reported.outage_s
    return Round(name, outage_s - reported.dwell_s, reported.dwell_s, observed)


def main() -> int:
    lab = Lab.from_environment()
    was_up = lab.is_healthy()
    try:
        lab.up()
        ansible_setup.install(lab)
        cluster = seed_cluster(lab)
        load_before = load_average()
        results = run_in_turns(VARIANTS, partial(run_round, cluster), int(os.environ.get("ROUNDS", "3")))
    except LabError as error:
        print(f"error: {error}\nnext: make lab-down, then make bench-outage", file=sys.stderr)
        return 1
    print(describe_machine(load_before))
    print(f"snapshot: {cluster.snapshot.stat().st_size:,} bytes, {KEYS:,} keys; {ansible_setup.version()}")
    print(f"\n{table(results)}\n\n{ratios(results)}")
    if not was_up:
        lab.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
