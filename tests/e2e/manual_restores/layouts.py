"""Turn the demo's Kublr masters into those of the other distributions. All but etcd are stand-ins."""

import py_compile
import shlex
import shutil

import yaml

from tools.demo.host_files import CERTIFICATES, DATA, ETCD_DIRECTORY, PYTHON_STANDINS
from tools.demo.hosts import BIN_DIRECTORY, INTERPRETER

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
UNITS = "etc/systemd/system"
BUSCTL = """#!/bin/sh
# Stand-in for busctl(1): prints the properties that were saved beside a unit.
case $* in
*get-property*apiserver*) cat /etc/systemd/kube-apiserver.properties ;;
*get-property*etcd*) cat /etc/systemd/etcd.properties ;;
*) for unit; do :; done; echo "o \\"/org/freedesktop/systemd1/unit/$unit\\"" ;;
esac
"""
FAST_SYSTEMCTL = """#!/bin/sh
runs() {
    pid=
    IFS=' ,' read -r _ pid _ <"/run/systemctl/$1"
    [ -e "/proc/${pid:-0}/exe" ]
} 2>/dev/null

# Fails unless each installed service among the arguments runs, and is neither masked nor disabled.
read_pids() {
    for unit; do
        [ "${unit##*.}" = service ] && [ -e "/etc/systemd/system/$unit" ] || continue
        [ ! -e "/var/lib/systemctl/$unit.masked" ] && [ ! -e "/var/lib/systemctl/$unit.disabled" ] || return
        runs "$unit" || return
        pids="$pids $pid"
    done
}

answer_once() {
    answer="/run/answer $*$pids"
    [ -e "$answer" ] || { "$0-slow" "$@" >"$answer.$$" && mv "$answer.$$" "$answer"; } || exit
    exec cat "$answer"
}

pids=
case $* in
"is-failed --quiet orchestrator-"*) [ -e "/run/systemctl/$3.failed" ] || exit 1 ;;
"is-active --quiet orchestrator-"*.timer) if runs "$3"; then exit; else exit 3; fi ;;
"is-active --quiet orchestrator-"*) runs "$3" || exit 3 ;;
"is-active docker kublr-kubelet")
    runs docker.service && runs kublr-kubelet.service && exec printf 'active\\nactive\\n'
    ;;
"is-active docker.service") runs docker.service && exec echo active ;;
*orchestrator-* | *DropIn*) ;;
show*ActiveState*.service | show*PID*.service) read_pids "$@" && answer_once "$@" ;;
*ActiveState* | *PID*) ;;
--version | show*ExecStart* | show*EnvironmentFiles* | show*FirmwareTimestamp*) answer_once "$@" ;;
esac
exec "$0-slow" "$@"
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


def speed_up_standins(root):
    """Starting Python and sending heartbeats would take most of a trial's CPU time."""
    for name in PYTHON_STANDINS:
        script = str(root / "opt/demo" / name)
        py_compile.compile(script, cfile=script)
    kubelet = root / "opt/kublr/bin/kubelet"
    kubelet.write_text(kubelet.read_text().replace("BEAT_S=2", "BEAT_S=10"))
    wrapper = root / BIN_DIRECTORY[1:] / "systemctl"
    wrapper.rename(f"{wrapper}-slow")
    wrapper.write_text(FAST_SYSTEMCTL)
    wrapper.chmod(0o755)


def as_kubeadm(root):
    _remove_kublr(root)
    kubelet = root / "opt/kublr/bin/kubelet"  # of two files with one pod, the real one usually runs the later
    kubelet.write_text(kubelet.read_text().replace("! is_supervised", '[ ! -e "$manifest.bak" ] && ! is_supervised'))
    server = root / "var/lib/docker/images/kube-apiserver_standin/apiserver.py"  # a heartbeat must keep the label
    server.write_text(server.read_text().replace("address=address)", f"address=address, labels=({CONTROL_PLANE!r},))"))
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
