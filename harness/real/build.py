"""Get the real lab's binaries, and cache them by version and source hash.

Kubernetes comes from conda-forge and etcd from Debian. Go builds the versions that they lack, and our own two programs.
"""

import fcntl
import json
import os
import shutil
import sys
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from harness.commands import LabError, run
from harness.programs import DEBIAN_SUITES, DEFAULT_ETCD, ETCD_PROGRAMS, packaged_etcd

SOURCES = Path(__file__).parent / "go"
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "orchestrator-real"
_PROGRAMS = CACHE / "programs"
BUILD_WITHIN_S = 3600.0
"""Building Kubernetes takes 12 minutes of CPU time, and more wall-clock time on a shared machine."""
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kubeadm", "kubectl")
_PACKAGES = ("kubernetes-server", "kubernetes-node", "kubernetes-client")
_ALL_IN_ONE = "kubernetes"
"""The single binary that Go builds for all of KUBERNETES. It dispatches on the name that it is invoked by."""
_VERSION = "k8s.io/component-base/version"
_GO_ENVIRONMENT = {"CGO_ENABLED": "0", "GOTOOLCHAIN": "local", "GOFLAGS": "-buildvcs=false", "GOWORK": "off"}


class NoBuildError(LabError):
    """Go could not build a binary, usually because no module proxy is reachable."""


@dataclass(frozen=True, slots=True)
class Versions:
    """Versions that Debian has, or whose module sums are committed: go/*/VERSION.mod and VERSION.sum."""

    kubernetes: str = "1.34.3"
    etcd: str = DEFAULT_ETCD

    @classmethod
    def from_environment(cls) -> Versions:
        """Return the versions in KUBERNETES and ETCD. `newest` and `oldest` each select a pair."""
        kubernetes = os.environ.get("KUBERNETES") or cls().kubernetes
        etcd = os.environ.get("ETCD") or cls().etcd
        if "oldest" in (kubernetes, etcd):
            return OLDEST
        versions = NEWEST if "newest" in (kubernetes, etcd) else cls(kubernetes, etcd)
        for module, version in (("kubernetes", versions.kubernetes), ("etcd", versions.etcd)):
            if version not in DEBIAN_SUITES and not (SOURCES / module / f"{version}.sum").exists():
                known = ", ".join(sorted(path.stem for path in (SOURCES / module).glob("*.sum")))
                raise LabError(f"{module} {version} has no {version}.mod and .sum in {SOURCES / module} (has {known})")
        return versions

    @property
    def minor(self) -> str:
        return self.kubernetes.split(".")[1]


NEWEST = Versions("1.37.2", "3.7.3")
OLDEST = Versions("1.33.4", "3.5.21")
"""Where the upgrade starts. No module sums are committed for this Kubernetes, so it needs micromamba.

Debian's etcd will not do: its database keeps promoted members as learners, so 3.6 refuses to start on it.
"""
OLD_CONTROLLERS = Versions("1.20.3")
"""The last release whose CronJobs give up. Only its control plane is tested, on loopback. It needs micromamba too."""


@dataclass(frozen=True, slots=True)
class Source:
    """A Go package whose binary is installed under each of ``names``.

    ``version`` selects the .mod file, and is empty for a module without requirements.
    ``dropped_imports`` are left out of the build. They need a package that is one main.go at the root of its module.
    """

    names: tuple[str, ...]
    module: str
    version: str
    package: str
    linked: str = ""
    flags: tuple[str, ...] = ()
    dropped_imports: tuple[str, ...] = ()

    @property
    def folder(self) -> Path:
        """The cache directory for this package's binaries."""
        return _PROGRAMS / "-".join(part for part in (self.names[0], self.version, self._hash()) if part)

    def _hash(self) -> str:
        """Hash the package's sources, requirements and build flags."""
        folder = SOURCES / self.module
        files = [*sorted(folder.rglob("*.go")), folder / f"{self.version}.mod", folder / f"{self.version}.sum"]
        parts = [path.read_bytes() for path in files if path.exists()]
        parts += [option.encode() for option in self.flags + self.dropped_imports]
        return sha256(b"\0".join([*parts, self.package.encode(), self.linked.encode()])).hexdigest()[:12]


def _sources(versions: Versions) -> tuple[Source, ...]:
    numbers = {"gitVersion": f"v{versions.kubernetes}", "gitMajor": "1", "gitMinor": versions.minor}
    numbers |= {"gitCommit": "module", "gitTreeState": "clean"}
    linked = " ".join(f"-X {_VERSION}.{name}={value}" for name, value in numbers.items())
    client_go = Versions().kubernetes if versions == OLDEST else versions.kubernetes
    return (
        Source(KUBERNETES, "kubernetes", versions.kubernetes, ".", linked),
        Source(("informer",), "kubernetes", client_go, "./informer"),
        Source(("pause",), "pause", "", "."),
    )


def _etcd_sources(version: str) -> tuple[Source, ...]:
    modules = {"etcd": "server", "etcdctl": "etcdctl", "etcdutl": "etcdutl"}
    return tuple(Source((name,), name, version, f"go.etcd.io/etcd/{module}/v3") for name, module in modules.items())


def programs(versions: Versions) -> dict[str, Path]:
    """Return the path of each binary by name, after getting those that the cache lacks. Raises LabError."""
    return build_missing(_sources(versions)) | build_etcd(versions.etcd)


def build_kubernetes(versions: Versions) -> dict[str, Path]:
    """Like ``programs``, but only for the Kubernetes binaries."""
    return build_missing(_sources(versions)[:1])


def build_etcd(version: str) -> dict[str, Path]:
    """Like ``programs``, but only for etcd, etcdctl and etcdutl."""
    if version in DEBIAN_SUITES:
        return {name: packaged_etcd(version) / name for name in ETCD_PROGRAMS}
    return build_missing(_etcd_sources(version))


def build_missing(sources: tuple[Source, ...]) -> dict[str, Path]:
    """Like ``programs``, but for any sources."""
    _PROGRAMS.mkdir(parents=True, exist_ok=True)
    for source in sources:
        if not source.folder.exists():
            with source.folder.with_name(f"{source.folder.name}.lock").open("w") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                if not source.folder.exists():
                    _populate_cache(source)
    return {name: source.folder / name for source in sources for name in source.names}


def _populate_cache(source: Source) -> None:
    """Create the source's cache directory atomically, so that a failure leaves nothing behind."""
    part = source.folder.with_name(f"{source.folder.name}.{os.getpid()}.part")
    try:
        if not (source.names is KUBERNETES and _install_from_conda(source.version, part)):
            _compile(source, part)
        (part / "bin").rename(source.folder)
    finally:
        shutil.rmtree(part, ignore_errors=True)


def _install_from_conda(version: str, folder: Path) -> bool:
    """Install Kubernetes from conda-forge, and return whether that succeeded."""
    if not shutil.which("micromamba"):
        return False
    options = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix", str(folder)]
    try:
        run(["micromamba", "create", *options, *(f"{package}={version}" for package in _PACKAGES)])
    except LabError:
        _log(f"conda-forge has no Kubernetes {version}")
        return False
    return True


def _compile(source: Source, folder: Path) -> None:
    if source.version in (OLDEST.kubernetes, OLD_CONTROLLERS.kubernetes):
        raise NoBuildError(f"Kubernetes {source.version} comes only from conda-forge, and needs micromamba on PATH")
    if not shutil.which("go"):
        raise NoBuildError(f"building {source.names[0]} needs Go 1.27 or newer on PATH")
    name = source.names[0] if len(source.names) == 1 else _ALL_IN_ONE
    _log(f"building {' '.join(filter(None, (*source.names, source.version)))} from Go modules, once")
    requirements = [f"-modfile={source.version}.mod"] if source.version else []
    flags = ["-trimpath", "-ldflags", f"-s -w {source.linked}", *source.flags]
    command = ["nice", "-n", "5", "go", "build", "-C", str(SOURCES / source.module), *requirements, *flags]
    try:
        target = folder / "bin" / name
        package = _write_reduced_main(source, folder) if source.dropped_imports else source.package
        run([*command, "-o", str(target), package], environment=_GO_ENVIRONMENT, within_s=BUILD_WITHIN_S)
    except LabError as error:
        reason = "\n".join(str(error).splitlines()[:6])
        raise NoBuildError(
            f"Go could not build {name} {source.version}: {reason}\n"
            "Its modules come from a Go module proxy (GOPROXY) or from GOMODCACHE; there is no other source."
        ) from error
    for link in set(source.names) - {name}:
        (folder / "bin" / link).symlink_to(name)


def module_folder(source: Source, module: str) -> Path:
    """Return where Go's cache has the version of ``module`` that the source pins. Download it if necessary."""
    command = ["go", "-C", str(SOURCES / source.module), "mod", "download", f"-modfile={source.version}.mod"]
    return Path(json.loads(run([*command, "-json", module], environment=_GO_ENVIRONMENT))["Dir"])


def _write_reduced_main(source: Source, folder: Path) -> str:
    """Write the package's main.go without the dropped imports, and return its path."""
    text = (module_folder(source, source.package) / "main.go").read_text()
    for package in source.dropped_imports:
        text = text.replace(f'_ "{package}"', "")
    folder.mkdir(exist_ok=True)
    main = folder / "main.go"
    main.write_text(text)
    return str(main)


def _log(text: str) -> None:
    print(f"real: {text}", file=sys.stderr, flush=True)
