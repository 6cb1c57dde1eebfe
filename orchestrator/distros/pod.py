"""One static pod's manifest as kubelet reads it: its containers, their command lines, variables and volumes. Pure.

Source: Kubernetes 1.34, pkg/kubelet/config/common.go; for references such as `$(NAME)`:
third_party/forked/golang/expansion/expand.go.
"""

from __future__ import annotations

import posixpath
import re
from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from orchestrator.core.hosts.static_pods import Part
from orchestrator.distros.command import (
    SHELLS,
    Expansions,
    assigned,
    commands,
    expanded,
    on_host,
    programs,
    script_of,
    variables_of,
)
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.settings import (
    SettingsError,
    Words,
    environment_settings,
    flag_settings,
    flags,
    read_configuration,
)

ManifestError = SettingsError

NAMESPACE = "kube-system"
_MUST_EXIST = ("File", "Directory", "Socket", "CharDevice", "BlockDevice")  # Kubernetes, "Volumes", hostPath
_REFERENCE = re.compile(r"\$\$|\$\(([^()]*)\)")
_REDIRECTION = re.compile(r"[0-9]*[<>]")
_PATH_MAX = 512
"""Every flag may repeat a volume's path."""
_PARTS = {part.value: part for part in Part}


def _own_commands(script: Sequence[str]) -> list[tuple[str, ...]]:
    """The commands whose flags count: those that set the script's arguments, and the one that starts the program.
    That one is known by the program's name; else it follows `exec`; else it is the last one with flags."""
    every = list(commands(script))
    arguments = [it for it in every if it[0] == "set" and {"--", "$@"}.intersection(it)]
    named = [it for it in every if _PARTS.keys() & programs(it)]
    execs = [at for at, pair in enumerate(pairwise(script)) if pair[0] == "exec" and not _REDIRECTION.match(pair[1])]
    after_exec = list(commands(script[execs[-1] :]))[:1] if execs else []
    return arguments + (named or after_exec or [it for it in every if flags(it)][-1:])


@dataclass(frozen=True, slots=True)
class Container:
    """One container; ``volumes`` maps each mount path to its path on the host."""

    name: str
    image: str
    words: tuple[str, ...]
    environment: Mapping[str, str]
    volumes: Mapping[str, str]
    context: Mapping[str, Any]
    ports: frozenset[int]
    working_directory: str = "/"

    @property
    def flags(self) -> Words:
        """The flags of its program. In a script, other commands have flags too."""
        script = script_of(self.words)
        if not script:
            return flags(self.words)
        found = tuple((name, value) for command in _own_commands(script) for name, value in flags(command) if name)
        if {".", "source"}.intersection(programs(self.words)):  # that file may set any variable
            return found
        variables, expansions = variables_of(script, self.environment), Expansions()
        return tuple((name, expanded(value, variables, expansions)) for name, value in found)

    @property
    def settings(self) -> dict[str, str]:
        """Etcd's settings: its variables, those of its script, and its flags; the later ones win."""
        variables = (*self.environment.items(), *assigned(script_of(self.words)))
        return environment_settings(variables) | flag_settings(self.flags)

    @property
    def config_file(self) -> str:
        """The host's path of etcd's configuration file; empty without one."""
        inside = self.settings.get("config-file", "")
        return inside and self.on_host(posixpath.join(self.working_directory, inside))

    def effective_settings(self, files: Mapping[str, str], path: str) -> dict[str, str]:
        """Return etcd's settings. With a configuration file, etcd ignores all others. Raises ManifestError."""
        if not self.config_file:
            return self.settings
        if self.config_file not in files:
            raise ManifestError(f"{path}: etcd's configuration file {self.config_file} cannot be read")
        return read_configuration(files[self.config_file], self.config_file)

    @property
    def part(self) -> Part | None:
        """The part of the control plane that it is, by the program that it starts. If a script or the image decides
        that, its name tells, or settings that only a member of etcd has."""
        started = tuple(programs(self.words))
        if found := [_PARTS[name] for name in started if name in _PARTS]:
            return found[0]
        unknown = not started or posixpath.basename(self.words[0]) in SHELLS or started[0].endswith(".sh")
        if unknown and self.name in _PARTS:
            return _PARTS[self.name]
        return Part.ETCD if self.settings.get("initial-advertise-peer-urls") else None

    def on_host(self, inside: str) -> str:
        """The host's path for a path in the container; the same path if no volume of the host has it."""
        return self.mounted(inside) or inside

    def mounted(self, inside: str) -> str:
        """The host's path for a path in the container; empty if no volume of the host has it."""
        return on_host(inside, self.volumes)


@dataclass(frozen=True, slots=True)
class Pod:
    """One pod with its containers. ``volumes`` are the host's paths by the name of the volume; without those in
    ``required`` kubelet does not start it."""

    name: str
    namespace: str
    containers: tuple[Container, ...]
    volumes: Mapping[str, str]
    required: tuple[str, ...]
    aliases: Mapping[str, str]

    @property
    def part(self) -> Part | None:
        """The part of this cluster's control plane that it runs; None for any other pod."""
        parts = [found for container in self.containers if (found := container.part)]
        return parts[0] if parts and self.namespace == NAMESPACE else None

    def container(self, part: Part, path: str) -> Container:
        """The one container that is this part; in a pod with one container, that one. Raises ManifestError."""
        found = [it for it in self.containers if it.part is part] or list(self.containers)
        if len(found) != 1:
            raise ManifestError(f"{path}: expected exactly one container of {part} in `spec.containers`")
        return found[0]


def parse_pod(text: str, path: str) -> Pod:
    """Parse a manifest; ``path`` is for messages. Raises ManifestError if kubelet would not run it."""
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
    expansions = Expansions()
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
    )


def _container(
    entry: dict[str, Any], spec: dict[str, Any], volumes: Mapping[str, str], expansions: Expansions
) -> Container:
    variables: dict[str, str] = {}
    for variable in _mappings(entry.get("env")):
        name = _text(variable.get("name"))
        # What `valueFrom` sets is known to kubelet alone: the reference stays, and whoever needs the value sees that.
        unknown = "value" not in variable and "valueFrom" in variable
        variables[name] = f"$({name})" if unknown else _expanded(variable.get("value"), variables, expansions)
    words = [*_list(entry.get("command")), *_list(entry.get("args"))]
    mounts = {}
    for mount in _mappings(entry.get("volumeMounts")):
        if volume := volumes.get(_text(mount.get("name"))):
            below = _expanded(mount.get("subPath") or mount.get("subPathExpr"), variables, expansions)
            if len(volume + below) > _PATH_MAX:
                raise ManifestError(f"the volume {volume[:80]} has a path of more than {_PATH_MAX} characters")
            mounts[posixpath.normpath(_text(mount.get("mountPath")))] = posixpath.normpath(
                posixpath.join(volume, below)
            )
    return Container(
        name=_text(entry.get("name")),
        image=_text(entry.get("image")),
        words=tuple(_expanded(word, variables, expansions) for word in words),
        environment=variables,
        volumes=mounts,
        working_directory=_text(entry.get("workingDir")) or "/",
        context=ChainMap(_mapping(entry.get("securityContext")), _mapping(spec.get("securityContext"))),
        ports=frozenset(_ports(entry, on_host=spec.get("hostNetwork") is True)),
    )


def _ports(entry: dict[str, Any], *, on_host: bool) -> Iterator[int]:
    """The ports of the host that a container says it uses."""
    for port in _mappings(entry.get("ports")):
        number = port.get("hostPort") or (port.get("containerPort") if on_host else None)
        if isinstance(number, int):
            yield number


def _expanded(text: object, variables: Mapping[str, str], expansions: Expansions) -> str:
    """Replace `$(NAME)` by the variable's value. An unknown name stays, and `$$` means `$`."""

    def value(found: re.Match[str]) -> str:
        return "$" if found[1] is None else expansions.replace(found[0], variables.get(found[1], found[0]))

    return _REFERENCE.sub(value, _text(text))


def _text(value: object) -> str:
    return "" if value is None or isinstance(value, list | dict | set) else str(value)


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []


def _mapping(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _mappings(value: object) -> list[dict[str, Any]]:
    return [entry for entry in _list(value) if isinstance(entry, dict)]
