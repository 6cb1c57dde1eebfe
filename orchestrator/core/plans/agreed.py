"""What counts of what hosts say about a run: which run is open, and which plan it carries out. Pure.

A host's word is data. No host decides alone what runs on another host or on the laptop:

- Only masters are asked. A run brings its plan to every master before it claims the first one, so a run that most
  masters do not know has never begun.
- All masters must tell one plan. A laptop that died while it left a master out has brought the shorter plan to some
  masters only; then the operator's own `--without` shows which plans belong together.
- If this laptop does not know that plan, whatever it runs from the plan must be ours, and the operator confirms it.
  An undo runs only the plan's volume hook; its scripts are those of this release.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence

from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.inventory.declared import VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Exec
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan, Reboot
from orchestrator.core.model.step_name import PhaseName, phase_of
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.scripts import Scripts, calls_of
from orchestrator.core.text import join_names, shell_line
from orchestrator.errors import HaltedError, suggest_command

_PROGRAMS = frozenset(("systemctl", "test", "true"))
"""The programs that a plan runs without a script."""


def open_runs(claims: Mapping[str, str], known: Mapping[str, Collection[str]]) -> tuple[str, ...]:
    """The runs that hold masters. ``claims`` is the claiming run by master, ``known`` the runs that each master knows.

    More than one only if none of them holds most of the masters.
    """
    found = sorted({run for run in claims.values() if 2 * sum(run in runs for runs in known.values()) >= len(known)})
    most = tuple(run for run in found if 2 * sum(run == it for it in claims.values()) > len(known))
    return most or tuple(found)


def heard(claims: Collection[Claim]) -> Claim | None:
    """The claim that tells how long the holder of a run is silent: half of its masters have heard it as lately. None if
    it may be taken over."""
    latest = sorted(claims, key=lambda claim: math.inf if claim.silent_s is None else claim.silent_s)
    middle = latest[(len(latest) - 1) // 2] if latest else None
    return middle if middle and middle.is_held else None


def agreed_plan(told: Mapping[str, Plan | None], without: Collection[str]) -> Plan:
    """The plan that all masters tell, without the masters that the operator leaves out.

    ``told`` has None for a master whose plan cannot be read. A master that the others' plan leaves out may have an
    older one: it has missed the rest of the run. Raises HaltedError if the masters differ.
    """
    rests = {host: plan and _without(plan, without) for host, plan in told.items()}
    for rest in rests.values():
        others = {host for host, it in rests.items() if not _is_same(rest, it)}
        if rest and (not others or (2 * len(others) < len(rests) and others.isdisjoint(rest.masters))):
            return rest
    raise HaltedError(f"the masters have different plans: {'; '.join(_variants(rests))}", suggest_command("status"))


def likely_plan(told: Mapping[str, Plan | None]) -> Plan | None:
    """The plan to show: the one that most masters tell, and of several the one that leaves fewer masters out."""
    plans = [plan for plan in told.values() if plan]
    return max(plans, key=lambda plan: (plans.count(plan), -len(plan.inventory.left_out)), default=None)


def _without(plan: Plan, names: Collection[str]) -> Plan:
    known = {host.name for host in plan.inventory.hosts}
    return leave_out(plan, [name for name in names if name in known])


def _is_same(one: Plan | None, other: Plan | None) -> bool:
    """Whether two plans do the same. The order in which masters were left out changes the words of what is lost."""
    if one is None or other is None:
        return False
    ignored = {"lost": (), "format": 0}  # another release may have left the master out
    return one is other or one.model_copy(update=ignored) == other.model_copy(update=ignored)


def _variants(told: Mapping[str, Plan | None]) -> list[str]:
    """Each plan with its masters. If they differ in nothing but left-out masters, that option settles it."""
    hosts: dict[str, list[str]] = {}
    for host, plan in told.items():
        gone = [it.name for it in plan.inventory.left_out] if plan else []
        what = (
            f"{plan.sha256[:12]}{f' (--without {join_names(gone)})' if gone else ''}"
            if plan
            else "one that is unreadable"
        )
        hosts.setdefault(what, []).append(host)
    return [f"{join_names(names)} {'has' if len(names) == 1 else 'have'} {what}" for what, names in hosts.items()]


def foreign_policy(plan: Plan, inventory: Inventory) -> tuple[str, ...]:
    """Name the plan's volume hook if it is not the one in the operator's inventory."""
    planned = plan.inventory.policies.volumes
    is_foreign = isinstance(planned, VolumesHook) and planned != inventory.policies.volumes
    return ("the inventory's volumes policy",) if is_foreign else ()


def foreign_parts(plan: Plan, inventory: Inventory, scripts: Scripts) -> tuple[str, ...]:
    """What a plan would run that is neither a script of this program nor a hook of the operator's inventory."""
    policy = inventory.policies.volumes
    hooks = (policy.hook, policy.undo) if isinstance(policy, VolumesHook) else ()
    found = [f"the script {name}" for name, text in plan.files.items() if not scripts.is_ours(name, text)]
    found += foreign_policy(plan, inventory)
    acts = [step.act for phase in plan.phases for step in phase.steps]
    hooked = [act for act in acts if isinstance(act, Hook | LocalHook)]
    found += [
        f"the hook {shell_line(it.argv)}" for it in hooked if it.argv not in hooks or not all(map(_is_told, it.env))
    ]
    programs = [it for it in (*calls_of(plan.phases), *acts) if isinstance(it, Exec | Reboot)]
    found += [f"the program {shell_line(it.argv)}" for it in programs if it.argv[0] not in _PROGRAMS]
    return tuple(dict.fromkeys(found))


def _is_told(name: str) -> bool:
    """Whether a hook's variable is one of ours: PATH or LD_PRELOAD would run another program."""
    return name.startswith("ORCHESTRATOR_")


def credible(plan: Plan, records: Mapping[str, Sequence[ActionRecord]]) -> dict[str, tuple[ActionRecord, ...]]:
    """The markers that count: a worker's are about its own restart, and tell nothing about the masters."""
    stopped = {host.name for host in plan.inventory.stopped}
    return {
        host: tuple(it for it in found if host in stopped or phase_of(it.step) is PhaseName.WORKERS)
        for host, found in records.items()
    }
