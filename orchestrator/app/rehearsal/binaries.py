"""The programs that the operator names for a rehearsal: in a folder, as a file, or in images."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.rehearsal.image import copy_programs
from orchestrator.app.sources.locations import private_spool
from orchestrator.core.rehearsal.api import API_SERVER
from orchestrator.errors import UsageError
from orchestrator.ports import Reporter

_ETCD, _TOOLS = "etcd", ("etcdutl", "etcdctl")


@dataclass(frozen=True, slots=True)
class RehearsalPrograms:
    """``etcd`` is a folder, ``encryption`` the location of the masters' configuration. ``api`` asks for an API server
    without naming one. What is not named is looked for on the machine that rehearses."""

    etcd: Path | None
    api_server: Path | None
    images: tuple[str, ...]
    encryption: str
    api: bool

    @property
    def needs_api(self) -> bool:
        """Whether the rehearsal fails without an API server."""
        return bool(self.api or self.api_server or self.encryption)

    @contextmanager
    def unpacked(self, reporter: Reporter) -> Iterator[RehearsalPrograms]:
        """The same choice, with the programs of its images as files. Raises UsageError."""
        if not self.images:
            yield self
            return
        with private_spool() as spool:
            for image in self.images:
                reporter.note(f"copying programs out of {image}")
                copy_programs(image, (_ETCD, *_TOOLS, API_SERVER), spool.path)
            found = {path.name: path for path in spool.path.iterdir()}
            etcd = self.etcd or (spool.path if _ETCD in found else None)
            yield replace(self, etcd=etcd, api_server=self.api_server or found.get(API_SERVER), images=())

    def to_send(self) -> dict[str, Path]:
        """The files for a host, by their names there. They need not run on this laptop. Raises UsageError."""
        files = {API_SERVER: self.api_server} if self.api_server else {}
        if self.api_server and not self.api_server.is_file():
            raise UsageError(f"no program {self.api_server}: name it with --kube-apiserver")
        if self.etcd:
            tool = next((name for name in _TOOLS if (self.etcd / name).is_file()), _TOOLS[0])
            for name in (tool, _ETCD):
                if not (self.etcd / name).is_file():
                    raise UsageError(f"no {name} in {self.etcd}: name the folder that has it with --etcd")
                files[name] = self.etcd / name
        return files

    def refuse_unfit(self, host: str) -> None:
        """Raises UsageError if a file is missing, or if the keys would have to travel to that host."""
        self.to_send()
        if self.encryption and not self.encryption.startswith(f"{host}:/"):
            raise UsageError(f"keys are not sent to a host: name its own file, --encryption-config {host}:PATH")
