"""The runbook: a plan as commands that a person types, host by host and phase by phase. Pure.

It is the same plan: each command names steps and checks, and `runbook_files` has what they run.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, zip_longest

from jinja2 import DictLoader, Environment, StrictUndefined

from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.plan import Judge, Order, Pause, Phase, Plan, Push, Reboot, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.losses import all_lost
from orchestrator.core.report.plan import heading
from orchestrator.core.report.runbook_files import BEGIN, END, before, block, folder_of, hosts_of, waits
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.text import pluralize, printable, shell_line

TEMPLATE = "report/runbook.md"
HERE = ("the machine with this runbook",)
_MARKUP = re.compile(r"[\\`*\[\]<>&~$]|(?<![^\W_])_|_(?![^\W_])|:(?=//)|(?<=www)\.|^[#+=-]")
"""What Markdown, or GitHub's dialect, reads as markup or as a link. An underscore within a word is none."""


@dataclass(frozen=True, slots=True)
class Typed:
    """Commands for a shell on each of some machines. ``shows`` is what each must print at its end; ``is_barrier``: on
    all of them before anybody continues."""

    where: tuple[str, ...]
    lines: tuple[str, ...]
    shows: str = ""
    words: str = ""
    is_barrier: bool = False


@dataclass(frozen=True, slots=True)
class Section:
    """One phase: its steps with their meaning, and what to type."""

    heading: str
    title: str
    note: str
    no_return: bool
    steps: tuple[tuple[str, str], ...]
    typed: tuple[Typed, ...]


def markdown_text(text: object) -> str:
    """Return text as one line that Markdown shows literally."""
    return _MARKUP.sub(r"\\\g<0>", printable(str(text)))


def runbook(plan: Plan, templates: Mapping[str, str], name: str) -> str:
    """The whole page. ``name`` is the name of its file."""
    environment = Environment(
        loader=DictLoader({TEMPLATE: templates[TEMPLATE]}),
        autoescape=False,  # noqa: S701 - Markdown
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["text"] = markdown_text
    hosts = hosts_of(plan)
    return environment.get_template(TEMPLATE).render(
        plan=plan,
        here=HERE[0],
        lost=all_lost(plan),
        hosts=[(plan.inventory.host(host), plan.host_keys.get(host, "")) for host in hosts],
        prepare=[_prepare(plan, host, name) for host in hosts],
        extract=f"sed -n '/^{BEGIN}/,/^{END}/p' {shell_line([name])}",
        folders={host: folder_of(plan, host) for host in hosts},
        sections=[_section(plan, phase) for phase in plan.phases],
        files=block(plan, templates),
    )


def _prepare(plan: Plan, host: str, name: str) -> str:
    """The command that writes the files on a host."""
    return f"sed -n '/^{BEGIN}/,/^{END}/p' {shell_line([name])} | {_over_ssh(plan, host, f'sh -s {host}')}"


def _over_ssh(plan: Plan, host: str, command: str) -> str:
    """The command line that runs a command as root on a host, from a machine that reaches it by SSH."""
    it = plan.inventory.host(host)
    if it.user != "root" and it.sudo is not Sudo.NEVER:
        command = f"sudo {command}"
    jumps = ",".join(_login(jump) + (f":{jump.port}" if jump.port else "") for jump in plan.inventory.jumps(it))
    words = ["ssh", *(("-F", str(it.config)) if it.config else ()), *(("-i", str(it.key)) if it.key else ())]
    words += [f"-oUserKnownHostsFile={' '.join(map(str, it.known_hosts))}"] if it.known_hosts else []
    words += ["-p", str(it.port)] if it.port else []
    words += ["-J", jumps] if jumps else []
    return shell_line((*words, _login(it), command))


def _login(host: Host) -> str:
    return f"{host.user}@{host.address}" if host.user else str(host.address)


# --- Phases ---------------------------------------------------------------------------------------------

_ORDERS = {
    Order.PARALLEL: "",
    Order.SEQUENCE: "One host after the other, in this order.",
    Order.STAGGERED: "One host right after the other: do not wait for etcd.",
    Order.ROLLING: "{batch} at a time. Continue when `kubectl get nodes` shows `Ready` for it.",
}


def _section(plan: Plan, phase: Phase) -> Section:
    return Section(
        heading=heading(plan, phase),
        title=phase.title,
        note="" if phase.name is PhaseName.STAGE else printable(phase.note),  # it is about transfers by a laptop
        no_return=phase is point_of_no_return(plan),
        steps=tuple({step.name: printable(step.title) for step in phase.steps}.items()),
        typed=tuple(_merged(_typed(plan, phase))),
    )


def _merged(found: Iterable[Typed]) -> Iterator[Typed]:
    """Blocks with the same commands for several hosts are one; so are those for the machine with the runbook."""
    for _, group in groupby(found, lambda it: replace(it, where=(), lines=() if it.where == HERE else it.lines)):
        same = tuple(group)
        hosts = tuple(dict.fromkeys(host for it in same for host in it.where))
        lines = tuple(dict.fromkeys(line for it in same for line in it.lines))
        words = "" if same[0].words == _ORDERS[Order.SEQUENCE] and len(hosts) == 1 else same[0].words
        yield replace(same[0], where=hosts, lines=lines, words=words)


def _typed(plan: Plan, phase: Phase) -> Iterator[Typed]:
    """What to type in a phase, in this order."""
    if looks := before(phase):
        yield _check(f"before.{phase.name}", [look.host for look in looks])
    for steps in _rounds(phase):
        yield from (typed for step in steps for typed in _elsewhere(plan, step))
        hosts: dict[str, list[Step]] = {}
        for step in steps:  # every master records the end of a hook on the laptop
            for host in plan.masters if isinstance(step.act, LocalHook) else (step.host,):
                hosts.setdefault(host, []).append(step)
        yield from (_step(phase, host, own) for host, own in hosts.items())
        if phase.order is not Order.ROLLING:
            yield from (_check(own[-1].name, [host]) for host, own in hosts.items() if waits(own[-1]))
    if phase.barrier:
        words = "All must show the same cluster id." if phase.barrier.judge is Judge.AGREE else ""
        yield _check(phase.name, [look.host for look in phase.barrier.looks], words)


def _rounds(phase: Phase) -> Iterator[Sequence[Step]]:
    """The steps that may follow one another without a look at what they did: of one host, or of all."""
    if phase.order is Order.SEQUENCE:
        yield from (tuple(steps) for _, steps in groupby(phase.steps, lambda step: step.host))
        return
    hosts: dict[str, list[list[Step]]] = {}
    for step in phase.steps:
        rounds = hosts.setdefault(step.host, [[]])
        rounds[-1].append(step)
        if waits(step):
            rounds.append([])
    for together in zip_longest(*hosts.values(), fillvalue=[]):
        yield tuple(step for steps in together for step in steps)


def _step(phase: Phase, host: str, steps: Sequence[Step]) -> Typed:
    """The command for these steps of one host."""
    words = _ORDERS[phase.order].format(batch=pluralize(phase.batch, "host"))
    if questions := [step.act.question for step in steps if isinstance(step.act, Pause)]:
        words = markdown_text(questions[0])
    if isinstance(steps[-1].act, Reboot):
        return Typed((host,), (shell_line(steps[-1].act.argv),), words=words)
    names, last = " ".join(step.name for step in steps), steps[-1].name
    if phase.order is Order.ROLLING and waits(steps[-1]):
        return Typed((host,), (f"./step {names} && ./check {last}",), f"{last}: yes", words)
    return Typed((host,), (f"./step {names}",), f"{last}: done", words)


def _check(name: str, hosts: Sequence[str], words: str = "") -> Typed:
    return Typed(tuple(dict.fromkeys(hosts)), (f"./check {name}",), f"{name}: yes", words, is_barrier=True)


# --- What other machines do for a host ------------------------------------------------------------------


def _elsewhere(plan: Plan, step: Step) -> Iterator[Typed]:
    """The copy of a file to a host, or a hook that runs on no host."""
    match step.act:
        case Push() as push if not step.repairs:
            into = _over_ssh(plan, step.host, f"tee {shlex.quote(push.path)} >/dev/null")
            if push.source_host:
                source = _over_ssh(plan, push.source_host, shlex.join(("cat", push.source_path)))
                yield Typed(HERE, (f"{source} | {into}",), words=f"Copy the file of {push.source_host}.")
            else:
                is_tool = plan.tool is not None and push.sha256 == plan.tool.sha256
                path = plan.tool.path if plan.tool and is_tool else plan.snapshot_path
                words = f"Copy this file, unpacked. Its sha256 is {push.sha256}."
                yield Typed(HERE, (f"{into} <{shell_line([path])}",), words=words)
        case LocalHook() as hook:
            first = plan.masters[0]
            known = _over_ssh(
                plan, first, shlex.join(("cat", f"{plan.inventory.host(first).paths.state}/{plan.run}/plan.json"))
            )
            words = "Run your hook for the persistent volumes. All masters are down until you continue."
            run = f'ORCHESTRATOR_FACTS="$PWD/plan.json" {shell_line(hook.command_line)}'
            yield Typed(HERE, (f"{known} >plan.json", run), words=words)
