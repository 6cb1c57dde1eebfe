"""How a step with open webhooks ends when things go wrong. kubectl is a stand-in."""

import pytest

from tests.integration.templates.host import SHELLS, FakeHost

VALUES = {
    "kubeconfig": "/dev/null",
    "server": "https://127.0.0.1:1",
    "seconds": 0,
    "node": "new-1",
    "changes": ("a=b",),
    "webhooks": 'configurations/policy a.example.com "closed":1',
    "opening": '"open":1',
}


@pytest.fixture
def host(tmp_path):
    return FakeHost(tmp_path, SHELLS["dash"]).prepare()


def test_a_webhook_that_cannot_be_put_back_fails_the_step(host):
    host.program("kubectl", 'case "$*" in *closed* | *" get "*) exit 1 ;; esac')
    host.program("date", f"echo >>{host.root}/ticks; echo $(($(wc -l <{host.root}/ticks) * 100))")
    result = host.act("api/register.sh", **VALUES)
    assert result.returncode == 1
    patch = '{"webhooks":[{"name":"a.example.com","closed":1}]}'
    cluster = f"--kubeconfig {VALUES['kubeconfig']} --server {VALUES['server']}"
    command = f"kubectl {cluster} patch configurations/policy --patch '{patch}'"
    assert result.stdout.splitlines()[-1] == command


def test_a_step_that_is_ended_puts_the_webhook_back(host):
    host.program("sleep", 'kill "$PPID"')  # only the step's own shell sleeps, while it waits for its work
    host.program("kubectl", f'case "$*" in *closed*) touch {host.root}/closed ;; esac')
    assert host.act("api/register.sh", **VALUES).returncode == 1
    assert (host.root / "closed").exists()


def test_a_controller_that_reverts_the_webhook_is_named(host):
    host.program("kubectl", 'case "$*" in *" label "*) sleep 1.5; exit 1 ;; *) echo patched ;; esac')
    result = host.act("api/register.sh", **VALUES)
    assert result.returncode == 1
    assert "keeps reverting the webhook a.example.com" in result.stdout
