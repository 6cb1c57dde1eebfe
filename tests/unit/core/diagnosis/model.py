"""A model of a cluster: what each situation looks like, and what each remedy does to it."""

from dataclasses import replace
from functools import cache
from itertools import combinations_with_replacement
from typing import NamedTuple

from orchestrator.core.diagnosis.state import (
    Cause,
    ClusterState,
    Data,
    DataLoss,
    Member,
    Outlook,
    Service,
    ServiceKind,
    Source,
    SourceKind,
)
from orchestrator.core.diagnosis.verdict import Remedy
from orchestrator.core.model.finding import warn

UP = Member("", reachable=True, configured=True, running=True, serves=True, reaches_peers=True, data=Data.SOUND)
DOWN = Member("", reachable=True, configured=True, running=False, serves=False)
REPAIR = Cause("a known fault", "repair it")
SERVICE_REPAIR = Cause("a service's fault", "repair it")
RIDDLE = Cause("an unknown fault", "read the log", outlook=Outlook.UNKNOWN)
DAMAGE = Cause("bad data", outlook=Outlook.LOST)
MASTERS = {
    "well": UP,
    "diverged": replace(UP, data=Data.DIVERGED, fault=DAMAGE),
    "detached": replace(UP, data=Data.ABSENT, fault=DAMAGE),
    "cut off": replace(UP, serves=False, reaches_peers=False, fault=REPAIR),
    "foreign": replace(UP, serves=False, data=Data.FOREIGN, fault=DAMAGE),
    "stopped": replace(DOWN, data=Data.SOUND, fault=replace(REPAIR, outlook=Outlook.STOPPED)),
    "unexplained": replace(DOWN, fault=RIDDLE),
    "damaged": replace(DOWN, data=Data.DAMAGED, fault=DAMAGE),
    "empty": replace(DOWN, configured=False, data=Data.ABSENT, fault=DAMAGE),
    "off": Member("", reachable=False, serves=False),
    "lost": Member("", reachable=False, serves=False, is_lost=True),
    "locked": Member("", running=True),
}
IN_CONTACT = ("well", "diverged", "detached", "locked")
WITH_EVIDENCE = ("diverged", "detached", "foreign", "damaged", "empty", "lost")
SOURCES = {
    "old copy": Source(SourceKind.COPY, "old copy", True, 10),
    "backup": Source(SourceKind.BACKUP, "backup", True, 20),
    "new copy": Source(SourceKind.COPY, "new copy", True, 30),
    "member": Source(SourceKind.MEMBER, "member", True, 40, 40),
    "fresh backup": Source(SourceKind.BACKUP, "fresh backup", True, 50),
    "unproven": Source(SourceKind.COPY, "unproven", None, 60),
    "another cluster's": Source(SourceKind.BACKUP, "another cluster's", False, 70),
}
SERVICES = {
    "expired": Service(ServiceKind.CERTIFICATES, "0", False, SERVICE_REPAIR),
    "API down": Service(ServiceKind.API_SERVER, "0", False, SERVICE_REPAIR),
    "endpoint gone": Service(ServiceKind.ENDPOINT, "0", False, RIDDLE),
    "lease unread": Service(ServiceKind.SCHEDULER, "0", None),
}
TROUBLES = (*SERVICES, "NOSPACE", "CORRUPT", "alarms unread", "links untried", "uncompared", "emptied", "run")


class World(NamedTuple):
    """``removed`` has the numbers of the masters that etcd does not list."""

    masters: tuple
    circumstances: frozenset
    removed: frozenset = frozenset()

    @property
    def voters(self):
        return [kind for number, kind in enumerate(self.masters) if number not in self.removed]

    @property
    def has_quorum(self):
        return 2 * sum(kind in IN_CONTACT for kind in self.voters) > len(self.voters)

    def without(self, *circumstances):
        return self._replace(circumstances=self.circumstances - set(circumstances))

    def healed(self, number):
        masters = (*self.masters[:number], "well", *self.masters[number + 1 :])
        return self._replace(masters=masters, removed=self.removed - {number})


def worlds(count):
    """Yield every combination of masters. Up to three masters, yield it with every trouble and choice of sources."""
    settings = [("backup", "old copy")]
    if count <= 3:
        settings += [("unproven", "another cluster's"), ("backup", "new copy", "unproven"), ("CORRUPT", "uncompared")]
        settings += [("backup", trouble) for trouble in TROUBLES]
    for masters in combinations_with_replacement(MASTERS, count):
        if "diverged" not in masters or 2 * masters.count("well") > count:  # only a majority can show that
            yield from (World(masters, frozenset(setting)) for setting in settings)


@cache
def _member(number, kind, has_quorum, votes, has_tried_links):
    member = replace(MASTERS[kind], host=str(number), votes=votes)
    if member.serves and not has_quorum:
        return replace(member, serves=False, data=Data.SOUND, fault=None)
    return member if has_tried_links else replace(member, reaches_peers=None)


def observe(world):
    has_quorum = world.has_quorum
    present = world.circumstances
    members = tuple(
        _member(number, kind, has_quorum, number not in world.removed, "links untried" not in present)
        for number, kind in enumerate(world.masters)
    )
    if not has_quorum and any(member.reachable and not member.needs_new_data for member in members):
        present |= {"member"}
    return ClusterState(
        members,
        tuple(service for name, service in SERVICES.items() if name in present),
        tuple(source for name, source in SOURCES.items() if name in present),
        open_run="a" if "run" in present else "",
        alarms=None if "alarms unread" in present else present & {"NOSPACE", "CORRUPT"},
        data_agrees=None if "uncompared" in present else "diverged" not in world.masters,
        loss=DataLoss(warn("cluster-replaced", "", "empty", "")) if has_quorum and "emptied" in present else None,
        has_fresh_backup="fresh backup" in present,
    )


def apply(world, verdict):
    """Return the world after a remedy. Fail if etcd or the command would refuse it."""
    numbers = [int(host) for host in verdict.hosts]
    match verdict.step:
        case Remedy.REPAIR if verdict.cause is SERVICE_REPAIR:
            return world.without("expired", "API down")
        case Remedy.REPAIR:
            assert world.masters[numbers[0]] in ("stopped", "cut off")
            return world.healed(numbers[0])
        case Remedy.CONTINUE_RUN:
            return world.without("run")
        case Remedy.RESTORE:
            assert not {"off", "locked"} & set(world.masters)
            assert all((kind in ("lost", "empty")) == (number in numbers) for number, kind in enumerate(world.masters))
            masters = tuple(kind if number in numbers else "well" for number, kind in enumerate(world.masters))
            return world.without("emptied")._replace(masters=masters, removed=frozenset(numbers))
    assert world.has_quorum
    match verdict.step:
        case Remedy.REMOVE_MEMBER:
            return world._replace(removed=world.removed | set(numbers))
        case Remedy.JOIN:
            others = world._replace(removed=world.removed | set(numbers)).voters
            assert others and all(kind in IN_CONTACT for kind in others)
            return world.healed(numbers[0])
        case Remedy.BACK_UP:
            return world._replace(circumstances=world.circumstances | {"fresh backup"})
    cured = {Remedy.FREE_SPACE: "NOSPACE", Remedy.DISARM: "CORRUPT", Remedy.COMPARE_DATA: "uncompared"}
    return world.without(cured[verdict.step])
