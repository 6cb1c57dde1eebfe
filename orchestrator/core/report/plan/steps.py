"""Lines and table rows that describe the steps and probes of a plan, and the exact commands that they run."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import assert_never

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.plan import Evaluator, Order, Pause, Phase, Plan, Probe, Push, Reboot, Step
from orchestrator.core.report.output import Lines
from orchestrator.core.report.plan.overview import describe_hosts
from orchestrator.core.text import MAX_LISTED, format_duration, format_size, pluralize, printable, shell_line
from orchestrator.core.timeouts import STAGGER_S


@dataclass(frozen=True, slots=True)
class StepRow:
    """One row in the table of a phase: a step, its title, and all hosts that run it."""

    hosts: tuple[str, ...]
    name: str
    title: str


def condition_lines(plan: Plan, phase: Phase) -> Lines:
    """Return labelled lines with the order of a phase's steps, and the conditions before, during and after them."""
    lines = []
    if phase.requires:
        lines.append(("requires", describe_probe(plan, phase.requires)))
    if order := _describe_order(phase):
        lines.append(("order", order))
    if phase.order is Order.ROLLING and any(step.requires for step in phase.steps):
        lines.append(("first", "each host's kubelet must reach a ready API server"))
    step_probes = (step.done_if for step in phase.steps if step.done_if)
    node_probes = (probe for probe in step_probes if probe.judge is Evaluator.NODE)
    if node_probe := next(node_probes, None):
        lines.append(("each host", describe_probe(plan, node_probe)))
    if awaited := next((step.awaits for step in phase.steps if step.awaits), None):
        lines.append(
            (
                "then",
                f"the next batch waits until this batch's pods are ready, for up to {format_duration(awaited.wait_s)}",
            )
        )
    lines += hosts_diff(plan, phase)
    if phase.note:
        lines.append(("note", printable(phase.note)))
    if phase.barrier:
        lines.append(("ends when", describe_probe(plan, phase.barrier)))
    return tuple(lines)


def hosts_diff(plan: Plan, phase: Phase) -> Lines:
    """Return the additions to the hosts files as a diff. Masters with the same additions are listed together."""
    blocks: dict[str, list[str]] = {}
    for step in phase.steps:
        if isinstance(step.act, Script) and step.act.file == "resolve/hosts.sh":
            path, block = (str(step.act.values[name]) for name in ("hosts", "lines"))
            text = f"{path}\n# orchestrator {plan.run} begin\n{block}\n# orchestrator {plan.run} end"
            blocks.setdefault(text, []).append(step.host)
    lines: list[tuple[str, str]] = []
    for text, hosts in blocks.items():
        path, *added = text.splitlines()
        lines.append(("diff", f"{path} on {describe_hosts(plan, hosts)}"))
        lines += [("", f"+ {printable(line.expandtabs(16))}") for line in added]
    return tuple(lines)


def _describe_order(phase: Phase) -> str:
    """Describe the order in which the hosts run their steps. The result is empty if all run at once."""
    if phase.order is Order.SEQUENCE and len({step.host for step in phase.steps}) > 1:
        return "one host after another"
    if phase.order is Order.STAGGERED and len({step.host for step in phase.steps}) > 1:
        return f"members start one by one, each when the previous one is done or after {STAGGER_S:.0f} s"
    if phase.order is Order.ROLLING and phase.steps:
        limit = f"more than {pluralize(phase.max_failures, 'failure')}" if phase.max_failures else "a failure"
        return f"{pluralize(phase.batch, 'host')} at a time; no more batches after {limit}"
    return ""


def step_rows(phase: Phase) -> tuple[StepRow, ...]:
    """Return the table rows of a phase. Steps with the same name and title on several hosts share a row."""
    groups: dict[tuple[str, str], list[Step]] = {}
    for step in phase.all_steps:
        groups.setdefault((step.name, step.title), []).append(step)
    return tuple(
        StepRow(
            hosts=tuple(_step_host(step) for step in steps),
            name=name,
            title=printable(title),
        )
        for (name, title), steps in groups.items()
    )


def _step_host(step: Step) -> str:
    return "this laptop" if isinstance(step.act, LocalHook) else step.host


def describe_action(plan: Plan, step: Step) -> str:
    """Return the exact command of a step, or a description if its action is not a command."""
    match step.act:
        case Exec(argv=argv):
            return shell_line(argv)
        case Reboot() as reboot:
            return shell_line(plan.command(reboot.call).words)
        case Hook() | LocalHook() as hook:
            return shell_line(hook.command_line)
        case Script() as script:
            return shell_line(plan.command(script).words)
        case Push() as push if plan.pushed_manifest(push):
            return f"upload the old manifest to {shell_line((push.path,))}"
        case Push(source_host="") as push if plan.newcomer:
            return f"upload kubeadm's configuration and patches to {shell_line((push.path,))}"
        case Push() as push if any(push.sha256 == host.sha256 for host in plan.rebuilt_hosts.values()):
            return f"upload its files from the secrets archive to {shell_line((push.path,))}"
        case Push() as push:
            source = plan.snapshot_address or plan.archive_address
            if push.source_host:
                source = f"{push.source_host}:{push.source_path}"
            amount = f" ({format_size(push.size_bytes)})" if push.size_bytes else ""
            return f"upload {shell_line((source,))} to {shell_line((push.path,))}{amount}"
        case Pause(question=question, answer_flag=flag):
            return f"prompt: {question} (or resume with {flag})"


def describe_probe(plan: Plan, probe: Probe) -> str:
    """Describe what a probe checks, on which hosts, and how long it may take."""
    hosts = tuple(dict.fromkeys(query.host for query in probe.looks))
    match probe.judge:
        case Evaluator.AGREE | Evaluator.MEMBER:
            description = (
                f"HashKV {probe.expect['hash_kv']} at revision {probe.expect['revision']} and a new raft log on "
                f"{describe_hosts(plan, hosts)}"
            )
            if probe.judge is Evaluator.AGREE:
                description += "; the same cluster id, a quorum, and no restore scheduled"
        case Evaluator.EQUAL:
            description = (
                f"the same HashKV at the same revision on {describe_hosts(plan, hosts)}; the same cluster id, a quorum"
            )
            if cluster_id := probe.expect.get("cluster_id"):
                description += f"; the cluster id is {cluster_id}, as before"
        case Evaluator.STARTED:
            description = f"the member on {describe_hosts(plan, hosts)} responds on its peer port"
        case Evaluator.NODE:
            description = "the host has restarted, and its Node has been Ready since"
        case Evaluator.EXIT:
            conditions_checked = dict.fromkeys(_describe_query(query.call) for query in probe.looks)
            description = f"on {describe_hosts(plan, hosts)}: {'; '.join(conditions_checked)}"
        case _:
            assert_never(probe.judge)
    since = f" since phase {probe.since}" if probe.since else ""
    times = [f"for {format_duration(probe.dwell_s)}{since}"] if probe.dwell_s else []
    times += [f"within {format_duration(probe.wait_s)}"] if probe.wait_s else []
    return printable(f"{description} ({', '.join(times)})" if times else description)


def command_rows(plan: Plan, phase: Phase) -> tuple[tuple[str, str, str], ...]:
    """Return a (verb, hosts, command) row for every command in a phase.

    The verb is `run` for an action and `test` for a query.
    """
    probes = [phase.requires]
    if phase.order is Order.ROLLING:
        probes += [step.requires for step in phase.steps]
    probes += [probe for step in phase.steps for probe in (step.done_if, step.awaits)]
    probes.append(phase.barrier)
    calls = [("run", describe_action(plan, step), _step_host(step)) for step in phase.all_steps]
    calls += [
        ("test", shell_line(plan.command(query.call).words), query.host)
        for probe in probes
        if probe
        for query in probe.looks
    ]
    hosts: dict[tuple[str, str], dict[str, None]] = {}
    for verb, command, host in calls:
        hosts.setdefault((verb, command), {})[host] = None
    lines = [(verb, describe_hosts(plan, tuple(names)), command) for (verb, command), names in hosts.items()]
    return tuple(_collapse_worker_commands(plan, lines))


def _collapse_worker_commands(plan: Plan, lines: Sequence[tuple[str, str, str]]) -> Iterator[tuple[str, str, str]]:
    """Shorten a long series of one script's calls for different workers: yield the first, and count the rest."""
    workers = {name for host in plan.inventory.workers for name in (host.name, host.node)}
    by_pattern: dict[tuple[str, str, str], list[tuple[str, str, str]]] = {}
    for line in lines:
        verb, hosts, command = line
        words = command.split(" ")
        if hosts in workers:  # the values describe the worker's own pods
            key = (verb, "WORKER", words[0])
        else:
            key = (verb, hosts, " ".join(_mask_worker_name(workers, word) for word in words))
        by_pattern.setdefault(key, []).append(line)
    for (verb, hosts, _), similar in by_pattern.items():
        if len(similar) <= MAX_LISTED:
            yield from similar
        else:
            yield similar[0]
            difference = "that worker's own values" if hosts == "WORKER" else "another worker's name"
            yield verb, hosts, f"({len(similar) - 1:,} more, each with {difference})"


def _mask_worker_name(workers: set[str], word: str) -> str:
    """Replace a worker's name with `WORKER`, if it is the whole word or the value in `NAME=VALUE`."""
    name, equals, value = word.rpartition("=")
    return f"{name}{equals}WORKER" if value in workers else word


def _describe_query(call: Exec | Script) -> str:
    return call.question or (call.file if isinstance(call, Script) else f"`{shell_line(call.argv)}` succeeds")
