"""The files of one, two and three masters break after a renewal, and an operator runs only what `next:` prints.

SEED chooses the damage.
"""

import os
import re
import shlex
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from harness.commands import each, run
from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.scene import Scene
from tests.e2e.real.operator import Operator
from tests.support.age_keys import make_age_key

ROOT = "/etc/kubernetes"
HEALS_WITHIN_S = 600
_NEXT = re.compile(r"(?m)^(?:next|then): ((?:.*\\\n)*.*)")
_DIRECTORIES = ("pki", "pki/etcd")
_FILES = (
    *(f"pki/{name}.{suffix}" for name in ("apiserver", "etcd/peer", "etcd/server") for suffix in ("crt", "key")),
    *("pki/ca.crt", "pki/etcd/ca.crt", "pki/sa.key", "pki/apiserver-etcd-client.key"),
    *("controller-manager.conf", "scheduler.conf"),
)
_MANIFESTS = ("manifests/etcd.yaml", "manifests/kube-apiserver.yaml", "manifests/kube-scheduler.yaml")
_WAYS = ("rm {}", ": >{}", "echo 'not: [what it was' >{}")
_RESTART = """for name in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    for id in $(ctr -n k8s.io containers list --quiet 'labels."io.kubernetes.container.name"'==$name); do
        ctr -n k8s.io tasks kill --signal KILL $id 2>/dev/null
    done
done; systemctl restart kubelet"""


def generate_damage(random: Random) -> str:
    """Return a shell line that breaks some of a master's files. The pods may have restarted since."""
    choices = (
        f"rm -r {random.choice(_DIRECTORIES)}",
        random.choice(_WAYS).format(random.choice(_FILES)),
        random.choice(_WAYS).format(random.choice(_MANIFESTS)),
    )
    damage = random.sample(choices, random.randint(1, 2))
    damage.sort(key=choices.index, reverse=True)  # a file may be in the directory
    if choices[0] not in damage or random.random() < 0.5:
        damage.append(_RESTART)
    return "; ".join(damage)


def hash_files(real: RealCluster, host: str) -> set[str]:
    return set(real.machines.shell(host, f"find {ROOT} -type f -exec sha256sum {{}} +").splitlines())


@pytest.fixture
def identity(scene: Scene, laptop: Laptop, tmp_path: Path) -> Iterator[Path]:
    """The key to the masters' archives. The timers are stopped, so that a renewal outdates those archives."""
    machines = scene.real.machines
    masters = [host.name for host in scene.real.hosts.masters]
    identity, recipient = make_age_key(tmp_path / "key.txt")
    age = shutil.which("age")
    assert age, "`make programs` installs age"
    each(masters, lambda host: machines.write(host, "/usr/bin/age", Path(age).read_bytes(), "755"))
    laptop.json("backup", "schedule", *scene.confirmed, "--with-secrets", "--encrypt-to", recipient)
    save = f"systemctl stop 'orchestrator-*.timer'; systemctl start orchestrator-secrets-{machines.name}.service"
    each(masters, lambda host: machines.shell(host, save))
    yield identity
    laptop.json("backup", "schedule", *scene.confirmed, "--remove")
    each(masters, lambda host: machines.shell(host, f"rm -r /var/backups/etcd-{machines.name}"))


def follow_next(operator: Operator, identity: Path) -> None:
    """Run each suggested command until `check` finds nothing. A command on a host is followed by `check`."""
    real = operator.real
    check = ["check", "-i", str(real.inventory), "--identity", str(identity)]
    arguments = check
    deadline_s = time.monotonic() + HEALS_WITHIN_S
    while time.monotonic() < deadline_s:
        assert arguments[0] in ("check", "put-back"), arguments
        confirmation = ("--confirm", real.machines.name) if arguments[0] == "put-back" else ()
        ended = operator.laptop.run(*arguments, *confirmation)
        log_progress(str(ended))
        if "and so is the control plane" in ended.out:
            return
        line = " && ".join(_NEXT.findall(ended.out + ended.err)).replace("\\\n", "")
        on_hosts, _, command = line.partition("orchestrator ")
        if on_hosts:
            run(["sh", "-c", on_hosts.rstrip(" &")], within_s=HEALS_WITHIN_S)
        arguments = shlex.split(command)
        if not arguments or arguments[0] == "backup":  # it is suggested whenever nothing is known to be wrong
            arguments = check
    pytest.fail(f"not healthy after {HEALS_WITHIN_S} s: {ended}")


@pytest.mark.parametrize("count", [1, 2, 3])
def test_next_leads_from_lost_files_to_a_healthy_cluster(
    scene: Scene, laptop: Laptop, identity: Path, count: int
) -> None:
    real = scene.real
    masters = [host.name for host in real.hosts.masters]
    operator = Operator(real, laptop)
    random = Random(f"{os.environ.get('SEED', '1')}/{count}")
    each(masters, lambda host: real.machines.exec(host, ["kubeadm", "certs", "renew", "all"]))
    operator.write()
    broken = random.sample(masters, count)
    untouched = {host: hash_files(real, host) for host in masters if host not in broken}
    for host in broken:
        damage = generate_damage(random)
        log_progress(f"on {host}: {damage.replace(_RESTART, 'restart')}")
        real.machines.shell(host, f"cd {ROOT}; {damage}")
    follow_next(operator, identity)
    operator.assert_recovered()
    assert {host: hash_files(real, host) for host in untouched} == untouched
    scene.assert_as_before()


def test_next_leads_back_from_a_pki_that_kubeadm_has_created_anew(scene: Scene, laptop: Laptop, identity: Path) -> None:
    real = scene.real
    operator = Operator(real, laptop)
    operator.write()
    host = real.hosts.masters[-1].name
    issue = "kubeadm init phase certs all --kubernetes-version $(kubeadm version -o short)"
    real.machines.shell(host, f"rm -r {ROOT}/pki; {issue}; {_RESTART}")
    follow_next(operator, identity)
    operator.assert_recovered()
    scene.assert_as_before()
