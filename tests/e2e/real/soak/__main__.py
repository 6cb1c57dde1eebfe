"""`make real-soak RUNS=30 SEED=1` tries the seeds from SEED on, one after another, on one kubeadm cluster.

Each seed picks a file or flag of the control plane, on one master or on all three. It deletes, truncates or corrupts
it, or copies it from another master, and restarts what reads it. The cluster suffers if, 25 seconds later, an API
server refuses a write, a controller is down, or a lease is not renewed. That is measured without `orchestrator`.

If the cluster suffers both before and after `check`, the diagnosis or its evidence must name the file or flag, and the
verdict must not be "fine". No verdict may replace data, because no fault touches any. The command exits with 1 if more
than a tenth of the faults that did harm were missed, and leaves the cluster running.
"""

import json
import os
import sys
import time
from collections import Counter
from enum import StrEnum
from typing import Any

from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from tests.e2e.real.soak.faults import Fault, generate_fault
from tests.e2e.real.soak.patient import Patient

_REPLACING = ("join", "remove-member", "restore", "where-is-a-backup", "which-new-machine")


class Outcome(StrEnum):
    HARMLESS = "harmless"
    NAMED = "named"
    NOT_NAMED = "NOT NAMED"
    CALLED_FINE = "CALLED FINE"
    REPLACES_DATA = "REPLACES DATA"


def evaluate(fault: Fault, report: dict[str, Any], *, suffers: bool) -> Outcome:
    verdict = report["state"]["verdict"]
    if verdict in _REPLACING:
        return Outcome.REPLACES_DATA
    if not suffers:
        return Outcome.HARMLESS
    if verdict == "none":
        return Outcome.CALLED_FINE
    shown = " ".join((report["diagnosis"], *(item["what"] for item in report["evidence"])))
    return Outcome.NAMED if fault.is_named_in(shown) else Outcome.NOT_NAMED


def try_seed(seed: int, real: RealCluster, patient: Patient, laptop: Laptop) -> Outcome:
    fault = generate_fault(seed, patient.files)
    started_s = time.monotonic()
    outcome = Outcome.HARMLESS
    try:
        patient.inflict(fault)
        if ailments := patient.lasting_ailments():
            report = json.loads(laptop.run("check", "-i", real.inventory, "--json").out)
            ailments = patient.ailments()
            outcome = evaluate(fault, report, suffers=bool(ailments))
        evaluated_s = time.monotonic()
    finally:
        patient.heal(fault)
    times = f"judged in {evaluated_s - started_s:.0f} s, healed in {time.monotonic() - evaluated_s:.0f} s"
    print("; ".join((f"seed {seed}: {outcome}: {fault}", *ailments, times)), flush=True)
    return outcome


def main() -> int:
    first = int(os.environ["SEED"])
    seeds = range(first, first + int(os.environ["RUNS"]))
    real = RealCluster.from_environment()
    real.up()
    patient = Patient(real)
    folder = real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-soak"
    outcomes = Counter(try_seed(seed, real, patient, Laptop(folder / str(seed), None)) for seed in seeds)
    harmful = len(seeds) - outcomes[Outcome.HARMLESS]
    print(f"{harmful} of {len(seeds)} faults did harm; check named {outcomes[Outcome.NAMED]}; its reports: {folder}")
    return 0 if outcomes[Outcome.NAMED] >= 0.9 * harmful else 1


if __name__ == "__main__":
    sys.exit(main())
