"""A model of a cluster: the situations that it can be in, and what each remedy does to it."""

from itertools import combinations_with_replacement
from typing import NamedTuple

from orchestrator.core.diagnosis.verdict import Remedy

SERVING = ("well", "diverged", "detached")
IN_CONTACT = (*SERVING, "locked")
"""A locked master works, but refuses the login."""
ALONE = ("forced", "reinstalled")
"""These run clusters of their own, after `--force-new-cluster` and after `kubeadm reset; kubeadm init`."""
REPAIRABLE = ("stopped", "cut off", "learner")
UNSEEN = ("off", "lost", "locked")
WITH_EVIDENCE = ("diverged", "detached", *ALONE, "removed", "damaged", "empty", "lost")
MASTERS = tuple(dict.fromkeys(("well", *REPAIRABLE, "unexplained", *UNSEEN, *WITH_EVIDENCE)))
UNKNOWNS = ("lease unread", "alarms unread", "links untried", "uncompared")
TROUBLES = (*UNKNOWNS, "expired", "API down", "endpoint gone", "NOSPACE", "CORRUPT", "emptied", "run", "stranger")
"""A stranger is a dead member that no host of the inventory runs."""
USUAL = ("backup", "old copy")
SETTINGS = (
    ("unproven copy", "another cluster's backup"),
    ("backup", "new copy", "unproven copy"),
    ("CORRUPT", "uncompared"),
    ("backup", "--snapshot"),
    ("emptied", "backup", "--snapshot"),
    ("backup", "stranger", "--gone"),
    *(("backup", trouble) for trouble in TROUBLES),
)


class World(NamedTuple):
    """``unlisted`` has the masters that the cluster does not list."""

    masters: tuple
    circumstances: frozenset
    unlisted: frozenset = frozenset()

    @property
    def kinds(self):
        return {f"master-{number}": kind for number, kind in enumerate(self.masters, 1)}

    def hosts(self, *kinds):
        return [host for host, kind in self.kinds.items() if kind in kinds]

    def has(self, *names):
        return not {*self.masters, *self.circumstances}.isdisjoint(names)

    @property
    def voters(self):
        listed = [kind for host, kind in self.kinds.items() if host not in self.unlisted]
        if self.has("stranger"):
            listed.append("stranger")
        return [kind for kind in listed if kind != "learner"]

    @property
    def has_quorum(self):
        return 2 * sum(kind in IN_CONTACT for kind in self.voters) > len(self.voters)

    @property
    def serving(self):
        return self.hosts(*SERVING) if self.has_quorum else []

    def without(self, *circumstances):
        return self._replace(circumstances=self.circumstances - set(circumstances))

    def adding(self, circumstance):
        return self._replace(circumstances=self.circumstances | {circumstance})

    def turning(self, hosts, kind):
        return self._replace(masters=tuple((self.kinds | dict.fromkeys(hosts, kind)).values()))

    def removing(self, hosts):
        return self._replace(unlisted=self.unlisted | set(hosts))

    def healing(self, hosts):
        return self.turning(hosts, "well")._replace(unlisted=self.unlisted - set(hosts))


def world_of(masters, *circumstances):
    world = World(tuple(masters), frozenset(circumstances))
    return world.removing(world.hosts("removed", "reinstalled"))


def worlds(count, max_broken, settings):
    """Yield every possible combination of masters in each setting."""
    for masters in combinations_with_replacement(MASTERS, count):
        if count - masters.count("well") <= max_broken:
            yield from filter(_is_possible, (world_of(masters, *setting) for setting in settings))


def _is_possible(world):
    if world.has("diverged") and 2 * len(world.hosts("well")) <= len(world.masters):
        return False  # only a majority can show that
    if world.has("emptied") and (world.has(*ALONE) or not world.serving):
        return False
    if world.has("cut off") and (len(world.voters) == 1 or world.has("links untried")):
        return False
    if set(world.masters) - {*UNSEEN, "empty"} == {"reinstalled"}:
        return False  # that is a new installation
    return bool(set(world.masters) - {"learner", "removed", "reinstalled"})


def as_it_appears(world):
    """Take a master that runs alone for the cluster, if no other one has a running member or intact data."""
    alone = world.hosts("forced")
    traces = set(world.masters) - {*ALONE, *UNSEEN, "empty", "damaged"}
    if len(alone) != 1 or traces:
        return world
    return world.without("stranger").removing(world.kinds).healing(alone)


def apply(world, verdict):
    """Return the world after a remedy. Fail if etcd would refuse it."""
    match verdict.step:
        case Remedy.REPAIR:
            return _repair(world, verdict)
        case Remedy.CONTINUE_RUN:
            return world.without("run")
        case Remedy.RESTORE:
            assert not world.has("off", "locked")
            left_out = world.hosts("lost") if verdict.restore.with_secrets else world.hosts("lost", "empty")
            assert list(verdict.hosts) == left_out
            restored = world.removing(verdict.hosts).healing(world.kinds.keys() - verdict.hosts)
            return restored.without("emptied", "stranger", "--snapshot")
    assert world.has_quorum
    match verdict.step:
        case Remedy.REMOVE_MEMBER if verdict.hosts == ("stranger",):
            return world.without("stranger")
        case Remedy.REMOVE_MEMBER:
            exiting = set(verdict.hosts).intersection(world.hosts("detached"))
            return world.removing(verdict.hosts).turning(exiting, "damaged")
        case Remedy.JOIN:
            others = world.removing(verdict.hosts).voters
            assert others
            assert set(others) <= set(IN_CONTACT)
            assert not world.has("learner")
            return world.healing(verdict.hosts)
        case Remedy.BACK_UP:
            return world.adding("fresh backup")
    cured = {Remedy.FREE_SPACE: "NOSPACE", Remedy.DISARM: "CORRUPT", Remedy.COMPARE_DATA: "uncompared"}
    return world.without(cured[verdict.step])


def _repair(world, verdict):
    kind = world.kinds[verdict.hosts[0]]
    commands = " ".join(verdict.cause.commands)
    if "kubeadm certs renew" in commands:
        return world.without("expired")
    if "kube-apiserver" in commands:
        return world.without("API down")
    if "kubeadm reset" in commands:
        assert kind == "reinstalled"
        return world.turning(verdict.hosts, "empty")
    if "iptables" in commands:  # of two members, either may be blamed for their link
        return world.healing(world.hosts("cut off"))
    if kind == "removed":  # while no member runs, nothing shows that etcd will reject its data
        return world.turning(verdict.hosts, "damaged")
    assert kind in REPAIRABLE
    return world.healing(verdict.hosts)
