"""The phases, steps and processes that parametrize the fault tests."""

PHASES = (
    "claim", "safeguard", "stage", "resolve", "stop", "keep", "commit", "volumes", "start", "api", "workers", "release",
)  # fmt: skip
REBOOT_PHASES = ("stop", "keep", "commit", "start")
NEXT_PHASE = {"stop": "keep", "keep": "commit", "commit": "start"}
HUNG = {"etcd": ("etcd",), "Docker": ("dockerd",), "etcd and both runtimes": ("etcd", "dockerd", "containerd")}
UNDO_STEPS = {
    "abort": ("commit.putback", "start.services"),
    "rollback": ("down.unit.docker", "commit.swap", "start.services"),
}
