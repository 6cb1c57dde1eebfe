"""A member that hangs up at a question for its hash: it has refused, or it was not up yet."""

from __future__ import annotations

import subprocess

import pytest

from tests.integration.templates.host import FakeHost
from tools.docs.markdown import ROOT

ANSWER = '{"header":{"revision":9},"hash":1}'
MEMBERS = {
    "comes up after the first question": ("[ -e up ] || { : >up && return; }", ANSWER),
    "has compacted, and is etcd 3.4": ("case $2 in *:7}) return ;; esac", "has been compacted"),
}


@pytest.mark.parametrize("member", MEMBERS)
def test_only_a_member_that_is_up_has_refused(host: FakeHost, member: str) -> None:
    silent, expected = MEMBERS[member]
    _include, _, functions = (ROOT / "templates/host/lib/hashkv.sh").read_text().partition("\n")
    script = f"query_peer() {{ {silent}; echo '{ANSWER}'; }}\n{functions}\nhashkv 7"
    said = subprocess.run((*host.shell, "-c", script), cwd=host.root, capture_output=True, text=True, check=True)
    assert said.stdout.endswith(expected)
