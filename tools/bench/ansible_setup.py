"""Install Python, which Ansible needs, on the lab's hosts."""

import io
import subprocess
import tarfile
from collections.abc import Iterable
from pathlib import PurePosixPath

from harness.commands import each, run
from harness.lab.hosts import Host
from harness.lab.lab import POD_IMAGES, Lab


def install(lab: Lab, hosts: Iterable[Host]) -> None:
    """Install Python on the hosts that lack it."""
    without_python = [
        host for host in hosts if not lab.succeeds(host.name, ["python3", "-c", "import ssl, json, hashlib"])
    ]
    if without_python:
        python = _python()
        each(without_python, lambda host: _install(lab, host, python))


def _install(lab: Lab, host: Host, python: bytes) -> None:
    run(["docker", "cp", "-", f"{lab.container(host.name)}:/"], python)


def _python() -> bytes:
    """Return Debian's Python with its libraries as a tar.

    It comes from the image of the stand-in API server, which has the same base as the hosts; the C library and
    other files that the hosts already have are left out.
    """
    container = run(["docker", "create", POD_IMAGES[1]]).strip()
    try:
        image = subprocess.run(["docker", "export", container], capture_output=True, check=True).stdout
    finally:
        run(["docker", "rm", container])
    archive = io.BytesIO()
    with tarfile.open(fileobj=io.BytesIO(image)) as source, tarfile.open(fileobj=archive, mode="w") as target:
        for entry in source:
            if entry.isfile() and (name := _host_path(entry.name)):
                content = source.extractfile(entry)
                entry.name = name
                target.addfile(entry, content)
            elif entry.issym() and "/python3" in entry.name:
                target.addfile(entry)
    return archive.getvalue()


def _host_path(name: str) -> str:
    """Return a file's path on a host, whose /lib links to /usr/lib, or "" if the host already has the file."""
    path = PurePosixPath(name)
    if name.startswith(("usr/bin/python", "usr/lib/python")):
        return name
    needed = ("libexpat", "libffi", "libsqlite3", "libbz2", "liblzma", "libuuid", "libdb", "libreadline", "libnsl")
    return f"usr/lib/x86_64-linux-gnu/{path.name}" if path.name.startswith(needed) else ""
