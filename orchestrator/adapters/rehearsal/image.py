"""Programs out of a container image, by this laptop's Docker. No container runs for it."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from orchestrator.errors import UsageError

_FOLDER = "/usr/local/bin"
"""Where the images of etcd and Kubernetes have their programs."""
_COPY = f"""
engine=$1 image=$2 folder=$3
shift 3
made=$("$engine" create -- "$image" none) || exit
for name; do "$engine" cp -L "$made:{_FOLDER}/$name" "$folder/$name" 2>/dev/null && found=yes; done
"$engine" rm --volumes "$made" >/dev/null
[ -n "$found" ] || {{ echo "{_FOLDER} has none of: $*" >&2; exit 1; }}
"""


def copy_programs(image: str, names: Sequence[str], folder: Path) -> None:
    """Copy those of the programs that the image has. Raises UsageError if it has none, or cannot be had."""
    engine = shutil.which("docker")
    if not engine:
        raise UsageError("--image needs the program docker: name a folder with --etcd instead")
    argv = ["sh", "-c", _COPY, "sh", engine, image, str(folder), *names]
    # In its own session, and never killed: the shell removes its container, however this process ends.
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True, start_new_session=True) as shell:
        _, said = shell.communicate()
    if shell.returncode:
        why = said.strip().rpartition("\n")[2]
        raise UsageError(f"no programs from the image {image}: {why}")
