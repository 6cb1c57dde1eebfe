"""Resolves a host's settings with `ssh -G`, so that the ssh_config means the same here as for the operator's `ssh`."""

import contextlib
import logging
import os
import pwd
import re
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path

from orchestrator.adapters.ssh.config import HostSettings, SettingsBuilder
from orchestrator.adapters.ssh.config_files import read_config
from orchestrator.adapters.user_file import refuse_oversized
from orchestrator.core.timeouts import SSH_CONFIG_S
from orchestrator.errors import UsageError, suggest_external

log = logging.getLogger(__name__)

SYSTEM_CONFIG = Path("/etc/ssh/ssh_config")

_ALWAYS_PRINTED = frozenset(("hostname", "port", "user"))
_SIGNATURE_OPTIONS = ("casignaturealgorithms", "pubkeyacceptedalgorithms", "pubkeyacceptedkeytypes")

_OptionValues = dict[str, list[str]]
_Lookup = tuple[tuple[str, ...], str, str | None, int | None, str]


class SshConfigResolver:
    """Looks up and caches ssh_config settings. Each lookup runs once, even if many threads request it together."""

    def __init__(self) -> None:
        self._locks: dict[_Lookup, threading.Lock] = {}
        self._settings: dict[_Lookup, HostSettings] = {}

    def settings(
        self, configs: tuple[str, ...], address: str, user: str | None, port: int | None, jumps: str = ""
    ) -> HostSettings:
        """Return the settings for one login, from `ssh -G` or else from the built-in parser.

        ``jumps`` is the value for `ssh -J`. Raises UsageError, ValueError or OSError.
        """
        lookup = (configs, address, user, port, jumps)
        with self._locks.setdefault(lookup, threading.Lock()):
            if lookup not in self._settings:
                self._settings[lookup] = _settings_from_openssh(*lookup) or read_config(configs, address, user, port)
            return self._settings[lookup]


def default_configs() -> tuple[str, ...]:
    """Return the ssh_config files to use if the inventory names none."""
    return tuple(str(path) for path in (Path("~/.ssh/config").expanduser(), SYSTEM_CONFIG) if path.is_file())


def _settings_from_openssh(
    configs: tuple[str, ...], address: str, user: str | None, port: int | None, jumps: str
) -> HostSettings | None:
    """Return the settings according to `ssh -G`.

    Return None if `ssh` is not installed or rejects the files, for example because of a byte order mark.
    """
    ssh = shutil.which("ssh")
    if ssh is None or not configs:
        return None
    for config in configs:
        refuse_oversized(Path(config))
    login = [*(("-l", user) if user else ()), *(("-p", str(port)) if port else ())]
    if jumps:
        login += ["-J", jumps]
    with _config_options(configs) as options:
        dump = _dump_config([ssh, "-G", "-T", *options, *login, "--", address])
    if not dump.keys() >= _ALWAYS_PRINTED:
        return None
    defaults, builder = _openssh_defaults(ssh), SettingsBuilder(address, user, port)
    for name, values in dump.items():
        # `ssh -G` also prints OpenSSH's defaults. Drop them so that ours apply, such as the ciphers in arguments.py.
        is_configured = name in _ALWAYS_PRINTED or values != defaults.get(name) or _allows_sha1(name, values)
        if is_configured and not name.startswith("canonical"):  # the printed host name is already canonical
            with contextlib.suppress(ValueError):  # a keyword that only OpenSSH has: `PubkeyAuthentication unbound`
                builder.add(name, _split_words(name, values))
    return builder.build()


def _allows_sha1(option: str, values: list[str]) -> bool:
    """Older versions of `ssh` allow SHA-1 signatures by default, so old hosts work there without a setting."""
    return option in _SIGNATURE_OPTIONS and "ssh-rsa" in values[0].split(",")


@cache
def _openssh_defaults(ssh: str) -> _OptionValues:
    return _dump_config([ssh, "-G", "-T", "-F", os.devnull, "localhost"])


@contextlib.contextmanager
def _config_options(configs: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    """Yield the command-line options that make `ssh` read the given files.

    No options are needed for the default files, unless $HOME differs from the home directory in the user database.
    `ssh` uses the user database and ignores $HOME.
    """
    if configs == default_configs() and Path.home() == _account_home():
        yield ()
    elif len(configs) == 1:
        yield ("-F", configs[0])
    else:
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="orchestrator-") as file:
            file.writelines(f'Include "{path}"\n' for path in configs)
            file.flush()
            yield ("-F", file.name)


def _account_home() -> Path:
    """Return the home directory according to the user database, which may differ from $HOME."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        return Path.home()


def _dump_config(argv: Sequence[str]) -> _OptionValues:
    """Run `ssh -G` and return the values of each option, or an empty dictionary if the command fails.

    Raises UsageError if the command hangs.
    """
    # Use a file instead of a pipe, because a `Match exec` may leave a daemon behind that keeps stderr open.
    with tempfile.TemporaryFile() as stderr:
        try:
            result = subprocess.run(
                argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=stderr, timeout=SSH_CONFIG_S, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise UsageError(
                f"`ssh -G {argv[-1]}` took longer than {SSH_CONFIG_S:g} s; a `Match exec` or the name lookup of"
                " CanonicalizeHostname in the ssh_config hangs",
                suggest_external("ssh", "-v", "-G", argv[-1]),
            ) from error
        except OSError as error:
            log.warning("cannot run %s, so the built-in parser reads the ssh_config: %s", argv[0], error)
            return {}
        if result.returncode != 0:
            stderr.seek(0)
            log.warning("`ssh -G %s` failed, so the built-in parser reads its files: %r", argv[-1], stderr.read(1000))
            return {}
    dump: _OptionValues = {}
    for line in os.fsdecode(result.stdout).split("\n"):
        name, _, value = line.partition(" ")
        dump.setdefault(name.lower(), []).append(value)
    return dump


def _split_words(name: str, values: list[str]) -> list[str]:
    """Return the words of an option. `ssh -G` prints most options with one unquoted word on each line."""
    if name == "rekeylimit":
        return values[0].split()
    if name == "globalknownhostsfile":
        return _split_paths(values[0])
    if name == "userknownhostsfile":
        return [*_in_both_homes(printed) for printed in _split_paths(values[0])]
    return values


def _split_paths(text: str) -> list[str]:
    """Split a list of paths that `ssh -G` printed.

    `ssh -G` does not quote a path that contains spaces. An ambiguous case is decided by checking which files exist.
    """
    paths: list[str] = []
    for piece in re.split(r" (?=[/~])", text):
        words = piece.split(" ")
        is_several = not Path(piece).exists() and any(Path(word).is_file() for word in words)
        paths += words if is_several else [piece]
    return paths


def _in_both_homes(path: str) -> list[str]:
    """Return the paths that a path from `ssh -G` may stand for.

    `ssh` expands `~` to the home directory in the user database. If $HOME differs and the path is in that directory,
    the same path under $HOME is returned first.
    """
    home = _account_home()
    if home == Path.home() or not Path(path).is_relative_to(home):
        return [path]
    return [str(Path.home() / Path(path).relative_to(home)), path]
