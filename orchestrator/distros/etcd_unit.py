"""etcd as a systemd unit.

With Type=notify, the unit does not finish starting until there is a quorum, so a restore starts the unit without
waiting for it.

Source: etcd's documentation, "Configuration options" and "Clustering guide"; the unit etcd.service of Debian's package
etcd-server and of etcd's own contrib/systemd.
"""

import hashlib
import json
import posixpath
from collections.abc import Mapping
from dataclasses import asdict, replace

from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.flags import extract_flags
from orchestrator.core.hosts.host_facts import HostFacts, MemberFacts
from orchestrator.core.hosts.network import local_etcd_urls
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.command import (
    DockerRun,
    container_path_on_host,
    find_docker_run,
    literal_assignments,
    shell_words,
)
from orchestrator.distros.common import WithoutAgent
from orchestrator.distros.settings import (
    SettingsError,
    build_etcd_config,
    certificate_path_mapper,
    data_directory,
    environment_settings,
    flag_settings,
    read_configuration,
    with_defaults,
)
from orchestrator.distros.unit import UnitService, read_service

_REMEDY = "make ExecStart start etcd itself, with arguments, environment or --config-file; or set `units.etcd`"


class SystemdEtcd(WithoutAgent):
    """The ``EtcdSetup`` for a systemd unit that runs etcd directly or through `docker run`."""

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {"etcd_unit": service_name(host.units.etcd)}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        unit = service_name(host.units.etcd)
        if missing := common.missing_unit_findings(host, host_facts, unit):
            return replace(host_facts, faults=(*host_facts.faults, *missing))
        service = read_service("etcd", facts)
        script = service.argv[:1] if "script" in facts else ()
        host_facts = replace(
            host_facts,
            referenced_files=(
                *host_facts.referenced_files,
                *service.files,
                facts.get("config_path", "").strip(),
                *script,
            ),
        )
        try:
            etcd = _member_config(host, service, facts, unit, local_etcd_urls(host_facts))
        except SettingsError as error:
            return replace(host_facts, faults=(*host_facts.faults, common.config_fault(host, str(error), _REMEDY)))
        # The hash covers the API server too: a plan is valid only while neither configuration changes.
        parts = sorted((pod.file, pod.component) for pod in host_facts.pods if pod.component)
        texts = [facts.get(name, "") for name in ("config", "script")]
        hashed = [asdict(service), asdict(read_service("api", facts)), *texts, parts]
        return replace(
            host_facts,
            member=MemberFacts(
                config=etcd,
                manifest_sha256=hashlib.sha256(json.dumps(hashed, sort_keys=True).encode()).hexdigest(),
            ),
        )

    def etcd_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ((service_name(host.units.etcd),),)

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        """Return nothing, because etcd is not a static pod."""
        return ()

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        return (
            *host_files.member_tls_paths(facts),
            *facts.referenced_files,
            *host_files.unit_paths(host, service_name(host.units.etcd)),
        )

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        return common.start_units_command(service_name(host.units.etcd))


def _member_config(
    host: Host, service: UnitService, facts: Mapping[str, str], unit: str, used_urls: list[str]
) -> EtcdConfig:
    """Return the member's configuration, with paths on the host. Raises SettingsError."""
    container = _container(service, facts, unit)
    settings, source = _settings(service, facts, unit, container)

    def to_host_path(path: str) -> str:
        if container and path:
            return container_path_on_host(path, container.volumes) or path
        return path and posixpath.join(service.folder, path)

    data_dir = data_directory(settings, service.folder)
    if container and not host.paths.data and not container_path_on_host(data_dir, container.volumes):
        raise SettingsError(
            f"{unit}: etcd's --data-dir={data_dir} is not in a volume of its container; set `paths.data`"
        )
    data = host.paths.data or to_host_path(data_dir)
    etcd = build_etcd_config(
        with_defaults(settings),
        source,
        data=posixpath.normpath(data),
        member_path=posixpath.join(posixpath.normpath(data), "member"),
        certificate=certificate_path_mapper(host.paths.certificates, to_host_path),
        on_host=to_host_path,
        image=container.image if container else "",
        owner=facts.get("owner", "").strip() or "0:0",
        used_urls=used_urls,
    )
    # The initial cluster may list only the members that existed when this one joined.
    return replace(etcd, lists_all=False, program="" if container else service.argv[0])


def _container(service: UnitService, facts: Mapping[str, str], unit: str) -> DockerRun | None:
    """Return the container in which the unit runs etcd, or None if the unit starts etcd directly.

    kubespray's deployment type `docker` uses such a container.

    Raises SettingsError if the unit runs a script without `docker run`, or if the container's settings are unusable.
    """
    script = facts.get("script", "")
    if not script and posixpath.basename("".join(service.argv[:1])) != "docker":
        return None
    container = find_docker_run(shell_words(script) if script else service.argv)
    if container is None:
        raise SettingsError(f"{unit} starts {service.argv[0]}, but no `docker run` command with etcd's settings")
    if "host" not in container.option_values("--net", "--network"):
        raise SettingsError(f"{unit} runs etcd in a container without the host's network")
    if unread := [path for path in container.option_values("--env-file") if path not in service.files]:
        raise SettingsError(f"{unit}: `docker run` has --env-file {unread[0]}, which is not the unit's EnvironmentFile")
    return container


def _settings(
    service: UnitService, facts: Mapping[str, str], unit: str, container: DockerRun | None
) -> tuple[dict[str, str], str]:
    """Return etcd's settings and the name of the file or unit that they come from. Raises SettingsError.

    With a configuration file, etcd ignores all other settings (etcd 3.5, server/etcdmain/config.go).
    """
    if not service.argv:
        raise SettingsError(f"cannot query systemd for what {unit} starts: D-Bus and busctl are required")
    argv = service.argv
    if container:
        argv = tuple(word for argument in container.argv for word in (argv[1:] if argument == "$@" else (argument,)))
    if not posixpath.basename("".join(argv[:1])).startswith("etcd"):
        raise SettingsError(f"{unit} starts {' '.join(argv[:1])}, not etcd itself: its settings cannot be read")
    if service.root not in ("", "/"):
        raise SettingsError(f"{unit} has RootDirectory={service.root}: its paths are not those of the host")
    from_flags = flag_settings(extract_flags(argv[1:]))
    environment = _container_environment(service, container) if container else service.environment
    config = from_flags.get("config-file") or environment.get("ETCD_CONFIG_FILE", "")
    if not config:
        from_environment = environment_settings(environment.items())
        return {name: value for name, value in from_environment.items() if value} | from_flags, unit
    if facts.get("config_path", "").strip() != config:
        raise SettingsError(f"{unit}: etcd's configuration file {config} cannot be read")
    return read_configuration(facts.get("config", ""), config), config


def _container_environment(service: UnitService, container: DockerRun) -> dict[str, str]:
    """Return the container's variables. Docker passes on only those that `--env-file` or `--env` names."""
    options = container.option_values("-e", "--env")
    named = {option.partition("=")[0] for option in options}
    has_file = bool(container.option_values("--env-file"))  # the unit reads the same file
    inherited = {name: value for name, value in service.environment.items() if has_file or name in named}
    return inherited | dict(literal_assignments(options))
