"""Unpack packages with apt, without root: those of this system, and Debian's own etcd."""

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from harness.programs.cache import CACHE, MissingProgramError, expose, locked, printed_version, run
from harness.programs.packages import PACKAGES

DEBIAN_SUITES = {"3.4.23": "bookworm", "3.5.16": "trixie"}
"""The Debian release that has each version of etcd."""
_LEAN_INDEXES = (
    "Acquire::Languages=none",
    "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false",
    "Acquire::GzipIndexes=false",
    "Dir::Cache::pkgcache=pkgcache.bin",
    "Dir::Cache::srcpkgcache=",
)
"""Options for apt. Its indexes take longer than the packages, so only the list of packages is read, and only once."""
_SSHD_PARTS = {"SshdSessionPath": "sshd-session", "SshdAuthPath": "sshd-auth"}
"""From OpenSSH 9.8 on, sshd starts other programs, and expects them where they would be installed."""


def provide(names: Sequence[str]) -> None:
    root = CACHE / "programs/root"
    root.mkdir(parents=True, exist_ok=True)
    _unpack(sorted({PACKAGES[name].debian for name in names}), root)
    libraries = [*root.glob("usr/lib/*-linux-*"), *root.glob("lib/*-linux-*")]
    for name in names:
        if program := next(root.glob(f"**/*bin/{name}"), None):
            options = _sshd_options(root) if name == "sshd" else []
            needs_wrapper = options or _lacks_libraries(program)
            expose(program, libraries if needs_wrapper else (), options)


def _sshd_options(root: Path) -> list[str]:
    return [f'-o{option}="{path}"' for option, name in _SSHD_PARTS.items() for path in root.glob(f"usr/lib*/*/{name}")]


def _lacks_libraries(program: Path) -> bool:
    return "not found" in subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout


def provide_promtool() -> Path:
    """Return Prometheus' tool for testing alert rules. Raises MissingProgramError."""
    root = CACHE / "debian/prometheus"
    program = Path(shutil.which("promtool") or root / "usr/bin/promtool")
    with locked("prometheus"):
        if not program.exists():
            root.mkdir(parents=True, exist_ok=True)
            _unpack(["prometheus"], root)
    return program


def debian_etcd_directory(version: str) -> Path:
    """Return where `debian_etcd` puts this version."""
    return CACHE / "debian" / f"etcd-{version}"


def debian_etcd(version: str) -> Path:
    """Return the directory with Debian's binaries of a version in DEBIAN_SUITES. Raises MissingProgramError."""
    directory = debian_etcd_directory(version)
    with locked(directory.name):
        if not directory.exists():
            sources = f"deb {debian_mirror()} {DEBIAN_SUITES[version]} main\n"
            with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
                _unpack(["etcd-server", "etcd-client"], Path(scratch), sources)
                binaries = Path(scratch, "usr/bin")
                # The packages are from another release, whose C library may be too new for this machine.
                if (found := printed_version(binaries / "etcd")) != version:
                    raise MissingProgramError(f"Debian {DEBIAN_SUITES[version]} has etcd {found}, not {version}")
                directory.parent.mkdir(mode=0o755, exist_ok=True)
                binaries.rename(directory)  # last, so that an interrupted download leaves no directory
    return directory


def _require_apt() -> None:
    if shutil.which("apt-get") is None:
        raise MissingProgramError("Debian: apt-get is not installed")


def debian_mirror() -> str:
    """Return the mirror that this machine's apt uses, so that proxies and private mirrors keep working."""
    _require_apt()
    sites = run(["apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)"]).split()
    for site in sites:
        if site.rstrip("/").endswith(("/debian", "/debian.list")):
            return site
    raise MissingProgramError("apt-get: no Debian mirror is configured")


def _unpack(packages: Sequence[str], root: Path, sources: str = "") -> None:
    """Unpack packages into ``root``, with private package lists, so that this machine's apt is unchanged.

    Without ``sources``, the packages are those of this machine's release, together with the libraries that it lacks.
    """
    _require_apt()
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        lists = Path(scratch, "lists")
        archives = Path(scratch, "archives")
        for directory in (lists, archives):
            (directory / "partial").mkdir(parents=True)
        options = [f"Dir::State::Lists={lists}", f"Dir::Cache={scratch}", f"Dir::Cache::Archives={archives}"]
        options += [f"Dir::Log={scratch}", "Debug::NoLocking=1", "APT::Sandbox::User=", *_LEAN_INDEXES]
        download = ["install", "--download-only", "--yes", "--no-install-recommends"]
        if sources:
            Path(scratch, "sources.list").write_text(sources)
            options += [f"Dir::Etc::SourceList={scratch}/sources.list", "Dir::Etc::SourceParts=-"]
            download = ["download"]
        apt = ["apt-get", "-qq", *(word for option in options for word in ("-o", option))]
        print(f"Unpacking the packages {', '.join(packages)} into .cache; nothing is installed.", file=sys.stderr)
        run([*apt, "update"])
        run([*apt, *download, *packages], cwd=archives)
        for package in archives.glob("*.deb"):
            run(["dpkg-deb", "--extract", str(package), str(root)])
