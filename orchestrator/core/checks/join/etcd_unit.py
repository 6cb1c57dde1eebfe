"""What a host needs before `join` can add its member, where etcd is a systemd unit that the operator installs."""

from collections.abc import Collection, Iterator

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, manifest_names
from orchestrator.core.hosts.network import url_host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.text import printable


def has_etcd_pod(facts: HostFacts) -> bool:
    return bool(manifest_names(facts.pods, ControlPlaneComponent.ETCD))


def needed_files(facts: HostFacts, peer: HostFacts) -> tuple[str, ...]:
    """Return the paths of etcd's binary and TLS files. A host without settings is compared with a healthy peer."""
    etcd = _own_settings(facts) or peer.member.config
    assert etcd is not None
    all_tls = (etcd.peer_tls, etcd.client_tls, *etcd.server_files)
    paths = (etcd.program, *(path for tls in all_tls for path in (tls.ca, tls.cert, tls.key)))
    return tuple(dict.fromkeys(path for path in paths if path.startswith("/")))


def check_etcd_installed(facts: HostFacts, peer: HostFacts, unit: str, present: Collection[str]) -> Iterator[Finding]:
    """Block with one finding that lists all that is missing. ``present`` has those ``needed_files`` that exist."""
    absent = [path for path in needed_files(facts, peer) if path not in present]
    files = ", ".join(map(printable, absent))
    remedy = "install what is missing, do not start etcd, and run `join` again"
    if _own_settings(facts):
        if absent:
            yield block(Check.ETCD_MISSING, facts.host, f"it lacks files that {unit} needs: {files}", remedy)
        return
    missing = list(_missing_settings(facts, unit))
    if absent:
        missing.append(f"its counterparts of these files of {peer.host}: {files}")
    yield block(Check.ETCD_MISSING, facts.host, f"it lacks {'; '.join(missing)}", remedy)


def _own_settings(facts: HostFacts) -> EtcdConfig | None:
    """Return the member's settings, unless they are the package's defaults, with which no peer reaches it."""
    etcd = facts.member.config
    return etcd if etcd and url_host(etcd.peer_url) != "localhost" else None


def _missing_settings(facts: HostFacts, unit: str) -> Iterator[str]:
    state = facts.machine.units.get(unit, "not-found")
    if state == "masked":
        yield f"a unit that can start (systemctl unmask {unit})"
    elif state != "not-found" and facts.faults:
        yield f"usable settings ({', '.join(fault.what for fault in facts.faults)})"
    else:
        if state == "not-found":
            yield f"the unit {unit}"
        yield "etcd's settings, with its own name and peer URL"
