"""Render a plan as a runbook: a page of commands that an operator types, phase by phase and host by host.

The commands are short, such as `./step NAME` and `./check NAME`. The module `files` generates the scripts
behind them.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import filterfalse, groupby, zip_longest

from jinja2 import DictLoader, Environment, StrictUndefined

from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.packed_plan import print_whole_plan
from orchestrator.core.model.plan import Evaluator, Order, Pause, Phase, Plan, Push, Reboot, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.report.plan.applications import release_lines
from orchestrator.core.report.plan.overview import phase_heading
from orchestrator.core.report.plan.summary import plan_headline, summary_lines, warning_lines
from orchestrator.core.report.runbook.files import (
    BEGIN_MARKER,
    END_MARKER,
    install_script,
    needs_check,
    precondition_queries,
    runbook_directory,
    runbook_hosts,
    start_marker,
    typed_sweeps,
)
from orchestrator.core.report.runbook.uploads import copies_directory, copy_name, is_read_from_host
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.runs.pod_steps import is_for_stalled_client
from orchestrator.core.text import join_names, pluralize, printable, shell_line

RUNBOOK_TEMPLATE = "report/runbook.md"
RUNBOOK_MACHINE = ("the machine with this runbook",)
"""The value of ``CommandBlock.machines`` for commands that the operator types locally, not on a host."""
_MARKUP = re.compile(r"[\\`*\[\]<>&~$]|(?<![^\W_])_|_(?![^\W_])|:(?=//)|(?<=www)\.|^[#+=-]")
"""Text that Markdown, or GitHub's dialect, reads as markup or as a link. An underscore within a word is not markup."""


@dataclass(frozen=True, slots=True)
class CommandBlock:
    """A block of commands that the operator types on one or more machines.

    Attributes:
        machines: The machines on which to type the commands.
        expected_output: The text with which the output must end on each machine.
        instruction: The text that introduces the block.
        is_barrier: Whether all machines must show the expected output before the operator continues.
        is_about_order: Whether the instruction only gives the order of the machines, which one machine does not need.
    """

    machines: tuple[str, ...]
    lines: tuple[str, ...]
    expected_output: str = ""
    instruction: str = ""
    is_barrier: bool = False
    is_about_order: bool = False


@dataclass(frozen=True, slots=True)
class RunbookSection:
    """The part of the runbook for one phase.

    Attributes:
        heading: The number and the name of the phase, such as `5/12 stop`.
        title: What the phase does.
        note: A remark on the phase. It may be empty.
        steps: The name and the title of each step.
        blocks: The commands to type.
    """

    heading: str
    title: str
    note: str
    no_return: bool
    steps: tuple[tuple[str, str], ...]
    blocks: tuple[CommandBlock, ...]


def escape_markdown(text: object) -> str:
    """Return the text as one line, escaped so that Markdown shows it literally."""
    return _MARKUP.sub(r"\\\g<0>", printable(str(text)))


def runbook_markdown(plan: Plan, templates: Mapping[str, str], name: str, saved: Collection[str] = ()) -> str:
    """Render the runbook as Markdown.

    ``name`` is the runbook's file name. The first commands extract the hosts' scripts from that file. ``saved`` has
    the names of the files that are saved beside it.
    """
    environment = Environment(
        loader=DictLoader({RUNBOOK_TEMPLATE: templates[RUNBOOK_TEMPLATE]}),
        autoescape=False,  # noqa: S701 - Markdown
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["text"] = escape_markdown
    hosts = runbook_hosts(plan)
    directory = f"./{copies_directory(name)}"
    copies = {file: f"{directory}/{file}" for file in saved}
    return environment.get_template(RUNBOOK_TEMPLATE).render(
        plan=plan,
        here=RUNBOOK_MACHINE[0],
        databases=join_names([leader.subject for leader in plan.leaders]),
        releases=release_lines(plan, IN_RUNBOOK),
        headline=plan_headline(plan),
        summary=(*warning_lines(plan), *summary_lines(plan, shows_all=True)),
        hosts=[(plan.inventory.host(host), plan.host_keys.get(host, "")) for host in hosts],
        prepare=[_prepare_command(plan, host, name) for host in hosts],
        extract=f"sed -n '/^{BEGIN_MARKER}/,/^{END_MARKER}/p' {shell_line([name])}",
        directories={host: runbook_directory(plan, host) for host in hosts},
        copies_directory=directory if copies else None,
        delete_copies=shell_line(("rm", "-r", directory)),
        sections=[_section(plan, phase, copies) for phase in plan.phases],
        files=install_script(plan, templates),
    )


def _prepare_command(plan: Plan, host: str, name: str) -> str:
    """Return the command that installs the runbook's scripts on a host."""
    return (
        f"sed -n '/^{BEGIN_MARKER}/,/^{END_MARKER}/p' {shell_line([name])} | {_over_ssh(plan, host, f'sh -s {host}')}"
    )


def _over_ssh(plan: Plan, host: str, command: str) -> str:
    """Return a command line that runs ``command`` as root on a host over SSH."""
    target = plan.inventory.host(host)
    if target.user != "root" and target.sudo is not Sudo.NEVER:
        command = f"sudo {command}"
    return shell_line((*SshRoute.to(target, plan.inventory).argv(), command))


# --- Phases ---------------------------------------------------------------------------------------------

_ORDER_INSTRUCTIONS = {
    Order.PARALLEL: "",
    Order.SEQUENCE: "One host after the other, in this order.",
    Order.STAGGERED: "One host right after the other: do not wait for etcd.",
    Order.ROLLING: "{batch} at a time. Continue when `kubectl get nodes` shows the restarted nodes as `Ready`, "
    "and their pods are ready too. A host that cannot reach an API server prints NO, and must not restart.",
}


def _section(plan: Plan, phase: Phase, copies: Mapping[str, str]) -> RunbookSection:
    return RunbookSection(
        heading=phase_heading(plan, phase),
        title=phase.title,
        # The note of the stage phase describes how the orchestrator uploads files, which does not apply here.
        note="" if phase.name is PhaseName.STAGE else printable(phase.note),
        no_return=phase is point_of_no_return(plan),
        steps=tuple({step.name: printable(step.title) for step in phase.all_steps}.items()),
        blocks=tuple(_merge_blocks(_phase_blocks(plan, phase, copies))),
    )


def _merge_blocks(blocks: Iterable[CommandBlock]) -> Iterator[CommandBlock]:
    """Merge consecutive blocks that have the same commands, or that all run on the machine with the runbook."""

    def merge_key(commands: CommandBlock) -> CommandBlock:
        return replace(commands, machines=(), lines=() if commands.machines == RUNBOOK_MACHINE else commands.lines)

    for _, group in groupby(blocks, merge_key):
        similar = tuple(group)
        hosts = tuple(dict.fromkeys(host for commands in similar for host in commands.machines))
        lines = tuple(dict.fromkeys(line for commands in similar for line in commands.lines))
        instruction = similar[0].instruction
        if similar[0].is_about_order and len(hosts) == 1:
            instruction = ""
        yield replace(similar[0], machines=hosts, lines=lines, instruction=instruction)


def _phase_blocks(plan: Plan, phase: Phase, copies: Mapping[str, str]) -> Iterator[CommandBlock]:
    """Yield the command blocks of a phase, in the order in which they are typed."""
    queries = precondition_queries(phase)
    if queries and phase.order is not Order.ROLLING:
        yield _check_block(f"before.{phase.name}", [query.host for query in queries])
    for steps in _rounds(phase):
        for marker in filter(None, map(start_marker, steps)):
            instruction = "Record that the volumes may change, so that `abort` takes care of them."
            yield CommandBlock(plan.masters, (f"./step {marker}",), f"{marker}: done", instruction)
        yield from (commands for step in steps for commands in _local_blocks(plan, step, copies))
        steps_by_host: dict[str, list[Step]] = {}
        for step in steps:  # a hook that runs on the operator's machine is recorded as done on every master
            for host in plan.masters if isinstance(step.act, LocalHook) else (step.host,):
                steps_by_host.setdefault(host, []).append(step)
        yield from (_step_block(phase, host, host_steps) for host, host_steps in steps_by_host.items())
        if phase.order is not Order.ROLLING:
            yield from (
                _check_block(last.name, [host]) for host, (*_, last) in steps_by_host.items() if needs_check(last)
            )
    for step in filterfalse(is_for_stalled_client, phase.pod_steps):  # kubelet relists before a person has typed it
        yield CommandBlock((step.host,), (f"./step {step.name}",), f"{step.name}: done", "Skip any host that is down.")
    if phase.barrier:
        for host in dict.fromkeys(query.host for query in phase.barrier.looks):
            if markers := list(typed_sweeps(plan, phase, host)):
                instruction = "Kill whatever kubelet has started at the last moment."
                yield CommandBlock((host,), (f"./step {' '.join(markers)}",), f"{markers[-1]}: done", instruction)
        instruction = "All must show the same cluster id." if phase.barrier.judge is Evaluator.AGREE else ""
        yield _check_block(phase.name, [query.host for query in phase.barrier.looks], instruction)


def _rounds(phase: Phase) -> Iterator[Sequence[Step]]:
    """Split a phase into rounds: groups of steps that can run without a check between them.

    In a sequential phase, a round has the steps of one host. In other phases, a round has steps of all hosts.
    """
    if phase.order is Order.SEQUENCE:
        yield from (tuple(steps) for _, steps in groupby(phase.steps, lambda step: step.host))
        return
    first = [step for step in phase.steps if step.name == StepName.API_WORKLOADS]
    yield first  # on every master, before any API server starts
    rounds_by_host: dict[str, list[list[Step]]] = {}
    for step in (step for step in phase.steps if step not in first):
        rounds = rounds_by_host.setdefault(step.host, [[]])
        rounds[-1].append(step)
        if needs_check(step):
            rounds.append([])
    for same_round in zip_longest(*rounds_by_host.values(), fillvalue=[]):
        yield tuple(step for steps in same_round for step in steps)


def _step_block(phase: Phase, host: str, steps: Sequence[Step]) -> CommandBlock:
    """Return the block that runs these steps on one host."""
    instruction = _ORDER_INSTRUCTIONS[phase.order].format(batch=pluralize(phase.batch, "host"))
    if questions := [step.act.question for step in steps if isinstance(step.act, Pause)]:
        instruction = escape_markdown(questions[0])
    is_about_order = phase.order is Order.SEQUENCE and not questions
    block = CommandBlock((host,), (), instruction=instruction, is_about_order=is_about_order)
    guard = ""
    if phase.order is Order.ROLLING and steps[0].requires:  # the API may fail between two hosts
        guard = f"./check before.{phase.name} && "
    if isinstance(steps[-1].act, Reboot):
        return replace(block, lines=(f"{guard}./step {steps[-1].name}",))
    names = " ".join(step.name for step in steps)
    last = steps[-1].name
    if phase.order is Order.ROLLING and needs_check(steps[-1]):
        return replace(block, lines=(f"{guard}./step {names} && ./check {last}",), expected_output=f"{last}: yes")
    return replace(block, lines=(f"./step {names}",), expected_output=f"{last}: done")


def _check_block(name: str, hosts: Sequence[str], instruction: str = "") -> CommandBlock:
    return CommandBlock(tuple(dict.fromkeys(hosts)), (f"./check {name}",), f"{name}: yes", instruction, is_barrier=True)


# --- Commands for the machine with the runbook ----------------------------------------------------------


def _local_path(plan: Plan, push: Push, copies: Mapping[str, str]) -> str:
    if plan.tool and push.sha256 == plan.tool.sha256:
        return plan.tool.path
    return copies.get(copy_name(push), plan.snapshot_address)


def _local_blocks(plan: Plan, step: Step, copies: Mapping[str, str]) -> Iterator[CommandBlock]:
    """Yield the commands that a step needs on the machine with the runbook: a file copy or the operator's own hook."""
    match step.act:
        case Push() as push if not step.repairs:
            upload = _over_ssh(plan, step.host, f"tee {shlex.quote(push.path)} >/dev/null")
            if is_read_from_host(plan, push):
                source = _over_ssh(plan, push.source_host, shlex.join(("cat", push.source_path)))
                yield CommandBlock(
                    RUNBOOK_MACHINE, (f"{source} | {upload}",), instruction=f"Copy the file from {push.source_host}."
                )
            else:
                path = _local_path(plan, push, copies)
                instruction = f"Copy this file. Its sha256 is {push.sha256}."
                yield CommandBlock(RUNBOOK_MACHINE, (f"{upload} <{shell_line([path])}",), instruction=instruction)
        case LocalHook() as hook:
            first = plan.masters[0]
            path = f"{plan.inventory.host(first).paths.state}/{plan.run}/plan.json"
            print_plan = print_whole_plan(path) if plan.may_be_packed else ("cat", path)
            fetch_plan = _over_ssh(plan, first, shlex.join(print_plan))
            instruction = "Run your hook for the persistent volumes. All masters are down until you continue."
            run_hook = f'ORCHESTRATOR_FACTS="$PWD/plan.json" {shell_line(hook.command_line)}'
            yield CommandBlock(RUNBOOK_MACHINE, (f"{fetch_plan} >plan.json", run_hook), instruction=instruction)
