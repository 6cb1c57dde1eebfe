"""The command with which the result of a rebuild saves a kubeconfig. A shell function stands in for ssh."""

import subprocess

from orchestrator.core.model.rebuild import Rebuild, RebuiltHost
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from tests.support import builders


def test_kubeconfig_is_private_and_replaces_none(tmp_path):
    assert "kubeconfig" not in dict(CompletedRun(builders.plan(), RunResult(), 1).lines())
    host = RebuiltHost(sha256="0" * 64, paths=(), units=())
    rebuild = Rebuild(archive="archive", taken_at_utc="", hosts={"master-1": host})
    lines = CompletedRun(builders.plan().model_copy(update={"rebuild": rebuild}), RunResult(), 1).lines()
    _, command = lines[[label for label, _ in lines].index("kubeconfig") + 1]

    def paste(ssh):
        line = f"ssh() {{ {ssh}; }}; {command}"
        return subprocess.run(["sh", "-c", line], cwd=tmp_path, capture_output=True, check=False).returncode

    assert paste("return 255") == 255
    assert paste('echo "$*"') == 0
    assert paste("echo another") != 0
    saved = tmp_path / "prod-1.kubeconfig"
    assert "cat /etc/kubernetes/admin.conf" in saved.read_text()
    assert saved.stat().st_mode & 0o777 == 0o600
