"""Copy binaries out of a container image with the local Docker, without starting a container."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from orchestrator.errors import UsageError

_BIN_DIRECTORY = "/usr/local/bin"
"""The directory that holds the binaries in the images of etcd and Kubernetes."""
_COPY_SCRIPT = f"""
docker=$1 image=$2 directory=$3
shift 3
container=$("$docker" create -- "$image" none) || exit
for name; do "$docker" cp -L "$container:{_BIN_DIRECTORY}/$name" "$directory/$name" 2>/dev/null && found=yes; done
"$docker" rm --volumes "$container" >/dev/null
[ -n "$found" ] || {{ echo "{_BIN_DIRECTORY} has none of: $*" >&2; exit 1; }}
"""


def copy_binaries(image: str, names: Sequence[str], directory: Path) -> None:
    """Copy the named binaries from the image into ``directory``, skipping those that the image lacks.

    Raises UsageError if the image has none of them or is not available.
    """
    docker = shutil.which("docker")
    if not docker:
        raise UsageError("--image needs docker, which is not installed: name a directory with --etcd instead")
    argv = ["sh", "-c", _COPY_SCRIPT, "sh", docker, image, str(directory), *names]
    # The shell has its own session and is never killed, so it removes the container even if this process is killed.
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True, start_new_session=True) as shell:
        _, stderr = shell.communicate()
    if shell.returncode:
        reason = stderr.strip().rpartition("\n")[2]
        raise UsageError(f"cannot copy binaries from the image {image}: {reason}")
