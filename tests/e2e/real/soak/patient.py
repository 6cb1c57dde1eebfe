"""Break and heal the cluster, and judge without the product whether it suffers."""

import json
import ssl
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import datetime
from http.client import HTTPException, HTTPSConnection
from typing import Any

from harness.commands import LabError, each
from harness.real.cluster import RealCluster
from tests.e2e.real.soak.faults import COMPONENTS, KUBELET_FILES, Fault

_RESTARTS_WITHIN_S = 25
_NODE_GRACE_S = 55
"""Kubernetes calls a silent Node Ready for this long."""
_HEALS_WITHIN_S = 30
_LEASES = "/apis/coordination.k8s.io/v1/namespaces"
_CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
_FAILURES = (OSError, HTTPException, LabError, KeyError)
_LOGIN = "sed -n 's/.*client-.*-data: //p' /etc/kubernetes/admin.conf | base64 -d"


class Patient:
    def __init__(self, real: RealCluster) -> None:
        self._real = real
        self._masters = [host.name for host in real.hosts.masters]
        self._restarted_s = dict.fromkeys(self._masters, 0.0)
        self.files = {host: self._read_files(host) for host in self._masters}
        first = self._masters[0]
        login = real.folder / "admin.pem"
        login.touch(mode=0o600)
        login.write_text(real.machines.shell(first, _LOGIN))
        self._tls = ssl.create_default_context(cadata=self.files[first]["/etc/kubernetes/pki/ca.crt"])
        self._tls.load_cert_chain(login)
        login.unlink()

    def _read_files(self, host: str) -> dict[str, str]:
        paths = f"$(find /etc/kubernetes -type f) {' '.join(KUBELET_FILES)}"
        output = self._real.machines.shell(host, rf"for it in {paths}; do printf '\0%s\0' $it; cat $it; done")
        parts = output.split("\0")
        return dict(zip(parts[1::2], parts[2::2], strict=True))

    def inflict(self, fault: Fault) -> None:
        self._write(fault.path, fault.texts, fault.readers)

    def heal(self, fault: Fault) -> None:
        """Put the file back. Raises LabError if the cluster does not recover."""
        readers = set(fault.readers)
        if "etcd" in readers:  # an API server waits ever longer before it tries its member again
            readers.add("kube-apiserver")
        self._write(fault.path, {host: self.files[host][fault.path] for host in fault.texts}, readers)
        if self._ailments_after(_HEALS_WITHIN_S):
            with suppress(LabError):  # the alarm of too small a quota outlasts its flag
                self._real.etcdctl("alarm", "disarm")
            each(self._masters, lambda host: self._restart(host, COMPONENTS))
            if ailments := self._ailments_after(6 * _HEALS_WITHIN_S):
                raise LabError(f"not healed after `{fault}`: {', '.join(ailments)}")

    def _write(self, path: str, texts: Mapping[str, str | None], readers: Iterable[str]) -> None:
        def write_on(host: str) -> None:
            text = texts[host]
            change = f"rm $(readlink -f {path})" if text is None else f"umask 077; cat >{path}"
            self._real.machines.shell(host, f"systemctl stop kubelet; {change}", (text or "").encode())
            self._restart(host, readers)

        each(texts, write_on)

    def _restart(self, host: str, components: Iterable[str]) -> None:
        """Restart kubelet too, which then forgets its back-off."""
        lines = ["systemctl stop kubelet"]
        lines += [f"kill -9 $(pidof {component}) 2>/dev/null" for component in components]
        self._real.machines.shell(host, "\n".join((*lines, "systemctl start kubelet")))
        self._restarted_s[host] = time.time()

    def lasting_ailments(self) -> list[str]:
        ailments = self._ailments_after(_RESTARTS_WITHIN_S)
        is_silent = ailments and all(ailment.endswith("no heartbeat") for ailment in ailments)
        if is_silent and all(self._real.machines.succeeds(host, ["pidof", "kubelet"]) for host in self._masters):
            return self._ailments_after(_NODE_GRACE_S - _RESTARTS_WITHIN_S)
        return ailments

    def _ailments_after(self, timeout_s: float) -> list[str]:
        """Return what still does not work after this time. Return early if everything works."""
        deadline_s = time.monotonic() + timeout_s
        while (ailments := self.ailments()) and time.monotonic() < deadline_s:
            time.sleep(1)
        return ailments

    def ailments(self) -> list[str]:
        with ThreadPoolExecutor() as pool:
            return list(filter(None, pool.map(self._first_ailment, self._masters)))

    def _first_ailment(self, host: str) -> str | None:
        """An API server uses only its own member, so a write tests that too."""
        tests: dict[str, Callable[[str], bool]] = {
            "no write": self._accepts_write,
            "no heartbeat": self._has_heartbeat,
            "no leader": self._has_leaders,
            "a controller is down": self._runs_controllers,
        }
        for ailment, passes in tests.items():
            with suppress(*_FAILURES):
                if passes(host):
                    continue
            return f"{host}: {ailment}"
        return None

    def _accepts_write(self, host: str) -> bool:
        """Write a Lease, which `check` does not list among people's actions."""
        lease = self._call(host, "POST", f"{_LEASES}/default/leases", {"metadata": {"generateName": "soak-"}})
        self._call(host, "DELETE", f"{_LEASES}/default/leases/{lease['metadata']['name']}")
        return self._real.ready(host, 2)

    def _has_heartbeat(self, host: str) -> bool:
        return self._renewed_s(host, f"kube-node-lease/leases/{host}") > self._restarted_s[host]

    def _has_leaders(self, host: str) -> bool:
        restarted_s = max(self._restarted_s.values())
        leases = [f"kube-system/leases/{name}" for name in _CONTROLLERS]
        stale = [lease for lease in leases if self._renewed_s(host, lease) < max(restarted_s, time.time() - 4)]
        for lease in stale:  # a successor would wait 15 seconds for a leader that was killed
            self._call(host, "PATCH", f"{_LEASES}/{lease}", {"spec": {"leaseDurationSeconds": 3}})
        return not stale

    def _runs_controllers(self, host: str) -> bool:
        script = "curl -fksm2 https://127.0.0.1:10257/healthz && curl -fksm2 https://127.0.0.1:10259/healthz"
        return self._real.machines.succeeds(host, ["sh", "-c", script])

    def _renewed_s(self, host: str, lease: str) -> float:
        return datetime.fromisoformat(self._call(host, "GET", f"{_LEASES}/{lease}")["spec"]["renewTime"]).timestamp()

    def _call(self, host: str, method: str, path: str, body: object = None) -> Any:
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with closing(HTTPSConnection(self._real.api_endpoint(host), timeout=2, context=self._tls)) as connection:
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": media_type})
            response = connection.getresponse()
            if response.status >= 300:
                raise LabError(f"{method} {path}: {response.status}")
            return json.load(response)
