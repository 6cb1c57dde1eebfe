"""The names of phases and steps.

A step's name is `phase.verb`, or `phase.verb.part` if a host has several steps of that kind. Its id is the name and the
host, for example `stop.hold/master-2`, `stop.unit.docker/master-2` or `release.remove.3/master-2`. The step's marker on
the host has the same name, so the markers show which steps have started there.
"""

from __future__ import annotations

from enum import StrEnum


class PhaseName(StrEnum):
    """The phases that a plan can have, in their usual order."""

    CLAIM = "claim"
    SAFEGUARD = "safeguard"
    STAGE = "stage"
    RESOLVE = "resolve"
    STOP = "stop"
    DOWN = "down"
    KEEP = "keep"
    COMMIT = "commit"
    VOLUMES = "volumes"
    START = "start"
    API = "api"
    WORKERS = "workers"
    RELEASE = "release"


class StepName(StrEnum):
    """Every step name that a plan can have, without the `.part` suffix."""

    CLAIM_TAKE = "claim.take"
    CLAIM_GIVE_BACK = "claim.give-back"  # not in a plan: an attempt runs it if it could not claim every host
    SAFEGUARD_TAKE = "safeguard.take"
    SAFEGUARD_COPY = "safeguard.copy"
    STAGE_PUSH = "stage.push"
    STAGE_COPY = "stage.copy"  # replaces stage.push on the host that already has the snapshot
    STAGE_TOOL = "stage.tool"
    STAGE_ETCD = "stage.etcd"
    STAGE_RESTORE = "stage.restore"
    STAGE_UNPACK = "stage.unpack"
    RESOLVE_HOSTS = "resolve.hosts"
    STOP_HOLD = "stop.hold"
    STOP_PODS = "stop.pods"
    STOP_UNIT = "stop.unit"  # the part is the unit
    STOP_PROCESSES = "stop.processes"
    DOWN_LAST = "down.last"
    DOWN_PODS = "down.pods"
    DOWN_PROCESSES = "down.processes"
    DOWN_UNIT = "down.unit"  # the part is the unit
    KEEP_COPY = "keep.copy"
    KEEP_ASIDE = "keep.aside"
    COMMIT_DISARM = "commit.disarm"
    COMMIT_MEND = "commit.mend"
    COMMIT_SCHEDULE = "commit.schedule"
    COMMIT_PLACE = "commit.place"
    COMMIT_MEMBERS = "commit.members"
    COMMIT_JOIN = "commit.join"
    COMMIT_REINIT = "commit.reinit"
    COMMIT_SET_TIMER = "commit.set-timer"
    COMMIT_END_TIMER = "commit.end-timer"
    COMMIT_SWAP = "commit.swap"
    COMMIT_UNPLACE = "commit.unplace"
    COMMIT_UNSCHEDULE = "commit.unschedule"
    COMMIT_PUTBACK = "commit.putback"
    COMMIT_FILES = "commit.files"
    COMMIT_OLD_FILES = "commit.old-files"  # undoes commit.files
    VOLUMES_HOOK = "volumes.hook"
    VOLUMES_PAUSE = "volumes.pause"
    VOLUMES_UNDO = "volumes.undo"
    START_LIFT = "start.lift"
    START_ADMIT = "start.admit"
    START_SERVICES = "start.services"
    START_PROMOTE = "start.promote"  # runs on a healthy master, not on the one that joins
    START_ANSWERS = "start.answers"
    START_DISARM = "start.disarm"
    API_LIFT = "api.lift"
    API_ADMIT = "api.admit"
    API_SERVICES = "api.services"
    API_PROVEN = "api.proven"
    API_CLEAR_ALARMS = "api.clear-alarms"
    API_START = "api.start"
    API_WAIT = "api.wait"
    API_CONTROLLERS = "api.controllers"
    WORKERS_PODS = "workers.pods"  # on a master
    WORKERS_RESTART = "workers.restart"
    RELEASE_START = "release.start"  # only in plans of earlier releases, instead of api.controllers
    RELEASE_HOLD = "release.hold"
    RELEASE_HOSTS = "release.hosts"
    RELEASE_UNSTAGE = "release.unstage"
    RELEASE_UNJOIN = "release.unjoin"
    RELEASE_REMOVE = "release.remove"  # the part is a number: one step for each path
    RELEASE_UNKEEP = "release.unkeep"
    RELEASE_OLD_FILES = "release.old-files"
    RELEASE_CLAIM = "release.claim"
    RELEASE_HOST = "release.host"

    @property
    def starts_outage(self) -> bool:
        """Whether the step stops services. A hold alone stops nothing."""
        return step_phase(self) in (PhaseName.STOP, PhaseName.DOWN) and self is not StepName.STOP_HOLD

    @property
    def is_optional(self) -> bool:
        """Whether the host's next steps must run even if this one fails, because they start services."""
        return self in (StepName.API_CLEAR_ALARMS, StepName.API_WAIT)


def step_name_with_part(name: StepName, part: str) -> str:
    """Return the name `phase.verb.part`, for one of several steps of the same kind on one host."""
    return f"{name}.{part}"


def step_name(text: str) -> StepName | None:
    """Return the StepName for the name of a step or a marker, ignoring its part. Return None if it is unknown."""
    phase, _, rest = text.partition(".")
    name = f"{phase}.{rest.partition('.')[0]}"
    if name in tuple(StepName):
        return StepName(name)
    return StepName.STOP_UNIT if phase == PhaseName.STOP and rest else None  # e244001 named the step `stop.UNIT`


def step_phase(text: str) -> PhaseName | None:
    """Return the phase for the name of a step or a marker, even if its verb is unknown."""
    phase = text.partition(".")[0]
    return PhaseName(phase) if phase in tuple(PhaseName) else None
