"""The debug log that every command writes on the operator's machine."""

import logging
import os
import re
import time
from contextlib import suppress
from pathlib import Path
from typing import override

import platformdirs

_MAX_LOG_FILES = 50
_SECRETS = re.compile(r"(?<=://)[^/\s@]*:[^/\s@]*(?=@)|(?<=\?)\w[\w-]*=\S+|AGE-SECRET-KEY-\w+|-----BEGIN .*", re.DOTALL)
"""Matches secrets that an operator may type: a password or signature in a URL, or a private key given by mistake."""

_logger = logging.getLogger("orchestrator")


class _RedactingFormatter(logging.Formatter):
    converter = staticmethod(time.gmtime)

    @override
    def format(self, record: logging.LogRecord) -> str:
        return _SECRETS.sub("***", super().format(record))


def start_log() -> None:
    """Send this package's log records to a new private file, and delete the oldest log files.

    If the log directory is not writable, nothing is logged.
    """
    if _logger.handlers:
        return
    _logger.addHandler(logging.NullHandler())
    logging.raiseExceptions = False  # on a full disk, logging would print a traceback for every record
    directory = platformdirs.user_log_path("orchestrator")
    path = directory / f"{time.strftime('%Y%m%dt%H%M%Sz', time.gmtime())}-{os.getpid()}.log"
    with suppress(OSError):
        directory.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        directory.mkdir(mode=0o700, exist_ok=True)
        path.touch(mode=0o600)
        handler = logging.FileHandler(path, encoding="utf-8", errors="backslashreplace")
        handler.setFormatter(_RedactingFormatter("%(asctime)sZ %(levelname)s %(name)s: %(message)s"))
        _logger.addHandler(handler)
        _logger.setLevel(logging.DEBUG)
        for old_log in sorted(directory.glob("[0-9]*t*z-*.log"))[:-_MAX_LOG_FILES]:
            old_log.unlink(missing_ok=True)


def log_path() -> Path | None:
    """Return the path of this command's log file, or None if there is none."""
    files = (handler for handler in _logger.handlers if isinstance(handler, logging.FileHandler))
    return next((Path(handler.baseFilename) for handler in files), None)
