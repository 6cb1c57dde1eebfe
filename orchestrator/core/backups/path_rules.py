"""Decide which of the paths that kubelet and the static pods refer to belong in a secrets archive.

The patterns are those of a shell's `case`, in which `*` also matches a slash. The scripts that save files get them too.
"""

import posixpath
from collections.abc import Iterable
from fnmatch import fnmatchcase

BALANCERS = {"haproxy": "/etc/haproxy/haproxy.cfg", "keepalived": "/etc/keepalived/keepalived.conf"}
"""The programs of kubeadm's recipe for high availability, which run as static pods or as units."""
BALANCER_DIRECTORIES = tuple(map(posixpath.dirname, BALANCERS.values()))

_SYSTEM_TREES = (
    *("/proc", "/sys", "/dev", "/run", "/var/run", "/boot", "/bin", "/sbin", "/lib", "/lib64"),
    *("/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/share", "/usr/src"),
    *("/usr/local/share", "/usr/local/lib", "/opt/cni", "/etc/cni", "/etc/containerd", "/etc/docker", "/etc/crio"),
    *("/etc/ca-certificates", "/etc/pki/ca-trust", "/etc/ssh", "/etc/systemd", "/etc/netplan", "/etc/network"),
    *("/etc/alternatives", "/etc/selinux", "/etc/pam.d", "/etc/sudoers.d", "/etc/udev", "/etc/modprobe.d"),
    *("/var/lib/kubelet/pods", "/var/lib/containerd", "/var/lib/docker"),
)
_SYSTEM_NAMES = (
    *("localtime", "timezone", "hosts", "hostname", "resolv.conf", "nsswitch.conf", "machine-id", "*-release"),
    *("passwd", "group", "shadow", "gshadow", "sudoers", "fstab", "mtab", "default", "sysconfig"),
    # Operators keep their own certificates in these directories too, so a single file in them is saved.
    *("ssl", "ssl/certs", "ssl/private", "pki", "pki/tls", "pki/tls/certs", "pki/tls/private"),
    *("ssl/cert.pem", "*/ca-certificates.crt", "pki/tls/cert.pem", "*/certs/ca-bundle.*"),
)
SYSTEM_PATTERNS = (
    *("/", "/etc", "/usr", "/usr/local", "/usr/local/bin", "/usr/local/sbin", "/var", "/var/lib", "/var/lib/kubelet"),
    *("/opt", "/srv", "/home", "/root", "/mnt", "*/.ssh", "*/.ssh/*"),
    *_SYSTEM_TREES,
    *(f"{tree}/*" for tree in _SYSTEM_TREES),
    *(f"/etc/{name}" for name in _SYSTEM_NAMES),
)
"""Paths that are specific to one machine."""

OUTPUT_PATTERNS = (
    *("*/log", "*/log/*", "*/logs", "*/logs/*", "*.log", "*.log.*"),
    *("*/tmp", "*.sock", "*.socket", "*.pid", "*.lock", "*.db", "*/member", "*/member/*"),
)
"""Runtime data: logs, sockets and databases."""

NEVER_SAVED = " ".join((*SYSTEM_PATTERNS, *OUTPUT_PATTERNS))
"""The value `never` of `lib/data/further_files.sh`."""

CONFIGURATION_PATTERNS = (
    *("*/etc/*", "*/conf", "*/config", "*/conf.d", "*/pki", "*/certs", "*/ssl", "*/tls"),
    *("*.conf", "*.cfg", "*.yaml", "*.yml", "*.json", "*.toml", "*.ini", "*.sh", "*.pem", "*.crt", "*.key"),
)
"""Paths whose name alone identifies them as configuration."""

FILE_KEYS = (
    *("certificate-authority", "client-certificate", "client-key", "tokenFile"),  # a kubeconfig
    *("tlsCertFile", "tlsPrivateKeyFile", "clientCAFile", "resolvConf"),  # kubelet
    *("kubeConfigFile", "kubeconfig", "caBundle", "clientCert", "clientKey"),  # webhooks, the scheduler, egress
    *("ca-file", "crt", "crt-list", "errorfile [0-9]+", "script"),  # cloud providers, haproxy, keepalived
)
"""The settings in configuration files whose value is the path of another file, as regular expressions."""


def is_never_saved(path: str) -> bool:
    return _matches(path, SYSTEM_PATTERNS) or _matches(path, OUTPUT_PATTERNS)


def is_named_like_configuration(path: str) -> bool:
    return _matches(path, CONFIGURATION_PATTERNS)


def _matches(path: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(path, pattern) for pattern in patterns)
