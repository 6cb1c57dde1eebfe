"""A member that closes the connection on a hash request has either rejected the revision or not started yet."""

import subprocess

import pytest

from tests.integration.templates.host import FakeHost
from tools.docs.markdown import ROOT

RESPONSE = '{"header":{"revision":9},"hash":1}'
MEMBERS = {
    "starts after the first request": ("[ -e up ] || { : >up && return; }", RESPONSE),
    "etcd 3.4 after compaction": ("case $2 in *:7}) return ;; esac", "has been compacted"),
}


@pytest.mark.parametrize("member", MEMBERS)
def test_hang_up_means_compacted_only_if_member_is_up(host: FakeHost, member: str) -> None:
    hang_up, expected = MEMBERS[member]
    _include, _, functions = (ROOT / "templates/host/lib/etcd/hashkv.sh").read_text().partition("\n")
    fetch = (ROOT / "templates/host/lib/etcd/fetch.sh").read_text()
    script = f"{fetch}query_peer() {{ {hang_up}; echo '{RESPONSE}'; }}\n{functions}\nhashkv 7"
    result = subprocess.run((*host.shell, "-c", script), cwd=host.root, capture_output=True, text=True, check=True)
    assert result.stdout.endswith(expected)
