"""Generate the files with which a host runs a plan's steps without the orchestrator.

A runbook is a page of commands with which an operator executes a plan manually. Its last code block is one shell
function that writes these files. The files use the plan's own scripts and values, and each step records its start and
result on the host as it does under the orchestrator. Therefore `status`, `resume`, `abort` and `rollback` also work on
hosts where an operator typed the steps.
"""

import base64
import gzip
import math
import re
import shlex
from collections.abc import Iterator, Mapping

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.hooks import BEGUN_SUFFIX, Hook, LocalHook
from orchestrator.core.model.plan import Evaluator, Pause, Phase, Plan, Probe, Push, Query, Reboot, Step
from orchestrator.core.model.script_header import COMMAND_FIXES, COMPLETE_PATH, exec_script, shell_assignments
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.sweeps import sweep_marker, sweep_steps
from orchestrator.core.scripts import FUNCTION_TEMPLATES

RUNBOOK_DIRECTORY = "by-hand"
"""The subdirectory for the generated files, within the run's directory on a host."""
BEGIN_MARKER, END_MARKER = "# Begin of the files", "# End of the files"
"""The first and the last line of the install script, by which `sed` extracts it from the runbook."""
_TOOLS = {"step": "by-hand/step.sh", "check": "by-hand/check.sh", "act.sh": "act.sh"}
_MARKER_STEP = "# 60 0 yes -\ntrue\n"
_UNSAFE = re.compile(rf"[^\t\n -~]|^(?:{BEGIN_MARKER}|{END_MARKER}| *```)", re.MULTILINE)
"""Text that could end a here-document, the generated script or its Markdown fence.

Control characters match too, because a shell drops NUL bytes before it looks for a here-document's delimiter.
"""


def runbook_directory(plan: Plan, host: str) -> str:
    """Return the directory on a host that holds the runbook's files."""
    return f"{plan.inventory.host(host).paths.state}/{plan.run}/{RUNBOOK_DIRECTORY}"


def precondition_queries(phase: Phase) -> tuple[Query, ...]:
    """Return the queries that check the preconditions of a phase and of all its steps.

    A runbook checks every precondition, because an unknown amount of time passes between an operator's commands.
    """
    probes = [phase.requires, *(step.requires for step in phase.steps)]
    queries = (query for probe in probes if probe for query in probe.looks)
    return tuple({query.model_dump_json(): query for query in queries}.values())


def needs_check(step: Step) -> bool:
    """Return whether the step's result must be checked before the next step runs."""
    return step.done_if is not None and step.done_if.wait_s > 0 and not isinstance(step.act, Reboot)


def start_marker(step: Step) -> str | None:
    """Return the name of the marker that every master gets before the operator's own work on the volumes begins."""
    return step.name + BEGUN_SUFFIX if isinstance(step.act, Pause | LocalHook) else None


def typed_sweeps(plan: Plan, phase: Phase, host: str) -> dict[str, Step]:
    """Return the steps that kill a late process, by marker. They run once, when the host's kubelet has stopped.

    They are not left for when a check fails: typed after the start phase, an unused one would kill the restored member.
    """
    if phase.name is not PhaseName.DOWN or phase.barrier is None:
        return {}
    return {sweep_marker(number): step for number, step in enumerate(sweep_steps(plan, phase.barrier, host), 1)}


def runbook_hosts(plan: Plan) -> tuple[str, ...]:
    """Return the hosts that need the files: every host whose services are stopped or that has a step."""
    names = {step.host for phase in plan.phases for step in phase.all_steps}
    names |= {host.name for host in plan.inventory.hosts_to_stop}
    return tuple(host.name for host in plan.inventory.hosts if host.name in names)


def install_script(plan: Plan, templates: Mapping[str, str]) -> str:
    """Return a shell script that writes a host's files. The script takes the host's name as its first argument."""
    lines = [BEGIN_MARKER, "prepare() {", "case $1 in"]
    lines += [f"{host}) state={shlex.quote(_state_directory(plan, host))} ;;" for host in runbook_hosts(plan)]
    lines += ['*) echo "specify one of these hosts: ' + " ".join(runbook_hosts(plan)) + '" && return 1 ;;', "esac"]
    lines += [f"run={plan.run} plan={plan.stored_sha256}", "umask 077", f"folder=$state/$run/{RUNBOOK_DIRECTORY}"]
    texts = {name: templates[template] for name, template in _TOOLS.items()}
    functions = COMPLETE_PATH + "\n".join(templates[name] for name in FUNCTION_TEMPLATES)
    texts |= {"functions.sh": functions, "echo.sh": COMMAND_FIXES}
    texts |= {f"scripts/{name}": text for name, text in plan.files.items()}
    lines += [templates["by-hand/guard.sh"].rstrip("\n"), _mkdir_command(texts), 'cd "$folder" || return 1']
    lines += [_write_command(name, text) for name, text in texts.items()]
    encoded_plan = base64.encodebytes(gzip.compress(plan.text, mtime=0)).decode()
    lines += [f"base64 -d <<'END' | gzip -d >../plan.json\n{encoded_plan}END", "case $1 in"]
    files_by_host: dict[str, dict[str, str]] = {}
    for host, name, text in _host_files(plan):
        files_by_host.setdefault(host, {})[name] = text
    for host in runbook_hosts(plan):
        host_files = files_by_host.get(host, {})
        lines += [
            f"{host})",
            _mkdir_command(host_files),
            *(_write_command(name, text) for name, text in host_files.items()),
            ";;",
        ]
    return "\n".join(
        (*lines, "esac", templates["by-hand/prepare.sh"].rstrip("\n"), "}", 'prepare "$@"', END_MARKER, "")
    )


def _state_directory(plan: Plan, host: str) -> str:
    return plan.inventory.host(host).paths.state


def _mkdir_command(names: Mapping[str, str]) -> str:
    directories = sorted({name.rpartition("/")[0] for name in names} - {""})
    return "mkdir -p " + " ".join(f'"$folder"/{shlex.quote(directory)}' for directory in directories or ("",))


def _write_command(name: str, text: str) -> str:
    """Return the shell command that writes a file with exactly this text.

    The text may contain output from one host, and every host runs the generated script. To keep one host from injecting
    commands into the others, text that could break out of a here-document is encoded in base64.
    """
    if _UNSAFE.search(text):
        return f"base64 -d >{shlex.quote(name)} <<'END'\n{base64.encodebytes(text.encode()).decode()}END"
    delimiter = "END"
    while delimiter in text.splitlines():
        delimiter += "-"
    if not text.endswith("\n"):
        raise ValueError(f"{name} does not end with a newline")
    return f"cat >{shlex.quote(name)} <<'{delimiter}'\n{text}{delimiter}"


# --- The steps and checks of the hosts ------------------------------------------------------------------


def _host_files(plan: Plan) -> Iterator[tuple[str, str, str]]:
    """Yield the host, the name and the content of each step file and check file."""
    for phase in plan.phases:
        for step in phase.all_steps:
            for host in plan.masters if isinstance(step.act, LocalHook) else (step.host,):
                yield host, f"steps/{step.name}", _step_file(plan, step)
            if marker := start_marker(step):
                yield from ((host, f"steps/{marker}", _MARKER_STEP) for host in plan.masters)
            if step.done_if and needs_check(step):
                yield from _check_files(plan, step.name, step.done_if)
        yield from _check_files(plan, f"before.{phase.name}", Probe(looks=precondition_queries(phase)))
        if phase.barrier:
            yield from _check_files(plan, phase.name, phase.barrier)
            for host in dict.fromkeys(query.host for query in phase.barrier.looks):
                for marker, step in typed_sweeps(plan, phase, host).items():
                    yield host, f"steps/{marker}", _step_file(plan, step)


def _step_file(plan: Plan, step: Step) -> str:
    """Return the content of the file from which `step.sh` reads a step.

    The first line has four fields: the timeout, whether the step leaves a daemon running, whether the step may run
    again after it was killed, and the name of the step's script.
    """
    rerunnable = "yes" if step.rerunnable else "no"
    match step.act:
        case Push() as push:
            return f"# 7200 0 yes -\n{_verify_copy_command(push)}\n"
        case Pause() | LocalHook():
            return _MARKER_STEP
        case action:
            call = action.call if isinstance(action, Reboot) else action
            return f"# {math.ceil(call.timeout_s)} {int(call.leaves_daemon)} {rerunnable} {_call_text(plan, call)}"


def _verify_copy_command(push: Push) -> str:
    """Return a shell command that fails if the copied file is missing or damaged."""
    path = shlex.quote(push.path)
    is_intact = f'[ "$(sha256sum <{path})" = "{push.sha256}  -" ]' if push.sha256 else f"[ -s {path} ]"
    return f'{is_intact} && chmod 600 {path} || {{ echo "missing or damaged, copy it again: "{path} && exit 1; }}'


def _check_files(plan: Plan, name: str, probe: Probe) -> Iterator[tuple[str, str, str]]:
    """Yield the host, the name and the content of a file for each query of the probe (a read-only check).

    `check.sh` reads these files. The first line has the timeout, how long to wait for success, and the name of the
    script. If the probe verifies restored members, that line also has the expected HashKV, the expected cluster id, and
    whether all members are checked together.
    """
    expected = ""
    if probe.judge in (Evaluator.MEMBER, Evaluator.AGREE):
        together = " all" if probe.judge is Evaluator.AGREE else ""
        expected = f" {probe.expect['hash_kv']} {probe.expect.get('cluster_id', '-')}{together}"
    queries = (
        probe.looks[:1] if probe.judge is Evaluator.NODE else probe.looks
    )  # the operator checks the Node with kubectl
    for number, query in enumerate(queries):
        header = f"# {math.ceil(query.call.timeout_s)} {math.ceil(probe.wait_s)} "
        yield query.host, f"checks/{name}/{number}", header + _call_text(plan, query.call, expected)


def _call_text(plan: Plan, call: Exec | Script | Hook, expected: str = "") -> str:
    """Return the rest of a step file or check file, starting with the script's name in the first line.

    If ``call`` is a script, the following lines set its values and arguments. Otherwise they run the command directly.
    """
    command = plan.command(call)
    if isinstance(call, Script):
        set_arguments = shlex.join(("set", "--", *command.argv[1:]))
        return f"{call.file}{expected}\n{shell_assignments(command.values)}{set_arguments}\n"
    return f"-{expected}\n{exec_script(command.argv)}\n"
