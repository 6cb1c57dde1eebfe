"""Turn the demo's Kublr masters into those of the other distributions. All but etcd are stand-ins."""

import shlex
import shutil

import yaml

from tools.demo.host_files import CERTIFICATES, DATA, ETCD_DIRECTORY
from tools.demo.hosts import BIN_DIRECTORY, INTERPRETER

UNITS = "etc/systemd/system"
BUSCTL = """#!/bin/sh
# Stand-in for busctl(1): prints the properties that were saved beside a unit.
case $* in
*get-property*apiserver*) cat /etc/systemd/kube-apiserver.properties ;;
*get-property*etcd*) cat /etc/systemd/etcd.properties ;;
*) for unit; do :; done; echo "o \\"/org/freedesktop/systemd1/unit/$unit\\"" ;;
esac
"""


def _write_unit(root, name, argv, environment=(), requires=""):
    lines = ["[Unit]", requires, "[Service]", f"ExecStart={shlex.join(argv)}"]
    lines += [f"Environment={assignment}" for assignment in environment]
    (root / UNITS / f"{name}.service").write_text("\n".join((*lines, "[Install]", "WantedBy=multi-user.target\n")))
    start = f'a(sasbttttuii) 1 "{argv[0]}" {_array(argv)} false 0 0 0 0 0 0 0'
    properties = (start, f"as {_array(environment)}", "a(sb) 0", 's ""', 's ""', 's ""\n')
    (root / f"etc/systemd/{name}.properties").write_text("\n".join(properties))


def _array(words):
    return " ".join((str(len(words)), *(f'"{word}"' for word in words)))


def _remove_kublr(root):
    for unit in (root / UNITS).glob("kublr*"):
        unit.unlink()
    (root / DATA[1:]).rename(root / "var/lib/etcd")


def speed_up_systemctl(root):
    """`check` asks about a dozen units that do not exist, and each call would start Python."""
    wrapper = root / BIN_DIRECTORY[1:] / "systemctl"
    shortcut = f'case $* in is-*" --quiet orchestrator-"*) [ -e "/{UNITS}/$3" ] || exit 3 ;; esac'
    wrapper.write_text(wrapper.read_text().replace("\nexec ", f"\n{shortcut}\nexec "))


def as_kubeadm(root):
    _remove_kublr(root)
    _write_unit(root, "kubelet", ["/opt/kublr/bin/kubelet"], requires="Wants=docker.service")
    for manifest in list(root.glob("etc/kubernetes/manifests/*")):
        text = manifest.read_text().replace(DATA, "/var/lib/etcd").replace("name: data", "name: etcd-data")
        manifest.with_suffix(".yaml").write_text(text.replace("    args:", "    command:\n    - /usr/local/bin/etcd"))
        manifest.unlink()


def as_systemd(root):
    _remove_kublr(root)
    programs = {
        "etcd": [f"{ETCD_DIRECTORY}/etcd"],
        "kube-apiserver": [str(INTERPRETER), "-S", "/var/lib/docker/images/kube-apiserver_standin/apiserver.py"],
    }
    for name, argv in programs.items():
        text = (root / f"etc/kubernetes/manifests/{name}.manifest").read_text()
        (container,) = yaml.safe_load(text.replace("/etc/etcd/pki", f"{CERTIFICATES}/etcd"))["spec"]["containers"]
        environment = [f"{entry['name']}={entry['value']}" for entry in container["env"]]
        _write_unit(root, name, [*argv, *container.get("args", ())], environment)
    shutil.rmtree(root / "etc/kubernetes/manifests")
    busctl = root / BIN_DIRECTORY[1:] / "busctl"
    busctl.write_text(BUSCTL)
    busctl.chmod(0o755)


LAYOUTS = {"kubernetes": as_kubeadm, "new-directory": as_kubeadm, "systemd": as_systemd, "kublr": lambda root: None}
