"""A host reads the same values from a kubeconfig as kubectl, however the file is written."""

import json
import subprocess

import pytest

from tests.integration.templates.host import SHELLS
from tests.support.builders import scripts

SERVER = "https://[fd00::1]:6443"
BLOCK = f"clusters:\n- cluster:\n    server: {SERVER} # lb\nusers:\n- name: a\n  user: # admin\n    token: %s\n"
CLUSTER = {"extensions": [{"name": "e", "extension": {"server": "other"}}], "server": SERVER}
USER = {"name": "a", "user": {"exec": None, "client-key": None, "token": "a#b="}}
DOCUMENT = {"clusters": [{"cluster": CLUSTER}], "contexts": [{"context": {"user": "a"}}], "users": [USER]}
TOKENS = ("a#b= # it's old", "'a#b='  ", '"a#\\\n      b\\u003d" # "x"', ">- # c\n      a#b=", "\n      !!str a#b=")
TEXTS = (
    *(BLOCK % token for token in TOKENS),
    "\ufeff---\r\n# token: old\r\n" + (BLOCK % "a#b=").replace("\n", "\r\n"),
    "current-context: &t a#b=\n" + BLOCK % "*t",
    f"clusters: [{{cluster: {{server: '{SERVER}'}}}}]\nusers: [{{user: {{token: a#b=}}, # c\n  name: a}}]",
    json.dumps(DOCUMENT, indent="\t"),
    json.dumps(DOCUMENT, separators=(",", ":")),
)


def read(directory, text, commands):
    (directory / "config").write_text(text)
    library = scripts()._render("host/lib/kubernetes/kubeconfig.sh")
    script = f"{library}\nkubeconfig={directory}/config\n{commands}"
    return subprocess.check_output(SHELLS["dash"], input=script, text=True, timeout=10)


@pytest.mark.parametrize("text", TEXTS)
def test_syntax_does_not_change_the_values(tmp_path, text):
    assert read(tmp_path, text, "why_unusable; kubeconfig_value server; kubeconfig_token") == f"{SERVER}\na#b=\n"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (json.dumps({"users": [USER, USER]}), "more than one user"),
        ("users: [{user: {exec: {command: aws}}}]", "(exec)"),
        ("clusters: [{cluster: {insecure-skip-tls-verify: True}}]", "does not verify"),
        (BLOCK % "null # none", "nor a token"),
        ('{"users": [{"us', "nor a token"),
    ],
)
def test_unusable_kubeconfig_is_explained(tmp_path, text, reason):
    assert reason in read(tmp_path, text, "why_unusable")
