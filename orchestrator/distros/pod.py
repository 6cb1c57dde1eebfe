"""Parse a static pod's manifest as kubelet does: its containers with their command lines, variables and volumes.

Source: Kubernetes 1.34, pkg/kubelet/config/common.go; for references such as `$(NAME)`:
third_party/forked/golang/expansion/expand.go.
"""

import posixpath
import re
from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from orchestrator.core.hosts.flags import FlagPairs, extract_flags
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.distros.command import (
    SHELLS,
    ExpansionBudget,
    container_path_on_host,
    expand_shell_variables,
    inline_script_words,
    literal_assignments,
    script_variables,
    split_commands,
    started_executables,
)
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.settings import SettingsError, environment_settings, flag_settings, read_configuration

ManifestError = SettingsError
"""The error for a manifest that is invalid, or that lacks something that a restore needs."""

CONTROL_PLANE_NAMESPACE = "kube-system"
_MUST_EXIST = ("File", "Directory", "Socket", "CharDevice", "BlockDevice")  # Kubernetes, "Volumes", hostPath
_REFERENCE = re.compile(r"\$\$|\$\(([^()]*)\)")
_REDIRECTION = re.compile(r"[0-9]*[<>]")
_MAX_PATH_LENGTH = 512
"""Limits memory use: a volume's host path is copied into every flag that refers to the volume."""
_COMPONENT_BY_BINARY = {component.value: component for component in ControlPlaneComponent}


def _commands_with_component_flags(script: Sequence[str]) -> list[tuple[str, ...]]:
    """Return those commands in a script that pass flags to the container's main process.

    These are the `set` commands that change the script's arguments, and the command that starts the main process. That
    command is the one that names a component's binary. If none does, it is the command after `exec`, or else the last
    command that has flags.
    """
    all_commands = list(split_commands(script))
    arguments = [command for command in all_commands if command[0] == "set" and {"--", "$@"}.intersection(command)]
    named = [command for command in all_commands if _COMPONENT_BY_BINARY.keys() & started_executables(command)]
    execs = [
        index for index, pair in enumerate(pairwise(script)) if pair[0] == "exec" and not _REDIRECTION.match(pair[1])
    ]
    after_exec = list(split_commands(script[execs[-1] :]))[:1] if execs else []
    return arguments + (named or after_exec or [command for command in all_commands if extract_flags(command)][-1:])


@dataclass(frozen=True, slots=True)
class Container:
    """One container of a static pod.

    Attributes:
        words: The command and its arguments, with `$(NAME)` references expanded.
        volumes: The path on the host for each mount path.
        context: The security context, falling back to the pod's.
        ports: The ports that the container declares on the host.
    """

    name: str
    image: str
    words: tuple[str, ...]
    environment: Mapping[str, str]
    volumes: Mapping[str, str]
    context: Mapping[str, Any]
    ports: frozenset[int]
    working_directory: str = "/"

    @property
    def flags(self) -> FlagPairs:
        """The flags of the container's main process, without those of other commands in its script."""
        script = inline_script_words(self.words)
        if not script:
            return extract_flags(self.words)
        raw_flags = tuple(
            (name, value)
            for command in _commands_with_component_flags(script)
            for name, value in extract_flags(command)
            if name
        )
        if {".", "source"}.intersection(started_executables(self.words)):  # a sourced file may set any variable
            return raw_flags
        variables, expansions = script_variables(script, self.environment), ExpansionBudget()
        return tuple((name, expand_shell_variables(value, variables, expansions)) for name, value in raw_flags)

    @property
    def settings(self) -> dict[str, str]:
        """The etcd settings from the environment, the script's variables and the flags, where a later source wins."""
        variables = (*self.environment.items(), *literal_assignments(inline_script_words(self.words)))
        return environment_settings(variables) | flag_settings(self.flags)

    @property
    def config_file(self) -> str:
        """The path of etcd's configuration file on the host; empty if there is none."""
        path = self.settings.get("config-file", "")
        return path and self.to_host_path(posixpath.join(self.working_directory, path))

    def effective_settings(self, files: Mapping[str, str], path: str) -> dict[str, str]:
        """Return the settings that etcd uses: those of its configuration file if it has one, or else ``settings``.

        ``files`` has the text of the files that the host's manifests mention, by path on the host. ``path`` names the
        manifest in messages. Raises ManifestError.
        """
        if not self.config_file:
            return self.settings
        if self.config_file not in files:
            raise ManifestError(f"{path}: etcd's configuration file {self.config_file} cannot be read")
        return read_configuration(files[self.config_file], self.config_file)

    @property
    def component(self) -> ControlPlaneComponent | None:
        """The control plane component that this container runs, or None.

        The component is recognized by the binary that the container starts. If a script or the image's entry point
        hides the binary, the container's name is used. As a last resort, a container with etcd's peer settings counts
        as etcd.
        """
        started = tuple(started_executables(self.words))
        if components := [_COMPONENT_BY_BINARY[name] for name in started if name in _COMPONENT_BY_BINARY]:
            return components[0]
        is_hidden = not started or posixpath.basename(self.words[0]) in SHELLS or started[0].endswith(".sh")
        if is_hidden and self.name in _COMPONENT_BY_BINARY:
            return _COMPONENT_BY_BINARY[self.name]
        return ControlPlaneComponent.ETCD if self.settings.get("initial-advertise-peer-urls") else None

    def to_host_path(self, container_path: str) -> str:
        """Translate a path in the container to the host, or return it unchanged if no host volume contains it."""
        return self.mounted_host_path(container_path) or container_path

    def mounted_host_path(self, container_path: str) -> str:
        """Translate a path in the container to the host, or return an empty string if no host volume contains it."""
        return container_path_on_host(container_path, self.volumes)


@dataclass(frozen=True, slots=True)
class HostPath:
    """A hostPath volume as one container mounts it."""

    path: str
    type: str
    mount_path: str
    sub_path: str
    is_read_only: bool


@dataclass(frozen=True, slots=True)
class Pod:
    """One static pod.

    Attributes:
        volumes: The path on the host for each volume name.
        required: The paths on the host that must exist for kubelet to start the pod.
        aliases: The address for each name in `hostAliases`.
    """

    name: str
    namespace: str
    containers: tuple[Container, ...]
    volumes: Mapping[str, str]
    required: tuple[str, ...]
    aliases: Mapping[str, str]
    init_containers: tuple[Container, ...] = ()
    host_paths: tuple[HostPath, ...] = ()
    keeps_running: bool = True

    @property
    def all_containers(self) -> tuple[Container, ...]:
        return (*self.containers, *self.init_containers)

    @property
    def component(self) -> ControlPlaneComponent | None:
        """The component of this cluster's control plane that the pod runs; None for any other pod."""
        components = [component for container in self.containers if (component := container.component)]
        return components[0] if components and self.namespace == CONTROL_PLANE_NAMESPACE else None

    def container(self, component: ControlPlaneComponent, path: str) -> Container:
        """Return the container that runs this component, or else the pod's only container. Raises ManifestError."""
        candidates = [container for container in self.containers if container.component is component] or list(
            self.containers
        )
        if len(candidates) != 1:
            raise ManifestError(f"{path}: expected exactly one container of {component} in `spec.containers`")
        return candidates[0]


def parse_pod(text: str, path: str) -> Pod:
    """Parse a manifest; ``path`` is for messages. Raises ManifestError if it is not a usable Pod."""
    try:
        document = next(read_documents(text), None)
    except ValueError as error:
        raise ManifestError(f"{path} is not YAML: {error}") from error
    spec = _mapping(document).get("spec")
    if not isinstance(spec, dict) or _mapping(document).get("kind") != "Pod":
        raise ManifestError(f"{path} is not a pod: it needs `kind: Pod` and a `spec`")
    metadata = _mapping(_mapping(document).get("metadata"))
    volumes = {
        _text(volume.get("name")): _text(source)
        for volume in _mappings(spec.get("volumes"))
        if (source := _mapping(volume.get("hostPath")).get("path"))
    }
    expansions = ExpansionBudget()
    return Pod(
        name=_text(metadata.get("name")),
        namespace=_text(metadata.get("namespace") or "default"),
        containers=tuple(_container(entry, spec, volumes, expansions) for entry in _mappings(spec.get("containers"))),
        volumes=volumes,
        required=tuple(
            volumes[_text(volume.get("name"))]
            for volume in _mappings(spec.get("volumes"))
            if _mapping(volume.get("hostPath")).get("type") in _MUST_EXIST and _text(volume.get("name")) in volumes
        ),
        aliases={
            _text(name): _text(entry.get("ip"))
            for entry in _mappings(spec.get("hostAliases"))
            for name in _list(entry.get("hostnames"))
        },
        init_containers=tuple(
            _container(entry, spec, volumes, expansions) for entry in _mappings(spec.get("initContainers"))
        ),
        host_paths=tuple(_host_paths(spec)),
        keeps_running=spec.get("restartPolicy") not in ("Never", "OnFailure"),
    )


def _host_paths(spec: dict[str, Any]) -> Iterator[HostPath]:
    sources = {_text(each.get("name")): _mapping(each.get("hostPath")) for each in _mappings(spec.get("volumes"))}
    for container in (*_mappings(spec.get("containers")), *_mappings(spec.get("initContainers"))):
        for mount in _mappings(container.get("volumeMounts")):
            if source := sources.get(_text(mount.get("name"))):
                yield HostPath(
                    path=_text(source.get("path")),
                    type=_text(source.get("type")),
                    mount_path=_text(mount.get("mountPath")),
                    sub_path=_text(mount.get("subPath")),
                    is_read_only=mount.get("readOnly") is True,
                )


def _container(
    entry: dict[str, Any], spec: dict[str, Any], volumes: Mapping[str, str], expansions: ExpansionBudget
) -> Container:
    variables: dict[str, str] = {}
    for variable in _mappings(entry.get("env")):
        name = _text(variable.get("name"))
        # Only kubelet knows a `valueFrom` value. Keep `$(NAME)`, so that code which needs the value can report it.
        unknown = "value" not in variable and "valueFrom" in variable
        variables[name] = f"$({name})" if unknown else _expand_references(variable.get("value"), variables, expansions)
    words = [*_list(entry.get("command")), *_list(entry.get("args"))]
    mounts = {}
    for mount in _mappings(entry.get("volumeMounts")):
        if volume := volumes.get(_text(mount.get("name"))):
            sub_path = _text(mount.get("subPath")) or _expand_references(
                mount.get("subPathExpr"), variables, expansions
            )
            if len(volume + sub_path) > _MAX_PATH_LENGTH:
                raise ManifestError(f"the volume {volume[:80]} has a path of more than {_MAX_PATH_LENGTH} characters")
            mounts[posixpath.normpath(_text(mount.get("mountPath")))] = posixpath.normpath(
                posixpath.join(volume, sub_path)
            )
    return Container(
        name=_text(entry.get("name")),
        image=_text(entry.get("image")),
        words=tuple(_expand_references(word, variables, expansions) for word in words),
        environment=variables,
        volumes=mounts,
        working_directory=_text(entry.get("workingDir")) or "/",
        context=ChainMap(_mapping(entry.get("securityContext")), _mapping(spec.get("securityContext"))),
        ports=frozenset(_ports(entry, on_host=spec.get("hostNetwork") is True)),
    )


def _ports(entry: dict[str, Any], *, on_host: bool) -> Iterator[int]:
    """Yield the host ports that a container declares."""
    for port in _mappings(entry.get("ports")):
        number = port.get("hostPort") or (port.get("containerPort") if on_host else None)
        if isinstance(number, int):
            yield number


def _expand_references(text: object, variables: Mapping[str, str], expansions: ExpansionBudget) -> str:
    """Replace `$(NAME)` with the variable's value and `$$` with `$`, leaving unknown variables unchanged."""

    def value(match: re.Match[str]) -> str:
        return "$" if match[1] is None else expansions.replace(match[0], variables.get(match[1], match[0]))

    return _REFERENCE.sub(value, _text(text))


def _text(value: object) -> str:
    return "" if value is None or isinstance(value, list | dict | set) else str(value)


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []


def _mapping(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _mappings(value: object) -> list[dict[str, Any]]:
    return [entry for entry in _list(value) if isinstance(entry, dict)]
