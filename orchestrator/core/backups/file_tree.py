"""A view of one host's archived files that resolves paths as the host would."""

import posixpath
from collections.abc import Iterable
from fnmatch import fnmatchcase

from orchestrator.core.backups.host_files import FileKind, HostFile, link_target

_MAX_LINKS = 40


class FileTree:
    def __init__(self, files: Iterable[HostFile]) -> None:
        self._files = {file.path: file for file in files}
        self._links = [file for file in self._files.values() if file.kind is FileKind.LINK]

    def __contains__(self, path: str) -> bool:
        return self.resolve(path) in self._files

    @property
    def files(self) -> tuple[HostFile, ...]:
        return tuple(self._files.values())

    def has(self, path: str) -> bool:
        """Like `in`, but also true for a directory that has archived files below it and no entry of its own."""
        prefix = f"{self.resolve(path).rstrip('/')}/"
        return any(f"{other}/".startswith(prefix) for other in self._files)

    def content(self, path: str) -> bytes | None:
        file = self._files.get(self.resolve(path))
        return file.content if file and file.kind is FileKind.FILE else None

    def text(self, path: str) -> str:
        """Return the file's text, which is empty if there is no such file."""
        return (self.content(path) or b"").decode("utf-8", "replace")

    def texts(self) -> dict[str, str]:
        return {path: self.text(path) for path in sorted(self._files) if self.content(path) is not None}

    def glob(self, pattern: str) -> dict[str, str]:
        """Return the matching files of one directory, by path. As in a shell, `*` does not match a leading dot."""
        directory, wanted = posixpath.split(pattern)
        found = {}
        for path in sorted(self._files):
            parent, name = posixpath.split(path)
            is_hidden = name.startswith(".") and not wanted.startswith(".")
            is_match = parent == directory and fnmatchcase(name, wanted)
            if is_match and not is_hidden and self.content(path) is not None:
                found[path] = self.text(path)
        return found

    def resolve(self, path: str) -> str:
        """Follow the symbolic links in a path. For example, kubespray links the directory `pki` to `ssl`."""
        path = posixpath.normpath(path)
        for _ in range(_MAX_LINKS):
            link = next((link for link in self._links if f"{path}/".startswith(f"{link.path}/")), None)
            if link is None:
                break
            path = link_target(link) + path.removeprefix(link.path)
        return path
