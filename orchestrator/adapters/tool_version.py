"""Ask a local etcd, etcdutl or etcdctl for its version."""

import re
import subprocess
from pathlib import Path

_VERSION_S = 10.0


def tool_version(path: Path) -> str:
    """Return the binary's version, such as `3.5.16`.

    Return an empty string if the binary does not run on this machine, for example because it is for another platform.
    """
    argument = "--version" if path.name == "etcd" else "version"
    try:
        process = subprocess.run(
            [str(path.absolute()), argument], capture_output=True, text=True, timeout=_VERSION_S, check=False
        )
    except OSError, subprocess.TimeoutExpired, UnicodeDecodeError:
        return ""
    match = re.match(r"etcd(?:utl|ctl)? [vV]ersion: (\S+)", process.stdout)
    return match[1] if match else ""
