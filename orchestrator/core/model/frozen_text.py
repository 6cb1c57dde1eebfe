"""Text by which stored plans, and the output of stored scripts, are recognized. Use it only for reading.

A resumed run executes the scripts in its plan, which any release may have written. So never change or remove a pattern
here. To reword such a message, add the new wording as an alternative.
"""

import re

POD_EXIT = re.compile(r"([a-z-]{1,40}) keeps exiting \(restart ([0-9]+)\)")
"""Printed by `lib/kubernetes/keeps_exiting.sh`."""
KUBELET_EXIT = re.compile(r"kubelet exits at every start \(([0-9]+) times\)")
"""Printed by `lib/kubernetes/kubelet_exits.sh`."""
HOST_BOOTING = ("the host is still booting",)
"""Printed by `workers/is_restarted.sh`."""
KUBELET_NOT_RESTARTED = ("systemd has stopped restarting kubelet",)
"""Printed by `workers/is_restarted.sh`."""

NEW_MOUNT = ("is a new mount",)
"""Part of the reason that `units/opened_files.sh` records on a master. Installed schedules keep their scripts."""

NO_FLAGS_COMPARED = ("the control plane's images, flags and files",)
"""How `PlannedSettings.uncompared` begins if no flag was compared. A plan has no other record of that."""

LEFT_OUT_WARNINGS = (
    " left out: never start ",
    " excluded: never start ",
    "redundancy: until others join, the restored cluster ",
    ". Together they are a quorum of the old cluster, ",
    ". The restored cluster refuses old members, ",
)
"""Parts of the warnings about excluded masters in `Plan.lost`, before format 20."""
