"""The flags of a component, and the files that they name."""

from collections.abc import Sequence
from itertools import zip_longest

FlagPairs = tuple[tuple[str, str], ...]
"""The name, without dashes, and the value of each flag on a command line."""

MAX_FLAGS = 500
"""The limit on a component's flags. kube-apiserver has about 200."""

INPUT_FILE_FLAG_SUFFIXES = (
    *("cert-file", "key-file", "ca-file", "certfile", "keyfile", "cafile", "config-file", "policy-file", "auth-file"),
    *("crl-file", "config", "-certificate", "-certificate-authority", "-key"),
)
"""Source: the command line references of Kubernetes and etcd."""

_SWITCHES = (
    "enable-v2",
    "experimental-initial-corrupt-check",
    "force-new-cluster",
    "peer-auto-tls",
    "peer-client-cert-auth",
)
"""Boolean flags, which never take the next word as their value (Go, package flag).

They are listed because a manifest may start etcd from a shell script. There the next word may be `;` or `>log`, which
would otherwise be read as the flag's value.
"""


def extract_flags(words: Sequence[str]) -> FlagPairs:
    """Return the names and values of a command line's flags, in order.

    A flag may occur more than once. A flag without a value has the value `true`.
    """
    pairs = []
    for word, following in zip_longest(words, words[1:], fillvalue=""):
        if word.startswith("-"):
            name, equals, value = word.lstrip("-").partition("=")
            if not equals:
                is_switch = name in _SWITCHES or following[:1] in ("", "-")
                value = "true" if is_switch else following
            pairs.append((name, value))
    return tuple(pairs)


def names_input_file(flag: str, value: str) -> bool:
    """Return whether the value is the path of a file that the component reads, unlike a log."""
    return value.startswith("/") and flag.endswith(INPUT_FILE_FLAG_SUFFIXES)


def input_files(flags: FlagPairs) -> tuple[str, ...]:
    return tuple(value for flag, value in flags if names_input_file(flag, value))
