"""The files of a runbook: what a host needs to carry out a plan's steps without the orchestrator. Pure.

They are one shell function in the runbook's last block. The scripts are the plan's own, and so are the values and the
markers that the steps leave: `status`, `resume`, `abort` and `rollback` work on hosts where a person typed the steps.
"""

from __future__ import annotations

import base64
import gzip
import math
import re
import shlex
from collections.abc import Iterator, Mapping

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.header import ECHO, assignments
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.plan import Judge, Pause, Phase, Plan, Probe, Push, Query, Reboot, Step
from orchestrator.core.scripts import FUNCTIONS

FOLDER = "by-hand"
BEGIN, END = "# Begin of the files", "# End of the files"
_TOOLS = {"step": "by-hand/step.sh", "check": "by-hand/check.sh", "act.sh": "act.sh"}
_UNSAFE = re.compile(rf"[^\t\n -~]|^(?:{BEGIN}|{END}| *```)", re.MULTILINE)
"""Text that could end a here-document, the block or its fence. Control characters count: a shell drops a NUL before
it looks for the end."""


def folder_of(plan: Plan, host: str) -> str:
    """The folder of these files on a host."""
    return f"{plan.inventory.host(host).paths.state}/{plan.run}/{FOLDER}"


def before(phase: Phase) -> tuple[Query, ...]:
    """What must be true before a phase's first step. Time has passed, so all of it is asked."""
    probes = [phase.requires, *(step.requires for step in phase.steps)]
    looks = (look for probe in probes if probe for look in probe.looks)
    return tuple({look.model_dump_json(): look for look in looks}.values())


def waits(step: Step) -> bool:
    """Whether the step's result must be seen before the next step."""
    return step.done_if is not None and step.done_if.wait_s > 0 and not isinstance(step.act, Reboot)


def hosts_of(plan: Plan) -> tuple[str, ...]:
    """The hosts that need the files: those that are stopped, and workers with more to do than a reboot."""
    busy = {step.host for phase in plan.phases for step in phase.steps if not isinstance(step.act, Reboot)}
    busy |= {host.name for host in plan.inventory.stopped}
    return tuple(host.name for host in plan.inventory.hosts if host.name in busy)


def block(plan: Plan, templates: Mapping[str, str]) -> str:
    """The shell text that writes the files of the host that its argument names."""
    lines = [BEGIN, "prepare() {", "case $1 in"]
    lines += [f"{host}) state={shlex.quote(_state(plan, host))} ;;" for host in hosts_of(plan)]
    lines += ['*) echo "name one of these hosts: ' + " ".join(hosts_of(plan)) + '" && return 1 ;;', "esac"]
    lines += [f"run={plan.run} plan={plan.sha256}", "umask 077", f"folder=$state/$run/{FOLDER}"]
    texts = {name: templates[template] for name, template in _TOOLS.items()}
    texts |= {"functions.sh": "\n".join(templates[name] for name in FUNCTIONS), "echo.sh": ECHO}
    texts |= {f"scripts/{name}": text for name, text in plan.files.items()}
    lines += [templates["by-hand/guard.sh"].rstrip("\n"), _folders(texts), 'cd "$folder" || return 1']
    lines += [_written(name, text) for name, text in texts.items()]
    packed = base64.encodebytes(gzip.compress(plan.text, mtime=0)).decode()
    lines += [f"base64 -d <<'END' | gzip -d >../plan.json\n{packed}END", "case $1 in"]
    for host in hosts_of(plan):
        own = dict(_own(plan, host))
        lines += [f"{host})", _folders(own), *(_written(name, text) for name, text in own.items()), ";;"]
    return "\n".join((*lines, "esac", templates["by-hand/prepare.sh"].rstrip("\n"), "}", 'prepare "$@"', END, ""))


def _state(plan: Plan, host: str) -> str:
    return plan.inventory.host(host).paths.state


def _folders(names: Mapping[str, str]) -> str:
    folders = sorted({name.rpartition("/")[0] for name in names} - {""})
    return "mkdir -p " + " ".join(f'"$folder"/{shlex.quote(folder)}' for folder in folders or ("",))


def _written(name: str, text: str) -> str:
    """The lines that write a file with that text, byte for byte. All hosts run them, and the text may have one host's
    words: so unsafe text is written in base64."""
    if _UNSAFE.search(text):
        return f"base64 -d >{shlex.quote(name)} <<'END'\n{base64.encodebytes(text.encode()).decode()}END"
    end = "END"
    while end in text.splitlines():
        end += "-"
    if not text.endswith("\n"):
        raise ValueError(f"{name} has no newline at its end")
    return f"cat >{shlex.quote(name)} <<'{end}'\n{text}{end}"


# --- What one host has to do ----------------------------------------------------------------------------


def _own(plan: Plan, host: str) -> Iterator[tuple[str, str]]:
    """The steps and checks of one host, by file name."""
    for phase in plan.phases:
        for step in phase.steps:
            if step.host == host or (isinstance(step.act, LocalHook) and host in plan.masters):
                yield f"steps/{step.name}", _step(plan, step)
            if step.done_if and waits(step):
                yield from _checks(plan, host, step.name, step.done_if)
        yield from _checks(plan, host, f"before.{phase.name}", Probe(looks=before(phase)))
        if phase.barrier:
            yield from _checks(plan, host, phase.name, phase.barrier)


def _step(plan: Plan, step: Step) -> str:
    """What `step.sh` reads: time limit, whether it leaves a daemon, whether it may run again after it died, script."""
    again = "yes" if step.rerunnable else "no"
    match step.act:
        case Push() as push:
            return f"# 7200 0 yes -\n{_is_copied(push)}\n"
        case Pause() | LocalHook():
            return "# 60 0 yes -\ntrue\n"
        case Reboot(argv=argv):
            return f"# 60 0 yes -\nexec {shlex.join(argv)}\n"
        case call:
            return f"# {math.ceil(call.timeout_s)} {int(call.leaves_daemon)} {again} {_text(plan, call)}"


def _is_copied(push: Push) -> str:
    """A line that fails if the file was not brought, or is damaged."""
    path = shlex.quote(push.path)
    right = f'[ "$(sha256sum <{path})" = "{push.sha256}  -" ]' if push.sha256 else f"[ -s {path} ]"
    return f'{right} && chmod 600 {path} || {{ echo "missing or damaged, copy it again: "{path} && exit 1; }}'


def _checks(plan: Plan, host: str, name: str, probe: Probe) -> Iterator[tuple[str, str]]:
    """What `check.sh` reads of each look at this host: time limit, how long to wait, script; for the proof of a restore
    the HashKV, the cluster's id, and whether all members are asked together."""
    expected = ""
    if probe.judge in (Judge.MEMBER, Judge.AGREE):
        together = " all" if probe.judge is Judge.AGREE else ""
        expected = f" {probe.expect['hash_kv']} {probe.expect.get('cluster_id', '-')}{together}"
    looks = probe.looks[:1] if probe.judge is Judge.NODE else probe.looks  # the Node is a question to kubectl
    for number, look in enumerate(looks):
        if look.host == host:
            head = f"# {math.ceil(look.call.timeout_s)} {math.ceil(probe.wait_s)} "
            yield f"checks/{name}/{number}", head + _text(plan, look.call, expected)


def _text(plan: Plan, call: Exec | Script | Hook, expected: str = "") -> str:
    """The end of the first line, and the lines that come before the script; for a program the line that runs it."""
    command = plan.command(call)
    if isinstance(call, Script):
        words = shlex.join(("set", "--", *command.argv[1:]))
        return f"{call.file}{expected}\n{assignments(command.values)}{words}\n"
    return f"-{expected}\numask 022\nexec {shlex.join(command.argv)}\n"
