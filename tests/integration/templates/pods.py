"""A host with pods. The processes are real, and a stub reports their cgroups."""

import json
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.integration.templates import host as host_module
from tests.integration.templates.host import RUN, FakeHost
from tests.support.builders import scripts

BOOT = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
KUBELET = "kubelet.service"
UID = "{:08d}-0000-4000-8000-0a1b2c3d0000"
STATIC_UID = "0123456789abcdef0123456789abcdef"
SYSTEMD = "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{}.slice/{}{:064x}.scope"
CGROUPFS = "/lab/kubepods/besteffort/pod{}/{}{:064x}"
MIXED = "/system.slice/containerd.service/kubepods-burstable-pod{}.slice:{}{:064x}"
"""The format when kubelet uses the systemd driver and containerd does not."""

CGROUPS = """while read -r line; do
    read -r _ _ state _ <"${{line%%cgroup:*}}stat" && [ "$state" != Z ] && echo "$line"
done 2>/dev/null <{root}/groups"""
"""Reports the cgroups of the processes that are alive."""

DOCKER = """case $* in
inspect*) cat {root}/$2 ;;
exec*) shift 2; "$@" ;;
*pod-name=db-*|*pod.name=*) echo sandbox ;;
esac"""
"""Only the pods `db-N` have a StatefulSet's label."""


def until_signal(action: str) -> str:
    """Return a container's command, which runs ``action`` on each SIGTERM."""
    return f"trap '{action}' TERM; while :; do sleep 0.1; done"


def start_ticks(pid: int) -> int:
    """Return the start time of a process in clock ticks since boot."""
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])


@dataclass
class Pods:
    """Real processes in simulated kubelet cgroups."""

    host: FakeHost
    texts: dict[str, str]
    started: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def rewrite(self, old: str, new: str) -> None:
        """Replace a path or a waiting time in every script."""
        assert any(old in text for text in self.texts.values()), old
        self.texts.update({name: text.replace(old, new) for name, text in self.texts.items()})

    def start(self, uid: str, number: int, form: str = CGROUPFS, prefix: str = "", command: str = "sleep 60") -> int:
        """Start a container's first process and return its PID. No two processes start in the same tick."""
        process = subprocess.Popen(["sh", "-c", f"{command}; :"], process_group=0)
        self.started.append(process)
        self.assign_cgroup(process.pid, form.format(uid, prefix, number))
        time.sleep(0.05)
        return process.pid

    def assign_cgroup(self, pid: int, group: str) -> None:
        """Report the process as a member of ``group`` in two controllers."""
        path = self.host.root / "groups"
        with path.open("a") as file:
            file.write(f"/proc/{pid}/cgroup:4:memory:{group}\n/proc/{pid}/cgroup:1:name=systemd:{group}\n")

    def mark_started(self, step: str, at: int, attempt: str = "1-a1b2") -> None:
        directory = self.host.state / RUN / "steps" / step / attempt
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "started").write_text(f"{BOOT} 77 {at} 1795360500\n")

    def is_alive(self, pid: int) -> bool:
        return next(process for process in self.started if process.pid == pid).poll() is None

    def run(self, number: int, name: str, command: str = "exec sleep 60", **settings: object) -> int:
        """Start a pod that the runtime describes with these settings."""
        described = {"io.kubernetes.pod.namespace": "shop", "io.kubernetes.pod.name": name, **settings}
        (self.host.root / f"{number:064x}").write_text(json.dumps(described, indent=1).replace(">", r"\\u003e"))
        return self.start(UID.format(number), number, command=command)

    def act(self, file: str, /, **values: object) -> str:
        result = self.host.act(file, drop_ins=self.host.root / "units", **({"limit_s": 20} | values))
        assert result.returncode == 0, result
        return result.stdout

    def stop_newer(self, **values: object) -> str:
        return self.act("down/workloads.sh", units=(KUBELET,), **values)

    def restart(self, **values: object) -> str:
        return self.act(
            "workers/restart.sh", kubelet_units=KUBELET, node="worker-1", **({"units": (KUBELET,)} | values)
        )

    def serve(self, *items: object) -> Path:
        """Let the API server list these pods, and return kubelet's kubeconfig."""
        (self.host.root / "list").write_text(json.dumps({"items": items}, indent=2))
        self.host.program("curl", f"cat {self.host.root}/list")
        kubeconfig = self.host.root / "kubelet.conf"
        kubeconfig.write_text("server: https://127.0.0.1:1\ntoken: abc\n")
        return kubeconfig

    def run_container(self, pod: int, number: int, container: str, command: str, grace_s: int = 30) -> int:
        """Start a container of the pod `shop/db-POD`."""
        described = {
            "io.kubernetes.pod.namespace": "shop",
            "io.kubernetes.pod.name": f"db-{pod}",
            "io.kubernetes.container.name": container,
            "io.kubernetes.pod.terminationGracePeriod": str(grace_s),
        }
        (self.host.root / f"{number:064x}").write_text(json.dumps(described, indent=1))
        return self.start(UID.format(pod), number, command=command)

    def mark_as_plugin(self, pid: int) -> None:
        line = "51 40 8:1 /var/lib/kubelet/plugins_registry /registration rw - ext4 /dev/sda1 rw\n"
        (self.host.root / f"mountinfo.{pid}").write_text(line)

    def directory(self, number: int) -> Path:
        """Return kubelet's directory of that pod."""
        return self.host.root / "var/lib/kubelet/pods" / UID.format(number)

    def set_mounts(self, *points: object) -> None:
        (self.host.root / "mounts").write_text("".join(f"/dev/sdb {point} ext4 rw 0 0\n" for point in points))

    @property
    def alive(self) -> list[bool]:
        return [process.poll() is None for process in self.started]

    @property
    def unit_changes(self) -> list[str]:
        verbs = [call.split()[1] for call in self.host.calls if call.startswith("systemctl")]
        return [verb for verb in verbs if verb not in ("daemon-reload", "is-active", "show")]

    def kill_all(self) -> None:
        for process in self.started:
            process.kill()
            process.wait()


def simulate_pods(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pods]:
    """Point the scripts at a stub of Docker and at directories below the host's root, not at this machine's."""
    texts = {name: scripts()[name] for name in scripts() if name.startswith(("api/", "down/", "observe/", "workers/"))}
    monkeypatch.setattr(host_module, "scripts", lambda: texts)
    pods = Pods(host, texts)
    pods.rewrite('[ -S "$3" ] && grep -qsx "$1" /proc/[0-9]*/comm', '[ "$1" = dockerd ]')
    pods.rewrite("grep -s kubepods /proc/[0-9]*/cgroup", "cgroups")
    pods.rewrite("/var/l", f"{host.root}/var/l")
    pods.rewrite("/proc/self/mounts", f"{host.root}/mounts")
    pods.rewrite("/proc/$pid/mountinfo", f"{host.root}/mountinfo.$pid")
    pods.rewrite("watch_poll_s=5", "watch_poll_s=0.2")
    pods.rewrite("laptop_first_s=10", "laptop_first_s=0.2")
    for name in ("mounts", "groups"):
        (host.root / name).touch()
    host.program("cgroups", CGROUPS.format(root=host.root))
    host.program("docker", DOCKER.format(root=host.root))
    host.program("systemctl", "")
    host.program("journalctl", "")
    yield pods
    (host.state / "kubelet.watcher").unlink(missing_ok=True)  # ends the watcher of a hold
    pods.kill_all()
