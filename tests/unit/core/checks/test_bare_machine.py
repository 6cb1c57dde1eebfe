"""Whether a machine suits the kubelet and the static pods of an archive."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.rebuild.bare_machine import check_balancer_units, check_bare_machine
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.rebuild.bare_machine import BareMachine
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds
from orchestrator.distros.rebuild.host_needs import find_needs
from tests.support.builders import inventory
from tests.support.lost_masters import with_texts
from tests.support.static_pods import HAPROXY

HOST = inventory().masters[0]
FACTS = replace(HostFacts(HOST.name), api=replace(HostFacts("").api, version="1.34.3"))
CFG = "/etc/haproxy/haproxy.cfg"
RESOLVER = "/run/systemd/resolve/resolv.conf"
OLD_ARCHIVE = {
    f"{HOST.paths.manifests}/haproxy.yaml": HAPROXY,
    "/etc/kubernetes/kubelet.conf": "",
    "/var/lib/kubelet/kubeadm-flags.env": "",
    "/var/lib/kubelet/config.yaml": f"cgroupDriver: systemd\nresolvConf: {RESOLVER}\n",
}
MACHINE = BareMachine(
    paths={CFG: "file", RESOLVER: "file"},
    kubelet_version="1.34.1",
    runtime="containerd",
    runtime_version="v1.7.2",
    cgroup_driver="systemd",
    sandbox_image="pause:3",
)


def findings(texts, **changes):
    needs = find_needs(HOST, with_texts((), OLD_ARCHIVE | texts))
    return list(check_bare_machine(FACTS, needs, replace(MACHINE, **changes)))


@pytest.mark.parametrize(
    ("changes", "what", "remedy"),
    [
        ({"paths": {RESOLVER: "file"}}, f"haproxy needs {CFG}", "without haproxy: --override missing-file"),
        ({"paths": {RESOLVER: "file", CFG: "empty-file"}}, "only: empty-file", "put it on the host"),
        ({"paths": {RESOLVER: "file", CFG: "directory"}}, "only: directory", "put it on the host"),
        ({"paths": {CFG: "file"}}, f"kubelet needs {RESOLVER}", "enable --now systemd-resolved"),
        ({"has_swap": True}, "swap is on", "swapoff"),
        ({"has_kubelet": False}, "kubelet is not installed", "1.34"),
        ({"kubelet_version": "1.33.0"}, "kubelet is version 1.33.0", "1.34"),
        ({"cgroup_driver": "cgroupfs"}, "containerd has cgroupfs", "SystemdCgroup"),
    ],
)
def test_an_unfit_machine_blocks(changes, what, remedy):
    (finding,) = findings({}, **changes)
    assert finding.severity == "block"
    assert what in finding.what
    assert remedy in finding.remedy


@pytest.mark.parametrize(
    ("texts", "changes"),
    [
        ({}, {}),
        ({CFG: "global"}, {"paths": {RESOLVER: "file"}}),
        ({"/etc/default/kubelet": "KUBELET_EXTRA_ARGS=--fail-swap-on=false"}, {"has_swap": True}),
        ({}, {"cgroup_driver": "cgroupfs", "runtime_version": "v2.0.1"}),
    ],
)
def test_a_fit_machine_passes(texts, changes):
    assert findings(texts, **changes) == []


def test_what_the_machine_does_not_tell_is_unchecked():
    found = findings({}, kubelet_version="", cgroup_driver="", sandbox_image="", unknown_images=("haproxy:1",))
    assert [finding.checked for finding in found] == [False] * 4


def test_a_balancers_unit_is_left_to_the_operator():
    (finding,) = check_balancer_units(HOST.name, HostNeeds(balancer_units=("haproxy",)))
    assert finding.remedy.endswith("systemctl enable haproxy && systemctl restart haproxy")


@pytest.mark.parametrize(
    ("driver", "path"),
    [("systemd", "/sys/fs/cgroup/a.slice/a-b_c.slice"), ("cgroupfs", "/sys/fs/cgroup/memory/a/b-c")],
)
def test_the_cgroup_for_the_pods_must_exist(driver, path):
    texts = {"/var/lib/kubelet/config.yaml": f"cgroupDriver: {driver}\ncgroupRoot: /a/b-c\n"}
    (finding,) = findings(texts, cgroup_driver=driver)
    assert "needs the cgroup /a/b-c" in finding.what
    assert not findings(texts, cgroup_driver=driver, paths={CFG: "file", path: "directory"})
