"""An API server before Kubernetes 1.16 has no /readyz. A stand-in for curl gives the responses."""

import subprocess

import pytest

from tests.integration.templates.host import FakeHost
from tools.docs.markdown import ROOT


@pytest.mark.parametrize(("version", "expected"), [("v1.11.2", "ok"), ("v1.16.0", '"Forbidden"'), ("", '"Forbidden"')])
def test_healthz_counts_only_for_an_old_server(host: FakeHost, version: str, expected: str) -> None:
    curl = f"""curl() {{
        case $* in
        */readyz) echo '"Forbidden"' ;;
        */version) echo '  "gitVersion": "{version}",' ;;
        */healthz) echo ok ;;
        esac
    }}"""
    library = ROOT / "templates/host/lib/kubernetes"
    _include, _, functions = (library / "readyz.sh").read_text().partition("\n")
    functions += (library / "get_anonymously.sh").read_text()
    script = f"{curl}\n{functions}\nreadyz 1 127.0.0.1"
    result = subprocess.run((*host.shell, "-c", script), capture_output=True, text=True, check=True)
    assert result.stdout.strip() == expected
