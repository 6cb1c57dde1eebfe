"""The etcd and kube-apiserver binaries for a rehearsal, which is a test restore into a temporary etcd.

The operator specifies the binaries as paths or as container images.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.file_status import is_file
from orchestrator.adapters.rehearsal.etcd import copy_binaries
from orchestrator.adapters.stores.spool import private_spool
from orchestrator.core.rehearsal.api import API_SERVER_BINARY
from orchestrator.errors import UsageError
from orchestrator.ports import Reporter

_ETCD, _TOOLS = "etcd", ("etcdutl", "etcdctl")


@dataclass(frozen=True, slots=True)
class RehearsalBinaries:
    """The binaries that the operator has chosen for a rehearsal.

    A binary that is not specified is looked up on the machine that runs the rehearsal.

    Attributes:
        etcd: The directory with etcd's binaries.
        api_server: The kube-apiserver binary.
        images: The container images from which binaries are extracted.
        encryption: The location of the masters' encryption configuration, or an empty string.
        api: Whether the operator requested an API server with `--api`.
    """

    etcd: Path | None
    api_server: Path | None
    images: tuple[str, ...]
    encryption: str
    api: bool

    @property
    def needs_api(self) -> bool:
        """Whether the rehearsal requires an API server."""
        return bool(self.api or self.api_server or self.encryption)

    def without_api(self) -> RehearsalBinaries:
        """For a backup that has failed its checks: an API server that lacks a key takes minutes to time out."""
        return replace(self, api_server=None, encryption="", api=False)

    @contextmanager
    def extract_images(self, reporter: Reporter) -> Iterator[RehearsalBinaries]:
        """Extract the binaries from the images into a temporary directory.

        Yield a copy of this object that refers to the extracted binaries. Raises UsageError.
        """
        if not self.images:
            yield self
            return
        with private_spool() as spool:
            for image in self.images:
                reporter.note(f"copying binaries out of {image}")
                copy_binaries(image, (_ETCD, *_TOOLS, API_SERVER_BINARY), spool.path)
            extracted = {path.name: path for path in spool.path.iterdir()}
            etcd = self.etcd or (spool.path if _ETCD in extracted else None)
            yield replace(self, etcd=etcd, api_server=self.api_server or extracted.get(API_SERVER_BINARY), images=())

    def files_to_upload(self) -> dict[str, Path]:
        """Return the files to upload to a host, keyed by their names on that host.

        The files need not be executable on the laptop. Raises UsageError if a file is missing.
        """
        files = {API_SERVER_BINARY: self.api_server} if self.api_server else {}
        if self.api_server and not is_file(self.api_server):
            raise UsageError(f"cannot find the binary {self.api_server}: specify it with --kube-apiserver")
        if self.etcd:
            tool = next((name for name in _TOOLS if is_file(self.etcd / name)), _TOOLS[0])
            for name in (tool, _ETCD):
                if not is_file(self.etcd / name):
                    raise UsageError(f"no {name} in {self.etcd}: pass the directory that contains it with --etcd")
                files[name] = self.etcd / name
        return files

    def require_usable_on(self, host: str) -> None:
        """Raise UsageError if a binary is missing, or if encryption keys would have to be sent to the host."""
        self.files_to_upload()
        if self.encryption and not self.encryption.startswith(f"{host}:/"):
            raise UsageError(
                f"keys are not sent to a host: specify the host's own file with --encryption-config {host}:PATH"
            )
