"""Run a simulated script and the real script of the same name on hosts with identical files."""

import json
import os
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from orchestrator.core.model.call import Script
from tests.integration.templates.host import OTHER_RUN, RUN, SHELLS, FakeHost
from tests.sim.actions import ScriptCall
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import make_world
from tests.sim.disk import Disk
from tests.sim.host_scripts import ACTIONS
from tests.sim.manual import MANUAL_ACTIONS, MANUAL_PROBES
from tests.sim.probes import PROBES
from tests.sim.undo_actions import UNDO_ACTIONS
from tests.sim.undo_probes import UNDO_PROBES
from tests.support.builders import scripts

Files = dict[str, str]
ScriptValues = dict[str, Any]
ALL_ACTIONS = ACTIONS | UNDO_ACTIONS | MANUAL_ACTIONS
ALL = ALL_ACTIONS | PROBES | UNDO_PROBES | MANUAL_PROBES

RUN_DIR, KEPT = f"state/{RUN}", f"data.kr-{RUN}"
MEMBER = {"data/member/snap/db": "database", "data/member/wal/0.wal": "log"}
HELD = {"state/hold": f"{RUN}\n"}
DROP_INS = {
    f"units/{unit}.d/50-orchestrator-hold.conf": "[Unit]\nConditionPathExists=!ROOT/state/hold\n" for unit in ("a", "b")
}
PLAN = {f"{RUN_DIR}/plan.json": "{}"}
OWN_RUN_LOCK, OTHER_RUN_LOCK = (
    {"state/claim": f'{{"format":1,"run":"{run}","attempt":"1-x"}}\n'} for run in (RUN, OTHER_RUN)
)
BLOCK = f"# orchestrator {RUN} begin\n10.0.0.1\tetcd0\n# orchestrator {RUN} end\n"
HOSTS = {"etc/hosts": "127.0.0.1\tlocalhost\n"}


@dataclass(frozen=True)
class ParityCase:
    """One run of a script. ROOT in values and file contents stands for the host's root directory."""

    name: str
    script: str
    values: ScriptValues = field(default_factory=dict)
    files: Files = field(default_factory=dict)


def with_root(values: ScriptValues, root: Path) -> ScriptValues:
    """Return the values with ROOT replaced by the host's root directory."""

    def substitute(value: str) -> str:
        return value.replace("ROOT", str(root))

    return {
        name: substitute(value) if isinstance(value, str) else tuple(map(substitute, value))
        for name, value in values.items()
    }


def sha256_of(text: str) -> str:
    disk = Disk()
    disk.write("/file", text)
    return disk.sha256("/file")


def real_effects(script: str, values: ScriptValues, files: Files, root: Path) -> tuple[int, Files]:
    process = run_real_script(script, values, files, root)
    host_files = {str(path.relative_to(root)): path.read_text() for path in root.rglob("*") if path.is_file()}
    harness_files = {f"{RUN_DIR}/run", "calls", "programs/systemctl", "programs/kublr"}
    return process.returncode, comparable(
        {path: text for path, text in host_files.items() if path not in harness_files}
    )


def run_real_script(script: str, values: ScriptValues, files: Files, root: Path) -> CompletedProcess[str]:
    host = FakeHost(root, SHELLS["dash"]).prepare()
    host.program("systemctl", "exit 0")
    host.program("kublr", f'cp "$4" "{root}/data/restore.db"')
    for name, text in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return host.act(script, **values) if script in ALL_ACTIONS else host.look(script, **values)


def simulated_effects(script: str, values: ScriptValues, files: Files, root: Path) -> tuple[int, Files]:
    result = simulate(script, values, files, root)
    return result.code, comparable(result.files)


@dataclass(frozen=True)
class SimulatedResult:
    """The exit status of a simulated script, its output, and the host's files afterwards."""

    code: int
    output: list[str]
    files: Files


def simulate(script: str, values: ScriptValues, files: Files, root: Path) -> SimulatedResult:
    async def main() -> SimulatedResult:
        world = make_world()
        host = world.masters[0]
        host.disk = host.actions.disk = Disk()
        host.pod = None
        for name, text in files.items():
            host.disk.write(f"{root}/{name}", text)
        command = Script(file=script, values=values).command(scripts()[script])
        call = ScriptCall(command.argv[1:], f"{root}/state", RUN, "1-a1b2", "a.step", values=command.values)
        code = await ALL[script](world, host, call)
        host_files = {os.path.relpath(path, root): host.disk.read(path).decode() for path in host.disk.files}
        return SimulatedResult(code, call.output, host_files)

    return run_in_virtual_time(main())


def comparable(files: Files) -> Files:
    """Return the files without values that vary between runs: lock times and inode numbers."""
    return {path: _comparable(path.rpartition("/")[2], text) for path, text in files.items()}


def _comparable(name: str, text: str) -> str:
    match name:
        case "claim" if "taken_at_utc" in text:
            return json.dumps(json.loads(text) | {"taken_at_utc": ""})
        case "kept" | "returned":
            return "\n".join(sorted(f"{line.split()[-1]} {len(line.split())}" for line in text.splitlines()))
        case "kept.stats":  # times and inodes differ between hosts
            return "\n".join(sorted(line.split()[-1] for line in text.splitlines()))
        case "kept.sums":
            return "\n".join(sorted(text.splitlines()))
    return text
