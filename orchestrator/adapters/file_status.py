"""Tell a missing path from one that cannot be examined.

The methods of `Path` return False for every error. A backup in root's directory, or on a failing share, would then
count as missing, and an older one as the newest. These functions raise OSError instead.
"""

import errno
import stat
from pathlib import Path

_MISSING = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def exists(path: Path) -> bool:
    return _mode(path) is not None


def is_file(path: Path) -> bool:
    mode = _mode(path)
    return mode is not None and stat.S_ISREG(mode)


def is_directory(path: Path) -> bool:
    mode = _mode(path)
    return mode is not None and stat.S_ISDIR(mode)


def _mode(path: Path) -> int | None:
    try:
        return path.stat().st_mode
    except ValueError:  # no file's name contains a NUL
        return None
    except OSError as error:
        if error.errno in _MISSING:
            return None
        raise
