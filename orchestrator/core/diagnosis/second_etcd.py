"""Recognize that an API server fails because of the etcd in its `--etcd-servers-overrides`, which usually has Events.

evidence                                             shows
`/readyz` fails a check named `etcd-override-N`      that one of them is unhealthy; older releases lack that check
nothing listens on the ports of local endpoints      that this one is down
the API server's recent errors have its endpoints    that this one, on other hosts, does not accept connections
"""

from orchestrator.core.diagnosis.state import Cause
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.distro import service_name, unit_of
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.network import is_loopback, url_host, url_port
from orchestrator.core.text import join_names, printable, shell_line

_RECENT_ERROR_MESSAGES = 30


def second_etcd_fault(server: Subject, response: str = "") -> Cause | None:
    """``response`` is that of `/readyz`."""
    if server.component is not ControlPlaneComponent.API_SERVER or "[-]etcd failed" in response:
        return None
    overrides = server.facts.api.etcd_overrides
    suspects = [override for override in overrides if all(_is_down(url, server) for url in _urls(override))]
    if not suspects and "etcd-override" in response:
        suspects = list(overrides)
    if not suspects:
        return None
    summary = f"the second etcd in --etcd-servers-overrides does not serve the API server: {join_names(suspects)}"
    what, command = _locate(_urls(suspects[0]), server)
    remedy = f"repair {what}, or correct that flag in {server.settings}; the main etcd's data needs no restore"
    return Cause(printable(summary), printable(remedy), (command,), is_elsewhere=True)


def _urls(override: str) -> list[str]:
    return override.partition("#")[2].split(";")


def _is_local(url: str, facts: HostFacts) -> bool:
    name = url_host(url)
    return name == "localhost" or is_loopback(name) or name in facts.machine.own_addresses


def _is_down(url: str, server: Subject) -> bool:
    listens = server.facts.machine.listens
    if listens and _is_local(url, server.facts):
        return url_port(url) not in listens
    address = url.partition("://")[2].rstrip("/")
    return bool(address) and any(address in message for message in server.log.error_messages[:_RECENT_ERROR_MESSAGES])


def _is_named_for_events(path: str) -> bool:
    return "etcd" in path and "event" in path


def _other_etcd_units(server: Subject) -> list[str]:
    main = service_name(unit_of(server.host, ControlPlaneComponent.ETCD))
    units = []
    for unit in sorted(set(server.symptoms.etcd_units) - {main}):
        is_backup_job = "backup" in unit or unit.startswith("orchestrator-")
        if not is_backup_job:
            units.append(unit)
    for_events = [unit for unit in units if "event" in unit]
    return for_events or units


def _locate(urls: list[str], server: Subject) -> tuple[str, str]:
    """Return what runs that etcd, and the command that shows it. The ports of a broken manifest may be unknown."""
    ports = set(map(url_port, urls))
    others = [pod for pod in server.facts.pods if pod.component is None]
    pods = [pod for pod in others if pod.client_ports & ports]
    if not pods:
        pods = [pod for pod in others if _is_named_for_events(pod.path)]
    if pods:
        return f"the pod in {pods[0].path}", shell_line(("cat", "-n", pods[0].path))
    units = _other_etcd_units(server)
    if len(units) == 1:
        return f"the unit {units[0]}", shell_line(("journalctl", "--no-pager", "-n", "50", "-u", units[0]))
    if any(_is_local(url, server.facts) for url in urls):
        return "that etcd, whose pod or unit was not found", shell_line(("ls", "-la", server.host.paths.manifests))
    return f"that etcd on {join_names(list(map(url_host, urls)))}", shell_line(("curl", "-ksSm5", f"{urls[0]}/version"))
