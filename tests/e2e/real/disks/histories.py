"""Generate from a seed what happens between a backup and its restore."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from random import Random

from harness.real.disks.applications import APPS, DISK_OF
from harness.real.disks.install import WORKERS


class Action(StrEnum):
    MOVE = "move"
    MOVE_BACK = "move back"
    SCALE_UP = "scale up"
    SCALE_TO_ZERO = "scale to zero"
    CHANGE_PVC = "change the PVC of"
    REBOOT = "reboot"
    JOIN = "join"
    LEAVE = "leave"
    LOSE = "lose"
    DELETE_NODE = "delete the Node of"
    DESTROY_ETCD = "destroy etcd"
    REBOOT_WITHOUT_API = "reboot without the API"


class Listed(StrEnum):
    """The workers that the inventory has."""

    CURRENT = "the current workers"
    OLD = "the backup's workers"
    NONE = "no workers"


@dataclass(frozen=True)
class Step:
    """``apps`` maps the affected applications to their workers. ``worker`` is set if the step changes a host."""

    action: Action
    apps: Mapping[str, str] = field(default_factory=dict)
    worker: str | None = None

    def __str__(self) -> str:
        subjects = [self.worker] if self.worker else map("@".join, self.apps.items())
        return " ".join([self.action, *subjects])


@dataclass(frozen=True)
class History:
    """What happens to the cluster, and the inventory with which it is restored.

    Attributes:
        at_backup: The worker of each running application.
        restart: The inventory's policy for workers.
        later: The number of last steps that happen only after the plan.
    """

    at_backup: Mapping[str, str]
    steps: tuple[Step, ...]
    restart: str = "if-needed"
    listed: Listed = Listed.CURRENT
    later: int = 0

    def workers_that(self, *actions: Action) -> set[str]:
        return {step.worker for step in self.steps if step.action in actions}

    def apps_in(self, *actions: Action) -> set[str]:
        return {app for step in self.steps if step.action in actions for app in step.apps}

    @property
    def is_etcd_readable(self) -> bool:
        return Action.DESTROY_ETCD not in self.actions

    @property
    def running_workers(self) -> set[str]:
        return set(WORKERS) - self.workers_that(Action.LEAVE, Action.LOSE)

    @property
    def listed_workers(self) -> set[str]:
        if self.listed is Listed.NONE:
            return set()
        return set(WORKERS) - self.workers_that(Action.JOIN if self.listed is Listed.OLD else Action.LEAVE)

    @property
    def actions(self) -> set[Action]:
        return {step.action for step in self.steps}

    @property
    def at_restore(self) -> dict[str, str]:
        """The worker of each application that has a pod after the last step."""
        placed = dict(self.at_backup)
        for step in self.steps:
            if step.action is Action.SCALE_TO_ZERO:
                placed = {app: worker for app, worker in placed.items() if app not in step.apps}
            else:
                placed |= step.apps
        return placed

    @property
    def lasting_apps(self) -> set[str]:
        """The applications that run both before and after the restore."""
        return self.at_backup.keys() & self.at_restore.keys()

    @property
    def has_lost_node(self) -> bool:
        """Without etcd, a Node that has left counts as lost if the backup has a pod there that runs nowhere now."""
        stopped = self.at_backup.keys() - self.lasting_apps
        their_workers = set() if self.is_etcd_readable else {self.at_backup[app] for app in stopped}
        return Action.LOSE in self.actions or bool(their_workers & self.workers_that(Action.LEAVE))

    def reverted_apps(self) -> set[str]:
        """Return the lasting applications that have moved, and whose PVC has changed. Their pods must not stay."""
        changed = {DISK_OF[app] for app in self.apps_in(Action.CHANGE_PVC)}
        return {app for app in self.lasting_apps & self.apps_in(Action.MOVE) if DISK_OF[app] in changed}

    def steady_apps(self) -> set[str]:
        """Return the applications that must keep writing throughout the restore, whether or not they have moved."""
        if not self.is_etcd_readable:
            return set()
        down = self.workers_that(Action.LOSE) | (self.listed_workers if self.restart == "reboot" else set())
        apps = self.lasting_apps - self.reverted_apps() - self.apps_in(Action.DELETE_NODE)
        return {app for app in apps if self.at_restore[app] not in down}

    def __str__(self) -> str:
        placed = " ".join(map("@".join, self.at_backup.items()))
        restore = f"restore with {self.listed}, and restart: {self.restart}"
        return "\n".join([f"back up {placed}", *map(str, self.steps), restore])


def generate(seed: int) -> History:
    random = Random(seed)
    node_change = random.choice((None, Action.JOIN, Action.LEAVE, Action.LOSE, Action.DELETE_NODE))
    changing = random.choice(WORKERS)
    workers = list(WORKERS)
    if node_change is Action.JOIN:
        workers.remove(changing)
    cluster = _Cluster(random, workers)
    at_backup = dict(cluster.placed)

    if node_change is Action.JOIN:
        cluster.join(changing)
    else:
        cluster.move(cluster.some_apps(4))
    for change in random.sample((cluster.move_away_and_back, cluster.scale, cluster.reboot), 2):
        change()
    if node_change is Action.LEAVE:
        cluster.leave(changing)
    if node_change is Action.LOSE:
        cluster.lose(changing)
    if node_change is Action.DELETE_NODE:
        cluster.delete_node(changing)

    listed = Listed.CURRENT
    # Without etcd, nothing shows a disk that is on an unlisted worker, or unmounted on a deleted Node.
    if node_change is not Action.DELETE_NODE and random.random() < 0.4:
        cluster.destroy_etcd()
    elif node_change is not Action.LOSE:  # `--without` needs the host
        listed = random.choice(list(Listed))
    restart = random.choice(("if-needed", "if-needed", "services", "reboot"))
    history = History(at_backup, tuple(cluster.steps), restart, listed)
    # A run can only keep a reverted pod apart from its successor on a listed host.
    if history.is_etcd_readable and history.running_workers <= history.listed_workers:
        moved = sorted(history.lasting_apps & history.apps_in(Action.MOVE))
        changed = {app: history.at_restore[app] for app in random.sample(moved, (len(moved) + 1) // 2)}
        return replace(history, steps=(*history.steps, Step(Action.CHANGE_PVC, changed)))
    return history


class _Cluster:
    """Tracks where the applications are, so that each step is possible. One application starts scaled to zero."""

    def __init__(self, random: Random, workers: list[str]) -> None:
        self.random = random
        self.workers = workers
        self.idle, *running = random.sample(APPS, len(APPS))
        self.placed = {app: workers[number % len(workers)] for number, app in enumerate(running)}
        self.steps: list[Step] = []

    def some_apps(self, count: int) -> dict[str, str]:
        return dict(self.random.sample(list(self.placed.items()), count))

    def move(self, origins: Mapping[str, str]) -> None:
        self._place(Action.MOVE, {app: self._other_worker(origin) for app, origin in origins.items()})

    def move_away_and_back(self) -> None:
        origins = self.some_apps(3)
        self.move(origins)
        self._place(Action.MOVE_BACK, origins)

    def scale(self) -> None:
        """Replace one application by the idle one on the same worker, where a slot has just become free."""
        ((app, worker),) = self.some_apps(1).items()
        del self.placed[app]
        self.steps.append(Step(Action.SCALE_TO_ZERO, {app: worker}))
        self._place(Action.SCALE_UP, {self.idle: worker})

    def reboot(self, action: Action = Action.REBOOT) -> None:
        self.steps.append(Step(action, worker=self.random.choice(self.workers)))

    def join(self, worker: str) -> None:
        self.workers.append(worker)
        self.steps.append(Step(Action.JOIN, worker=worker))
        self._place(Action.MOVE, dict.fromkeys(self.some_apps(4), worker))

    def leave(self, worker: str) -> None:
        self.move({app: origin for app, origin in self.placed.items() if origin == worker})
        self.workers.remove(worker)
        self.steps.append(Step(Action.LEAVE, worker=worker))

    def lose(self, worker: str) -> None:
        self.workers.remove(worker)
        self.steps.append(Step(Action.LOSE, worker=worker))

    def delete_node(self, worker: str) -> None:
        apps = [app for app, origin in self.placed.items() if origin == worker]
        self.steps.append(Step(Action.DELETE_NODE, dict.fromkeys(apps, self._other_worker(worker)), worker))

    def destroy_etcd(self) -> None:
        self.steps.append(Step(Action.DESTROY_ETCD))
        if self.random.random() < 0.5:
            self.reboot(Action.REBOOT_WITHOUT_API)

    def _other_worker(self, origin: str) -> str:
        return self.random.choice([worker for worker in self.workers if worker != origin])

    def _place(self, action: Action, targets: Mapping[str, str]) -> None:
        self.placed |= targets
        self.steps.append(Step(action, targets))
