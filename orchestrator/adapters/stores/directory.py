"""The folder on the laptop that holds backups, each with its facts beside it, readable by its owner only."""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

from orchestrator.adapters.stores.spool import Spool, private_file, refused
from orchestrator.core.backups.catalog import (
    MOST_FACTS_BYTES,
    BackupMetadata,
    FileFacts,
    StoredBackup,
    belongs,
    beside,
    facts_text,
    files_of,
    kept,
)
from orchestrator.errors import UsageError, suggest_external
from orchestrator.ports import Progress

_PIECE_BYTES = 1 << 20


class BackupFolder:
    """Implements ``ports.BackupStore``. A backup arrives in the folder itself and only needs renaming."""

    progress_label = ""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.spool = Spool(path)

    async def store(self, name: str, part: Path, facts: BackupMetadata, progress: Progress) -> str:
        return str(self._keep(name, part, facts))

    def _keep(self, name: str, part: Path, facts: BackupMetadata) -> Path:
        path = self.path / f"{name}{facts.ending}"
        try:
            arrived = self._here(part)
            with private_file(Path(beside(str(path)))) as file:
                file.write(facts_text(facts).encode())
                file.flush()
                os.fsync(file.fileno())
            self._rename(arrived, path)
        except OSError as error:
            raise refused(path, error) from error
        return path

    async def store_companion(self, file: str, part: Path, facts: FileFacts, progress: Progress) -> str:
        path = self.path / file
        try:
            self._rename(self._here(part), path)
        except OSError as error:
            raise refused(path, error) from error
        return str(path)

    def _rename(self, arrived: Path, path: Path) -> None:
        """Rename, so that it lasts through a power cut."""
        arrived.rename(path)
        folder = os.open(self.path, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    def _here(self, part: Path) -> Path:
        """The part file in this folder; one from a private folder may be on another disk, and is copied."""
        if part.parent == self.path:
            return part
        here = self.spool.part(part.name)
        try:
            with part.open("rb") as source, private_file(here) as copy:
                shutil.copyfileobj(source, copy, _PIECE_BYTES)
                copy.flush()
                os.fsync(copy.fileno())
        except BaseException:
            here.unlink(missing_ok=True)
            raise
        return here

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        return backups_in(self.path, cluster)

    async def remove(self, file: str) -> None:
        for name in files_of(file):
            (self.path / name).unlink(missing_ok=True)


def backups_in(folder: Path, cluster: str = "") -> tuple[StoredBackup, ...]:
    """The backups in a folder of this laptop; with a cluster's name, its own. Raises UsageError."""
    try:
        found = sorted(path for path in folder.iterdir() if belongs(path.name, cluster))
        return tuple(
            kept(path.name, path.stat().st_size, _read_facts(Path(beside(str(path))), MOST_FACTS_BYTES))
            for path in found
        )
    except OSError as error:
        following = suggest_external("ls", "-l", str(error.filename))
        raise UsageError(f"cannot read {error.filename}: {error.strerror}", following) from error


class LocalSnapshot:
    """Implements ``ports.StoredSnapshot`` for a file on this laptop."""

    def __init__(self, path: Path) -> None:
        self._path = path

    async def size_bytes(self) -> int:
        with self._translated_errors():
            return self._path.stat().st_size

    async def chunks(self) -> AsyncIterator[bytes]:
        with self._translated_errors(), self._path.open("rb") as file:
            while piece := file.read(_PIECE_BYTES):
                yield piece

    async def read_metadata(self) -> bytes:
        name = beside(str(self._path))
        return _read_facts(Path(name), MOST_FACTS_BYTES) if name else b""

    @contextlib.contextmanager
    def _translated_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise UsageError(f"cannot read {self._path}: {error.strerror}") from error


def _read_facts(path: Path, most: int = -1) -> bytes:
    try:
        with path.open("rb") as file:
            return file.read(most)
    except OSError:
        return b""
