"""`make bench-commands`: the CPU time and the peak memory of the commands at two sizes, beside their peers.

    TEAMS     namespaces at the large size (500, or 600 for `batch`); the small size has a tenth
    SHAPE     `ordinary` workloads, large `custom` resources, or `batch` for only `backup` and `plan` (ordinary)
    HOSTS     `no` omits the commands from `init` on, which take most of the time (yes)

LAPTOP_PROGRAM measures another release.
"""

import compileall
import os
import sys
import tempfile
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

import orchestrator
from harness.laptop import PROGRAM
from harness.real.build import Versions, build_kubernetes
from harness.real.hosts import log_progress
from harness.real.loopback import ControlPlane
from harness.snapshots import BINARIES, ETCD, ETCDUTL
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from tools.bench.commands_batch import BATCH_TEAMS, backup_and_plan, batch_table
from tools.bench.commands_hosts import measure_on_hosts
from tools.bench.commands_off_site import with_off_site
from tools.bench.commands_recording import SHAPES, record_team
from tools.bench.commands_workload import Files, generate, team_name
from tools.bench.etcd_replay import measure_etcd
from tools.bench.machine import describe_machine, load_average
from tools.bench.usage import Measurement, ProcessUsage, measure_command

_NAMESPACE = f"--namespace={team_name(2)}"


def measure_ours(files: Files, *arguments: str | Path, path: str = os.defpath) -> ProcessUsage:
    home = files.snapshot.parent
    environment = {"HOME": str(home), "TMPDIR": str(home), "PATH": path}
    usage = measure_command([str(PROGRAM), *map(str, arguments)], environment, home)
    log_progress(f"{usage.cpu_s:.1f} s of CPU: {' '.join(map(str, arguments))}")
    return usage


def measure_recovery(files: Files, plane: ControlPlane) -> Iterator[Measurement]:
    """The control plane has only the first team."""
    kubeconfig = f"--kubeconfig={plane.kubeconfig}"
    path = f"{plane.programs['kubectl'].parent}:{os.defpath}"
    recover = partial(measure_ours, files, "recover", kubeconfig, "--dry-run", path=path)
    yield Measurement("`recover -n NS --dry-run`", recover("--snapshot", files.snapshot, _NAMESPACE))
    yield Measurement("`recover --undo --dry-run`", recover(f"--wal={files.wal}", f"--undo={files.deletion_revision}"))


def measure_on_files(files: Files, kind: str) -> Iterator[Measurement]:
    """Measure the commands that need no cluster. Raises RuntimeError if the replay does not make every write."""
    home = files.snapshot.parent
    ours = partial(measure_ours, files)

    def etcdutl(*arguments: str | Path) -> ProcessUsage:
        return measure_command([str(ETCDUTL), "snapshot", *map(str, arguments)], cwd=home)

    snapshot = files.snapshot
    yield Measurement("`restore --help`", ours("restore", "--help"))
    yield Measurement("`version`", ours("version"))
    yield Measurement("`schema inventory`", ours("schema", "inventory"))
    status = etcdutl("status", snapshot)
    yield Measurement("`snapshot verify`", ours("snapshot", "verify", snapshot), "`etcdutl snapshot status`", status)
    yield Measurement("`snapshot inspect`", ours("snapshot", "inspect", snapshot), "`etcdutl snapshot status`", status)
    yield Measurement("`snapshot ls -A`", ours("snapshot", "ls", snapshot, "-A"))
    yield Measurement(f"`snapshot get {kind} -A`", ours("snapshot", "get", snapshot, kind, "-A"))

    later = home / "later.db"
    wal = f"--wal={files.wal}"
    replay = ours(
        "snapshot", "replay", snapshot, wal, "--at=end", "--to", later, path=str(home)
    )  # finds no etcd to confirm it
    if (revision := open_snapshot(later).facts.revision) != files.revision:
        raise RuntimeError(f"the replay has reached revision {revision}, not {files.revision}")
    yield Measurement(
        "`snapshot replay`", replay, "`etcd`", measure_etcd(ETCD, home / "etcd", snapshot, files.requests)
    )
    yield Measurement("`snapshot diff`", ours("snapshot", "diff", snapshot, later))
    rehearsal = ours("rehearse", snapshot, "--etcd", BINARIES)
    yield Measurement(
        "`rehearse`", rehearsal, "`etcdutl snapshot restore`", etcdutl("restore", snapshot, "--data-dir=restored")
    )

    yield Measurement("`changes`", ours("changes", wal))
    yield Measurement("`changes --snapshot`", ours("changes", wal, "--snapshot", snapshot))
    yield Measurement("`changes --deleted -n NS`", ours("changes", wal, "--deleted", _NAMESPACE))


def measure_sizes(directory: Path, shape: str, sizes: Sequence[int], *, with_hosts: bool) -> list[list[Measurement]]:
    files = {}
    recoveries = {}
    with ControlPlane(directory, build_kubernetes(Versions())) as plane:
        recording = record_team(plane, shape)
        for teams in sizes:
            files[teams] = generate(directory / str(teams), recording, teams)
            print(f"{teams:,} teams: {describe_size(files[teams])}", flush=True)
            recoveries[teams] = list(measure_recovery(files[teams], plane))
    columns = []
    for teams in sizes:
        column = [*measure_on_files(files[teams], SHAPES[shape]), *recoveries[teams]]
        if with_hosts:
            column += measure_on_hosts(with_off_site, recording, teams)
        columns.append(column)
    return columns


def measure_batch(directory: Path, teams: int) -> list[Measurement]:
    with ControlPlane(directory, build_kubernetes(Versions())) as plane:
        recording = record_team(plane, "batch")
    return measure_on_hosts(backup_and_plan, recording, teams)


def describe_size(files: Files) -> str:
    wal_bytes = sum(path.stat().st_size for path in files.wal.iterdir())
    snapshot = f"{files.keys:,} keys in {files.snapshot.stat().st_size / 1e6:.0f} MB"
    return f"{snapshot}, and {len(files.requests):,} later writes in {wal_bytes / 1e6:.0f} MB"


def table(small: Sequence[Measurement], large: Sequence[Measurement]) -> Iterator[str]:
    yield "| command | small | large | memory | peer | large | memory |"
    yield "| --- | --: | --: | --: | --- | --: | --: |"
    for first, second in zip(small, large, strict=True):
        ours = f"{first.name} | {first.usage.cpu_s:.1f} | {_cells(second.usage)}"
        if second.peer_usage:
            yield f"| {ours} | {second.peer} | {_cells(second.peer_usage)} |"
        else:
            yield f"| {ours} | | | |"


def _cells(usage: ProcessUsage) -> str:
    if not usage.anonymous_bytes:
        return f"{usage.cpu_s:.1f} |"
    return f"{usage.cpu_s:.1f} | {usage.anonymous_bytes / 1e6:,.0f} MB"


def main() -> int:
    shape = os.environ.get("SHAPE") or "ordinary"
    default_teams = BATCH_TEAMS if shape == "batch" else 500
    teams = int(os.environ.get("TEAMS") or default_teams)
    with_hosts = os.environ.get("HOSTS") != "no"
    if teams < 30 or shape not in SHAPES:
        print(f"error: expected at least 30 TEAMS, and these variables:\n{__doc__}", file=sys.stderr)
        return 2
    load_before = load_average()
    compileall.compile_dir(Path(orchestrator.__file__).parent, quiet=1)  # as an installation does
    with tempfile.TemporaryDirectory() as directory:
        if shape == "batch":
            lines = batch_table(measure_batch(Path(directory), teams))
        else:
            small, large = measure_sizes(Path(directory), shape, (teams // 10, teams), with_hosts=with_hosts)
            lines = table(small, large)
    print("", *lines, "", describe_machine(load_before), sep="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
