"""`python -m tools.executable WHEEL TARGET`: build one file that runs on Linux with this CPU architecture."""

import json
import platform
import subprocess
import sys

from packaging import markers, tags

PYTHON_MINORS = (15,)
GLIBC_MINOR = 28
"""cbor2 has no wheel for an older glibc."""


def complete_platform(minor: int, machine: str) -> str:
    """Describe a Python to pex. Its short form cannot say that wheels for older versions of glibc also fit."""
    systems = [f"manylinux_2_{glibc}_{machine}" for glibc in range(GLIBC_MINOR, 4, -1)]
    systems.append(f"manylinux2014_{machine}")
    name = f"cp3{minor}"
    compiled = tags.cpython_tags((3, minor), [name], systems)
    pure = tags.compatible_tags((3, minor), name, systems)
    environment = {
        **markers.default_environment(),
        "python_version": f"3.{minor}",
        "python_full_version": f"3.{minor}.0",
        "implementation_version": f"3.{minor}.0",
    }
    return json.dumps({"marker_environment": environment, "compatible_tags": [str(tag) for tag in (*compiled, *pure)]})


def main() -> None:
    wheel, target = sys.argv[1:]
    command = [
        sys.executable,
        "-m",
        "pex",
        f"{wheel}[age]",
        "--constraints=tests/constraints.txt",
        "--no-build",  # what is compiled here would fit only this Python
        "--python-shebang=/usr/bin/env python3",
        "--script=orchestrator",
        f"--output-file={target}",
        *(f"--complete-platform={complete_platform(minor, platform.machine())}" for minor in PYTHON_MINORS),
    ]
    sys.exit(subprocess.call(command))


if __name__ == "__main__":
    main()
