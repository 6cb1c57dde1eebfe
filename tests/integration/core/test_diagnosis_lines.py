"""Commands that `check` and a result suggest, run by a real shell. Every other program is a stand-in."""

import re
import subprocess

import pytest

from harness.next_steps import render_after
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.verification.api_check import evaluate_api_servers
from orchestrator.core.verification.api_queries import ApiServerResponses
from tests.support import builders
from tests.unit.core.diagnosis.early_certificates import DAY_S, LOG, outage
from tests.unit.core.diagnosis.outages import diagnosis, logged
from tests.unit.core.diagnosis.second_etcd import POD, observe

SSH = 'while [ "${1#-}" != "$1" ]; do shift; done; shift; PATH=$PWD/master exec sh -c "$*"'
PROGRAMS = ("cat", "curl", "date", "journalctl", "kubeadm", "kubectl", "ls", "pkill")


def calls_on_master(line, directory):
    """Return the words of each program's call."""
    scripts = {"laptop/ssh": SSH, "master/sudo": '[ "$1" = sh ] && exec "$@"', "master/sh": 'exec /bin/sh "$@"'}
    scripts |= {f"master/{name}": rf"""printf '%s\t' {name} "$@"; echo""" for name in PROGRAMS}
    for path, text in scripts.items():
        file = directory / path
        file.parent.mkdir(exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o700)
    environment = {"PATH": f"{directory}/laptop"}
    printed = subprocess.check_output(["/bin/sh", "-c", line], cwd=directory, env=environment, text=True)
    return [call.split("\t")[:-1] for call in printed.splitlines()]


def test_early_certificates_are_renewed_before_their_users_restart(tmp_path):
    _, line, _ = diagnosis(outage("/pki/peer.crt", DAY_S), symptoms=logged(LOG))

    renewal, (program, option, pattern) = calls_on_master(line, tmp_path)

    assert renewal == ["kubeadm", "certs", "renew", "all"]
    assert (program, option) == ("pkill", "-f")
    assert re.search(pattern, "/usr/local/bin/kube-apiserver --secure-port=6443")
    assert not re.search(pattern, f"sh -c pkill -f {pattern}")


@pytest.mark.parametrize("situation", [("/pki/ca.crt", DAY_S), ("/pki/peer.crt", 0, -DAY_S)])
def test_early_ca_or_wrong_clock_only_shows_the_time(situation, tmp_path):
    _, line, _ = diagnosis(outage(*situation), symptoms=logged(LOG))
    assert calls_on_master(line, tmp_path) == [["date", "-u"]]


@pytest.mark.parametrize(
    ("situation", "call"),
    [
        ({}, f"cat -n {POD.path}"),
        ({"pods": (), "units": "/etc/etcd-events.service"}, "journalctl --no-pager -n 50 -u etcd-events.service"),
        ({"pods": ()}, "ls -la /etc/kubernetes/manifests"),
        ({"pods": (), "override": "/events#https://[fd00::1]:2379"}, "curl -ksSm5 https://[fd00::1]:2379/version"),
    ],
)
def test_second_etcd_is_shown(situation, call, tmp_path):
    line = render_after()(diagnose(observe(**situation)).next_step)
    assert calls_on_master(line, tmp_path) == [call.split()]


def test_stalled_controller_leads_to_the_leases_of_this_cluster(tmp_path):
    server = ApiServerResponses(host="master-1", readyz="ok", stalled=("kube-scheduler",))
    served = evaluate_api_servers(builders.plan(), [server], None, None)
    assert "kube-scheduler" in served.failures[0].what

    (call,) = calls_on_master(render_after()(served.next_step(builders.kubectl())), tmp_path)

    assert " ".join(call) == "kubectl --kubeconfig /etc/kubernetes/admin.conf get leases --all-namespaces"
