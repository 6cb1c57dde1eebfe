"""Queries neither wait for a mount whose server is down, nor take it for an empty directory."""

import re
import shutil
import subprocess

import pytest

from orchestrator.adapters.ssh.command_text import query_argv_and_stdin
from orchestrator.core.diagnosis.observations.earlier_data import earlier_data_query, read_earlier_data
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from tests.support import builders
from tests.support.cron_snapshots import confine_search, cron_snapshot

pytestmark = pytest.mark.parametrize("host", ["dash"], indirect=True)  # busybox prefers its applets to the stubs


def hang(host, *points):
    """Mount servers that never answer `stat -f`."""
    for point in points:
        (host.root / point).mkdir(parents=True)
        (host.root / point / "etcd.db").write_bytes(b"a search that lists this file would hang")
    escaped = (str(host.root / point).replace(" ", r"\040") for point in points)
    (host.root / "mounts").write_text("".join(f"nas:/a {point} nfs4 rw 0 0\n" for point in escaped))
    patterns = "|".join(f'"-f {host.root / point}"*' for point in points)
    host.program("stat", f'case "$*" in {patterns}) exec sleep 60 ;; esac; exec {shutil.which("stat")} "$@"')


def ask(host, query):
    text = confine_search(builders.scripts()[query.file], host.root)
    text = re.sub(r"responds \d+", "responds 0.5", text.replace("/proc/self/mounts", f"{host.root}/mounts"))
    words, stdin = query_argv_and_stdin(query.command(text))
    environment = {"PATH": f"{host.programs}:/usr/bin:/bin"}
    return subprocess.run(words, input=stdin.decode(), capture_output=True, text=True, env=environment, check=False)


def test_search_goes_around_hung_mounts_and_lists_them(host):
    hang(host, "mnt/backups", "srv", "home", "var/backups/etcd/the nas")
    wanted = {host.root / name for name in ("var/backups/etcd/a.db", "var/backups/.etcd/b.db")}
    for path in wanted:
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(cron_snapshot(1))
    query = earlier_data_query(builders.masters(1)["master-1"], is_brief=True)
    query = query.model_copy(update={"values": {**query.values, "owners_s": "10"}})
    earlier = read_earlier_data(parse_facts(ask(host, query).stdout))
    assert {file.name for file in earlier.files} == set(map(str, wanted))
    unknown = {place.removeprefix(f"{host.root}/") for place, is_complete in earlier.places.items() if not is_complete}
    assert unknown == {"mnt/backups", "srv/*{backup,etcd,snapshot,.db}*", "home", "var/backups/etcd/the nas"}


def test_slow_share_is_searched_if_there_is_no_quorum(host):
    backup = host.root / "mnt/backups/etcd.db"
    backup.parent.mkdir(parents=True)
    backup.write_bytes(cron_snapshot(1))
    host.program("stat", f'case "$*" in "-f {backup.parent}") sleep 5 ;; esac; exec {shutil.which("stat")} "$@"')
    earlier = read_earlier_data(parse_facts(ask(host, earlier_data_query(builders.masters(1)["master-1"])).stdout))
    assert [file.name for file in earlier.files] == [str(backup)]


def test_queries_of_a_hung_directory_say_so(host):
    hang(host, "mnt/backups")
    folder, script = str(host.root / "mnt/backups"), host.state / "backup-a.sh"
    script.write_text(f"folder='{folder}'\n")
    for file, values in {
        "observe/backups.sh": {"folder": folder, "bytes": "1", "limit": "1"},
        "observe/timer.sh": {"files": (str(script),)},
        "observe/stray_data.sh": {"data": folder},
    }.items():
        result = ask(host, Script(file=file, values=values))
        assert result.returncode == 1
        assert "respon" in result.stderr
    values = {"data": str(host.member.parent), "member": str(host.member), "state": str(host.state), "cluster": "a"}
    facts = parse_facts(ask(host, Script(file="observe/wal.sh", values=values)).stdout)
    assert facts["hung_archive"].strip() == folder
