"""A laptop whose current context belongs to a second API server, which no printed command may reach."""

import json
import os
import select
import socket
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.commands import run


def paste(real, line, within_s=120):
    """Return the command's output."""
    with socket.create_server(("127.0.0.1", 0)) as server, TemporaryDirectory() as home:
        cluster = {"server": f"http://127.0.0.1:{server.getsockname()[1]}"}
        kubeconfig = Path(home) / "kubeconfig"
        content = {
            "current-context": "other",
            "contexts": [{"name": "other", "context": {"cluster": "other"}}],
            "clusters": [{"name": "other", "cluster": cluster}],
        }
        kubeconfig.write_text(json.dumps(content))
        environment = {"PATH": f"{real.folder}/bin:{os.environ['PATH']}", "KUBECONFIG": str(kubeconfig)}
        try:
            return run(["sh", "-c", f"cd {home} && {line}"], environment=environment, within_s=within_s)
        finally:
            is_contacted, _, _ = select.select([server], [], [], 0)
            assert not is_contacted, f"{line} has reached the other cluster"
