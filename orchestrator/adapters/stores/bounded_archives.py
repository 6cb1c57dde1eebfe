"""Read tar and zip archives in bounded memory, whatever sizes their headers declare.

tarfile and zipfile trust the sizes in the headers, and build objects that are ten times larger than the headers.
"""

import tarfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO, Self, cast, override

from orchestrator.reasons import InvalidValueError

_MAX_TAR_HEADER_BYTES = 128 << 10
"""The limit for all headers of one entry. On Linux, a path has at most 4 KiB, and an extended attribute 64 KiB."""
_MAX_GLOBAL_HEADER_CHARACTERS = 1024
"""tarfile copies a global header into every entry. `git archive` writes one, with the id of the commit."""
_MAX_ZIP_LIST_BYTES = 4 << 20
"""zipfile reads the whole list of files at once. This is enough for about 30,000 files."""


class _HeaderReader:
    """A file wrapper that limits the sum of the reads for one header, which tarfile may collect from many parts."""

    def __init__(self, file: IO[bytes], max_bytes: int) -> None:
        self._file = file
        self._max_bytes = max_bytes
        self._remaining_bytes: int | None = max_bytes
        self.seek = file.seek
        self.tell = file.tell
        self.seekable = file.seekable

    @contextmanager
    def between_headers(self) -> Iterator[None]:
        """Lift the limit while the caller reads an entry's content, and then renew it for the next header."""
        self._remaining_bytes = None
        yield
        self._remaining_bytes = self._max_bytes

    def read(self, size: int = -1) -> bytes:
        limit = self._remaining_bytes
        if limit is None:
            return self._file.read(size)
        data = self._file.read(size if 0 <= size <= limit else limit + 1)
        if len(data) > limit:
            raise InvalidValueError("a file name or the file list is too long")
        self._remaining_bytes = limit - len(data)
        return data


class _StrictEntry(tarfile.TarInfo):
    """tarfile takes an invalid header, such as one with a negative size, for the end, and would hide the rest."""

    @classmethod
    @override
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(archive)
        except tarfile.InvalidHeaderError as error:  # type: ignore[attr-defined]  # the stubs lack it
            raise InvalidValueError("an entry has an invalid header") from error


def walk_tar(file: IO[bytes]) -> Iterator[tuple[tarfile.TarInfo, IO[bytes] | None]]:
    """Yield each entry, with its content if it is a regular file. The content can be read until the next entry.

    Raises ValueError, and the errors of tarfile.
    """
    reader = _HeaderReader(file, _MAX_TAR_HEADER_BYTES)
    # Without `stream`, tarfile keeps every entry for a later look-up by name.
    with tarfile.TarFile(fileobj=cast(IO[bytes], reader), stream=True, tarinfo=_StrictEntry) as archive:
        while entry := archive.next():
            _check_headers(archive, entry)
            content = archive.extractfile(entry) if entry.isfile() else None
            with reader.between_headers():
                yield entry, content
            if content:
                content.close()  # frees its buffer


def _check_headers(archive: tarfile.TarFile, entry: tarfile.TarInfo) -> None:
    if entry.size < 0 or archive.offset < entry.offset_data:  # tarfile would seek backwards, and never reach the end
        raise InvalidValueError("an entry has a negative size")
    global_characters = sum(len(name) + len(value) for name, value in archive.pax_headers.items())
    if global_characters > _MAX_GLOBAL_HEADER_CHARACTERS:
        raise InvalidValueError("its global header is too long")


def walk_zip(file: IO[bytes]) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield the name and the content of each entry. Raises ValueError, and the errors of zipfile."""
    reader = _HeaderReader(file, _MAX_ZIP_LIST_BYTES)
    with zipfile.ZipFile(cast(IO[bytes], reader)) as archive:
        for entry in archive.infolist():
            with reader.between_headers(), archive.open(entry) as content:
                yield entry.filename, content
