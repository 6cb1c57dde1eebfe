"""`make bench-disks`: an application's downtime when a restore moves its disk back, and when Kubernetes moves it."""

import tempfile
from pathlib import Path

from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from harness.real.disks.lab import DiskLab
from tests.e2e.real.disks.histories import Action, History, Step
from tests.e2e.real.disks.trial import Trial

APPS = ("orders", "raw", "shared-a", "unattached")


def main():
    real = RealCluster.from_environment()
    real.up()
    lab = DiskLab(real)
    lab.reset()
    moved = dict.fromkeys(APPS, "worker-2")
    steps = (Step(Action.MOVE, moved), Step(Action.CHANGE_PVC, moved))
    with tempfile.TemporaryDirectory() as folder:
        trial = Trial(lab, Laptop(Path(folder), None), History(dict.fromkeys(APPS, "worker-1"), steps))
        trial.run("restore", *trial.play())
    trial.assert_restored()

    print("| application | restore | move | ratio |")
    for app in APPS:
        restore_s = lab.downtime_without_retry_s(app, trial.started_s)
        move_s = lab.move_downtimes_s[app]
        print(f"| {app} | {restore_s:.1f} | {move_s:.1f} | {restore_s / move_s:.2f} |")


if __name__ == "__main__":
    main()
