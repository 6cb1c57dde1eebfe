"""Write the files that a demo host needs for its first boot."""

import json
import re
import shlex
import shutil
import textwrap
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import asyncssh

from harness import programs
from harness.certificates import CertificateAuthority
from tools.demo import hosts
from tools.demo.hosts import BIN_DIRECTORY, INTERPRETER, STANDINS, Host, Site, host_path

DATA = "/mnt/master-pd/etcd"
CERTIFICATES = "/etc/kubernetes/pki"
ETCD_DIRECTORY = "/opt/demo/etcd"
API_PORT = 6443
TEMPLATES = hosts.HARNESS / "lab/node"
KUBERNETES_OBJECTS = hosts.HARNESS / "kubernetes_objects.py"

DIRECTORIES = ("/etc/ssh", "/opt/kublr/bin", BIN_DIRECTORY, "/root", "/run", "/var/lib", "/var/log", "/var/tmp")

# What this machine's binaries need in /etc: shared libraries, alternatives, TLS defaults.
MACHINE_SETTINGS = (
    "alternatives",
    "crypto-policies",
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "localtime",
    "os-release",
    "pki/tls/openssl.cnf",
    "ssl/openssl.cnf",
)

STATIC_FILES = {
    "/etc/group": "root:x:0:\nnogroup:x:65534:\n",
    "/etc/hosts": "127.0.0.1 localhost\n",
    "/etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
    "/etc/passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/usr/sbin/nologin\n",
    "/etc/systemd/system/docker.service": """\
        [Unit]
        Description=Docker (stand-in)
        Requires=docker.socket

        [Service]
        ExecStart={programs}/dockerd
        """,
    "/etc/systemd/system/docker.socket": """\
        [Unit]
        Description=Docker's socket (stand-in)

        [Socket]
        ListenStream=/run/docker.sock

        [Install]
        WantedBy=sockets.target
        """,
}

PYTHON_STANDINS = {"systemctl": "systemctl", "journalctl": "journalctl", "docker": "docker", "dockerd": "docker"}
"""The stand-in's file for each command."""
SYSTEMD_RUN = """\
#!/bin/sh
# Stand-in for systemd-run(1), so that nothing contacts this machine's systemd: the command runs detached.
while case ${1-} in --*) ;; *) false ;; esac; do shift; done
setsid "$@" </dev/null >/dev/null 2>&1 &
"""
RCLONE = """\
#!/bin/sh
# Stand-in for rclone(1), with which docs/quick-start.md uploads. A remote is a directory in root's home.
[ "$1" = copyto ] || { echo "rclone (stand-in): only copyto is known here" >&2; exit 2; }
install -D -m 600 "$2" "$HOME/${3%%:*}/${3#*:}"
"""
ID = """\
#!/bin/sh
# Stand-in for id(1): the login of a host that is only a directory acts as root.
[ "$*" = -u ] || exec /usr/bin/id "$@"
echo 0
"""


@dataclass(frozen=True, slots=True)
class Trust:
    """The credentials that a demo cluster trusts: its CA and the operator's SSH key."""

    ca: CertificateAuthority
    operator: asyncssh.SSHKey


def write_host_files(site: Site, host: Host, trust: Trust) -> str:
    """Populate the host's directory. Return its SSH host key as a known_hosts line without the address."""
    for directory in DIRECTORIES:
        host_path(site, host, directory).mkdir(parents=True)
    host_path(site, host, DATA if host.member else "/mnt").mkdir(parents=True, mode=0o700)
    _write_settings(site, host)
    _write_executables(site, host)
    _write_cluster_files(site, host, trust.ca)
    if host.member:
        _write_images(site, host)
        _write_manifests(site, host)
    return _write_ssh_keys(site, host, trust.operator)


def _write(site: Site, host: Host, path: str, text: str, mode: int = 0o644) -> None:
    target = host_path(site, host, path)
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(textwrap.dedent(text))
    target.chmod(mode)


def _write_settings(site: Site, host: Host) -> None:
    for name in MACHINE_SETTINGS:
        source, target = Path("/etc", name), host_path(site, host, f"/etc/{name}")
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, target, symlinks=True)
        elif source.exists():
            shutil.copy2(source, target, follow_symlinks=False)
    for path, text in STATIC_FILES.items():
        _write(site, host, path, textwrap.dedent(text).format(programs=site.on_host(host, BIN_DIRECTORY)))
    _write(site, host, "/etc/hostname", f"{host.name}\n")


def _write_executables(site: Site, host: Host) -> None:
    for name in ("init.py", "sshd.py"):
        shutil.copy2(hosts.HERE / "host" / name, host_path(site, host, hosts.INIT).with_name(name))
    for name in ("kublr", "kubelet"):
        shutil.copy2(STANDINS / name, host_path(site, host, f"/opt/kublr/bin/{name}"))
    for name, source in PYTHON_STANDINS.items():
        path = f"/opt/demo/{name}"
        shutil.copy2(STANDINS / source, host_path(site, host, path))
        call = shlex.join([str(INTERPRETER), "-S", "-E", site.on_host(host, path)])
        _write(site, host, f"{BIN_DIRECTORY}/{name}", f'#!/bin/sh\nexec {call} "$@"\n', 0o755)
    _write(site, host, f"{BIN_DIRECTORY}/systemd-run", SYSTEMD_RUN, 0o755)
    _write(site, host, f"{BIN_DIRECTORY}/rclone", RCLONE, 0o755)
    if host.member and (age := programs.find("age")):  # it may be in a directory that the host cannot see
        shutil.copy(age, host_path(site, host, BIN_DIRECTORY))
    if not site.isolated:
        _write(site, host, f"{BIN_DIRECTORY}/id", ID, 0o755)
    for unit in TEMPLATES.glob("*.service"):
        text = unit.read_text().replace("/opt/", site.on_host(host, "/opt") + "/")
        _write(site, host, f"/etc/systemd/system/{unit.name}", text)


def _write_cluster_files(site: Site, host: Host, ca: CertificateAuthority) -> None:
    servers = " ".join(f"{other.address}:{API_PORT}" for other in site.hosts if other.member)
    _write(site, host, "/etc/kublr/standin.conf", f'apiservers="{servers}"\n')
    _write(site, host, "/etc/kublr/daemon.yaml", f"etcd_storage:\n  path: {site.on_host(host, DATA)}\n")
    host_path(site, host, "/etc/kubernetes/manifests").mkdir(parents=True)
    host_path(site, host, f"{CERTIFICATES}/etcd").mkdir(parents=True)
    for directory in (CERTIFICATES, f"{CERTIFICATES}/etcd"):
        host_path(site, host, f"{directory}/ca.crt").write_bytes(ca.pem)
    if host.member:
        names = (f"{host.member}.kublr.local", host.name, "localhost", host.address, "127.0.0.1")
        for stem in ("apiserver", "etcd/server", "etcd/peer", "etcd/client"):
            ca.issue(host_path(site, host, f"{CERTIFICATES}/{stem}"), names)


def _etcd_binaries() -> Path:
    return programs.find_etcd(needs_etcdutl=False) or programs.provide_etcd(needs_etcdutl=False)


def _etcd_version() -> str:
    return programs.etcd_version(_etcd_binaries())


def _write_images(site: Site, host: Host) -> None:
    directory = f"/var/lib/docker/images/etcd_{_etcd_version()}"
    bin_directory = host_path(site, host, f"{directory}/bin")
    bin_directory.mkdir(parents=True)
    shutil.copy2(STANDINS / "etcd-pod", bin_directory)
    # The product runs only what root alone can change. In a user namespace, this machine's /usr belongs to nobody,
    # so the binaries must really be in a directory of the host's own.
    etcd_directory = site.on_host(host, ETCD_DIRECTORY)
    host_path(site, host, ETCD_DIRECTORY).mkdir(mode=0o755)
    binaries = _etcd_binaries()
    for name in (name for name in programs.ETCD_PROGRAMS if (binaries / name).exists()):
        copy = host_path(site, host, f"{ETCD_DIRECTORY}/{name}")
        shutil.copyfile(binaries / name, copy)
        copy.chmod(0o755)
        (bin_directory / name).symlink_to(f"{etcd_directory}/{name}")
    image: Mapping[str, object] = {
        "entrypoint": ["/usr/local/bin/etcd-pod"],
        "mounts": {"/usr/local/bin": site.on_host(host, f"{directory}/bin")},
        "shows": [etcd_directory],
    }
    _write(site, host, f"{directory}/image.json", json.dumps(image))

    directory = "/var/lib/docker/images/kube-apiserver_standin"
    host_path(site, host, directory).mkdir()
    for source in (STANDINS / "apiserver.py", KUBERNETES_OBJECTS):
        shutil.copy2(source, host_path(site, host, directory))
    # The stop phase finds processes by the name of their executable.
    (host_path(site, host, directory) / "kube-apiserver").symlink_to(INTERPRETER)
    image_path = site.on_host(host, directory)
    image = {
        "entrypoint": [f"{image_path}/kube-apiserver", "-S", f"{image_path}/apiserver.py"],
        "mounts": {},
        "shows": [image_path, *hosts.visible_paths()],
    }
    _write(site, host, f"{directory}/image.json", json.dumps(image))


def _write_manifests(site: Site, host: Host) -> None:
    masters = [other for other in site.hosts if other.member]
    aliases = "\n".join(
        f"  - ip: {other.address}\n    hostnames:\n    - {other.member}.kublr.local" for other in masters
    )
    peers = ",".join(f"{other.member}=https://{site.peer_name(other)}:2380" for other in masters)
    values = {
        "@HOST_ALIASES@": aliases,
        "https://@MEMBER@.kublr.local": f"https://{site.peer_name(host)}",
        "@INITIAL_CLUSTER@": peers,
        "@ADDRESS@": host.address,
        "@MEMBER@": host.member,
        "@HOST@": host.name,
        "kublr-lab": "kublr-demo",
    }
    for template in TEMPLATES.glob("*.manifest"):
        text = re.sub(r"image: etcd:\S+", f"image: etcd:{_etcd_version()}", template.read_text())
        for name, value in values.items():
            text = text.replace(name, value)
        _write(
            site,
            host,
            f"/etc/kubernetes/manifests/{template.name}",
            text if site.isolated else _without_mounts(site, host, text),
        )


def _without_mounts(site: Site, host: Host, manifest: str) -> str:
    """Adapt a manifest for hosts that cannot mount, by substituting the host's own paths and address."""
    mounted = {"/var/lib/etcd": DATA, "/etc/etcd/pki": f"{CERTIFICATES}/etcd"}
    for inside, outside in mounted.items():
        manifest = manifest.replace(inside, outside)
    manifest = re.sub(r"0\.0\.0\.0|127\.0\.0\.1", host.address, manifest)
    return re.sub(r"(?<= )/(?:etc|mnt)/\S+", lambda path: site.on_host(host, path[0]), manifest)


def _write_ssh_keys(site: Site, host: Host, operator: asyncssh.SSHKey) -> str:
    host_key = asyncssh.generate_private_key("ssh-ed25519")
    host_key.write_private_key(str(host_path(site, host, "/etc/ssh/ssh_host_ed25519_key")))
    _write(site, host, "/root/.ssh/authorized_keys", operator.export_public_key().decode(), 0o600)
    return host_key.export_public_key().decode().strip()
