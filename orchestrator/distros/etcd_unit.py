"""etcd as a systemd unit. With Type=notify, etcd's start waits for a quorum, so no step waits for the start.

Source: etcd's documentation, "Configuration options" and "Clustering guide"; the unit etcd.service of Debian's package
etcd-server and of etcd's own contrib/systemd.
"""

from __future__ import annotations

import hashlib
import json
import posixpath
from collections.abc import Mapping
from dataclasses import asdict, replace

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts, MemberFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.command import DockerRun, assigned, docker_run, on_host, shell_words
from orchestrator.distros.settings import (
    SettingsError,
    certificates_in,
    data_directory,
    environment_settings,
    etcd_config,
    flag_settings,
    flags,
    read_configuration,
)
from orchestrator.distros.unit import Service, read_service
from orchestrator.distros.without_agent import WithoutAgent

_REMEDY = "make ExecStart start etcd itself, with arguments, environment or --config-file; or set `units.etcd`"
_DEFAULTS = {
    "name": "default",
    "initial-advertise-peer-urls": "http://localhost:2380",
    "advertise-client-urls": "http://localhost:2379",
}
"""etcd's own (etcd 3.4 to 3.6, embed/config.go). The packages of Debian and Red Hat leave a single member to them."""

FACTS = {"lib/unit_facts.sh": "config config_path owner script"}


class EtcdUnit(WithoutAgent):
    """Implements ``distros.pair.EtcdPart``."""

    def values(self, host: Host) -> Values:
        return {"etcd_unit": common.service(host.units.etcd)}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        unit = common.service(host.units.etcd)
        if missing := common.missing_units(host, view, unit):
            return replace(view, faults=(*view.faults, *missing))
        service = read_service("etcd", facts)
        script = service.argv[:1] if "script" in facts else ()
        view = replace(view, named=(*view.named, *service.files, facts.get("config_path", "").strip(), *script))
        try:
            etcd = _member(host, service, facts, unit)
        except SettingsError as error:
            return replace(view, faults=(*view.faults, common.fault(host, str(error), _REMEDY)))
        # The hash covers the API server too: a plan is valid only while both stay unchanged.
        parts = sorted((pod.file, pod.part) for pod in view.pods if pod.part)
        texts = [facts.get(name, "") for name in ("config", "script")]
        bound = [asdict(service), asdict(read_service("api", facts)), *texts, parts]
        return replace(
            view,
            member=MemberFacts(
                config=etcd,
                manifest_sha256=hashlib.sha256(json.dumps(bound, sort_keys=True).encode()).hexdigest(),
            ),
        )

    def units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ((common.service(host.units.etcd),),)

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return ()  # when a unit is stopped, its process has ended

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        return (*host_files.of_member(view), *view.named, *host_files.of_units(host, common.service(host.units.etcd)))

    def start(self, host: Host, view: HostFacts) -> Exec:
        return common.start(common.service(host.units.etcd))


def _member(host: Host, service: Service, facts: Mapping[str, str], unit: str) -> EtcdConfig:
    """Return the member's configuration, with paths of the host. Raises SettingsError."""
    container = _container(service, facts, unit)
    settings, where = _settings(service, facts, unit, container)

    def there(path: str) -> str:
        if container and path:
            return on_host(path, container.volumes) or path
        return path and posixpath.join(service.folder, path)

    inside = data_directory(settings, service.folder)
    if container and not host.paths.data and not on_host(inside, container.volumes):
        raise SettingsError(f"{unit}: etcd's --data-dir={inside} is in no volume of its container; set `paths.data`")
    data = host.paths.data or there(inside)
    etcd = etcd_config(
        _DEFAULTS | settings,
        where,
        data=posixpath.normpath(data),
        member_path=posixpath.join(posixpath.normpath(data), "member"),
        certificate=certificates_in(host.paths.certificates, there),
        on_host=there,
        image=container.image if container else "",
        owner=facts.get("owner", "").strip() or "0:0",
    )
    # each may list only the members that existed when it joined
    return replace(etcd, lists_all=False, program="" if container else service.argv[0])


def _container(service: Service, facts: Mapping[str, str], unit: str) -> DockerRun | None:
    """Return the container in which the unit runs etcd, as kubespray's type `docker` does; None without one. Raises
    SettingsError if the unit's program is another script."""
    script = facts.get("script", "")
    if not script and posixpath.basename("".join(service.argv[:1])) != "docker":
        return None
    found = docker_run(shell_words(script) if script else service.argv)
    if found is None:
        raise SettingsError(f"{unit} starts {service.argv[0]}, a script that does not call `docker run`")
    if "host" not in found.values("--net", "--network"):
        raise SettingsError(f"{unit} runs etcd in a container without the host's network")
    if unread := [path for path in found.values("--env-file") if path not in service.files]:
        raise SettingsError(f"{unit}: its container gets {unread[0]}, but the unit does not have it as EnvironmentFile")
    return found


def _settings(
    service: Service, facts: Mapping[str, str], unit: str, container: DockerRun | None
) -> tuple[dict[str, str], str]:
    """Return etcd's settings and the file that has them. With a configuration file etcd ignores all other settings
    (etcd 3.5, server/etcdmain/config.go). Raises SettingsError."""
    if not service.argv:
        raise SettingsError(f"cannot ask systemd what {unit} starts: D-Bus and busctl are required")
    argv = service.argv
    if container:
        argv = tuple(word for it in container.argv for word in (argv[1:] if it == "$@" else (it,)))
    if not posixpath.basename("".join(argv[:1])).startswith("etcd"):
        raise SettingsError(f"{unit} starts {' '.join(argv[:1])}, not etcd itself: its settings cannot be read")
    if service.root not in ("", "/"):
        raise SettingsError(f"{unit} has RootDirectory={service.root}: its paths are not those of the host")
    words = flag_settings(flags(argv[1:]))
    config = words.get("config-file") or service.environment.get("ETCD_CONFIG_FILE", "")
    if not config:
        passed = assigned(container.values("-e", "--env") if container else ())
        from_environment = environment_settings((*service.environment.items(), *passed))
        return {name: value for name, value in from_environment.items() if value} | words, unit
    if facts.get("config_path", "").strip() != config:
        raise SettingsError(f"{unit}: etcd's configuration file {config} cannot be read")
    return read_configuration(facts.get("config", ""), config), config
