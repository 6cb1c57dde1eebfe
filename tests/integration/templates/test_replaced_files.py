"""`check` restarts a process that has started on a CA which `put-back` has replaced since, and no other."""

import os
import shutil
import subprocess
import time

import pytest

from orchestrator.core.diagnosis.observations.host_health import ReplacedFile, host_health_query, read_host_health
from tests.support import builders


@pytest.mark.parametrize(("written_after_s", "is_reported"), [(-60, True), (60, False)])
def test_process_is_reported_only_if_it_has_read_the_wrong_file(host, tmp_path, written_after_s, is_reported):
    ca = tmp_path / "ca.crt"
    ca.write_text("of another cluster")
    os.utime(ca, (time.time() + written_after_s,) * 2)
    etcd = shutil.copy("/bin/dash", tmp_path / "etcd")
    (master,) = builders.inventory(1).masters
    facts = builders.altered(builders.masters(1)[master.name], config=None)  # so that it queries no address
    values = host_health_query(master, facts, (), tests_api=False).values
    with subprocess.Popen([etcd, "-c", "read line", f"--trusted-ca-file={ca}"], stdin=subprocess.PIPE) as process:
        started_s = int(time.time())
        saved = ca.rename(tmp_path / ".kr-run.ca.crt")
        while saved.stat().st_ctime < started_s + 1:  # the script compares whole seconds
            time.sleep(0.1)
            saved.chmod(0o600)
        reported = read_host_health(host.facts("observe/vitals.sh", **values)).replaced_files
    assert (ReplacedFile("etcd", process.pid, str(ca)) in reported) == is_reported
