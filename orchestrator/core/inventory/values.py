"""The types of the values in an inventory. Their validators raise errors that are worded for the operator."""

import ipaddress
import posixpath
import re
from typing import Annotated, NamedTuple

from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, WithJsonSchema
from pydantic_core import PydanticCustomError

from orchestrator.core.inventory.document import as_text, as_whole_number, intended_boolean
from orchestrator.core.times import parse_period
from orchestrator.errors import UsageError

MAX_HOSTS = 10_000
"""The limit on the hosts in one inventory: twice the number of Nodes that Kubernetes supports."""

_TEXT = BeforeValidator(as_text)
_NUMBER = BeforeValidator(as_whole_number)

_NAME_PATTERN = r"[A-Za-z0-9][A-Za-z0-9._-]*"
_UNIT_PATTERN = r"[A-Za-z0-9][A-Za-z0-9:_.@-]*"
_USER_PATTERN = r"[A-Za-z0-9_][A-Za-z0-9_.@\\-]*"
# Paths are written into unit files, where spaces, % and quotes have a special meaning.
_PATH_PATTERN = r"(/\.?[A-Za-z0-9_@:+,=-][A-Za-z0-9._@:+,=-]*)+"
_IP_PATTERN = r"[0-9.]+|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*(%[A-Za-z0-9._-]+)?"
_DNS_PATTERN = r"[A-Za-z0-9_]([A-Za-z0-9._-]*[A-Za-z0-9_.])?"
# `=` is excluded, because `env` would read such a name as a variable assignment.
_PROGRAM_PATTERN = r"/?[^/=~\x00-\x1f-][^=\x00-\x1f]*"
_ARGUMENT_PATTERN = r"[^\x00-\x1f]*"
_KEY_PATTERN = r"SHA256:[A-Za-z0-9+/]{43}|(ssh|ecdsa|sk)-[a-z0-9@.-]+ [A-Za-z0-9+/]+={0,2}( [^\x00-\x1f]*)?"
_LOGIN = re.compile(
    r"(?:ssh://)?(?:(?P<user>.+)@)?"
    r"(?:\[(?P<ipv6>[0-9A-Fa-f:.%\w]+)\]|(?P<host>[^@:\s\[\]]+|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*))"
    r"(?::(?P<port>[0-9]{1,5}))?"
)


def _quoted(value: str) -> str:
    """Quote a value for a message. A long value is truncated, because it may be a private key pasted by mistake."""
    return repr(value if len(value) <= 40 else f"{value[:37]}...")


def _pattern_validator(pattern: str, description: str) -> AfterValidator:
    """Return a validator for the pattern. Its error message shows ``description`` instead of the pattern."""

    def check(value: str) -> str:
        if not re.fullmatch(pattern, value):
            raise ValueError(f"{_quoted(value)} is not a {description}")
        return value

    return AfterValidator(check)


def _pattern_schema(pattern: str) -> WithJsonSchema:
    return WithJsonSchema({"type": "string", "pattern": f"^({pattern})$"})


def _validate_distribution(value: object, info: ValidationInfo) -> object:
    """Accept a distribution that the validation context lists.

    If the context has no such list, as when a saved plan is loaded, accept any name.
    """
    names = (info.context or {}).get("distributions")
    if names is not None and value not in names:
        raise PydanticCustomError("enum", "no such distribution")
    return str(value)


def is_host_path(text: str) -> bool:
    return re.fullmatch(_PATH_PATTERN, text) is not None


def is_user_name(text: str) -> bool:
    return re.fullmatch(_USER_PATTERN, text) is not None


def is_host_key(text: str) -> bool:
    return re.fullmatch(_KEY_PATTERN, text) is not None


def validate_host_path(value: str) -> str:
    """Return the value if it is an absolute, normalised path. Raises ValueError that suggests a corrected path."""
    if re.fullmatch(_PATH_PATTERN, value):
        return value
    guess = posixpath.normpath(f"/{value.lstrip('/')}")
    hint = f'; did you mean "{guess}"?' if re.fullmatch(_PATH_PATTERN, guess) else ""
    raise ValueError(f"{_quoted(value)} is not an absolute path without `.`, `..`, spaces or a trailing slash{hint}")


def _validate_address(value: str) -> str:
    """Accept an IP address or a DNS name. Raises ValueError that says what to write instead."""
    if "@" in value:
        raise ValueError(f"{_quoted(value)} contains a login name; set it with `user:`")
    if value.startswith("[") or re.fullmatch(r"[^:]+:[0-9]+", value):
        raise ValueError(f"{_quoted(value)} contains more than an address; set the port with `port:`, without brackets")
    if re.fullmatch(_IP_PATTERN, value):
        try:
            ipaddress.ip_address(value)
        except ValueError as error:
            raise ValueError(f"{_quoted(value)} is not an IP address") from error
    elif len(value) > 253 or not re.fullmatch(_DNS_PATTERN, value):
        raise ValueError(f"{_quoted(value)} is neither an IP address nor a DNS name")
    return value


def _validate_batch(value: object) -> object:
    """Accept a number of hosts, or a percentage. Raises ValueError."""
    if isinstance(value, str) and re.fullmatch(r"[1-9][0-9]?%|100%", value):
        return str(value)
    count = value if isinstance(value, str) and value.endswith("%") else as_whole_number(value)
    if type(count) is not int or count < 1:
        raise ValueError(f"{value} is neither a number of hosts (1 or more) nor 1% to 100%")
    return count


MAX_REVISION_BUMP = 10**15
"""The largest amount by which one restore may raise ("bump") etcd's revision. Thousands of these fit in an int64."""


FALSE_WORDS = ("false", "False", "FALSE")
TRUE_WORDS = ("true", "True", "TRUE")


def _intended_bump(value: object) -> str:
    """Return the value of `bump_revision` that the operator probably meant by a word such as `yes` or `no`."""
    return "off" if intended_boolean(value) == "false" else "auto"


def _validate_bump(value: object) -> object:
    """Accept auto, off, or a number of revisions. Raises ValueError."""
    if value in ("auto", "off"):
        return value
    if value is False or value in FALSE_WORDS:  # YAML 1.1 reads off as false
        return "off"
    if intended_boolean(value) or str(value).lower() == "auto":
        raise ValueError(f"{value} is not auto, off, or a number; write `bump_revision: {_intended_bump(value)}`")
    count = as_whole_number(value)
    if type(count) is not int or not 1 <= count <= MAX_REVISION_BUMP:
        raise ValueError(f"{value} is not auto, off, or a number of revisions from 1 to {MAX_REVISION_BUMP}")
    return count


def _validate_boolean(value: object) -> object:
    """Accept true or false. Raises ValueError."""
    if isinstance(value, str) and value in (*TRUE_WORDS, *FALSE_WORDS):
        return value in TRUE_WORDS
    if isinstance(value, str) and intended_boolean(value):
        raise ValueError(f"{value} is neither true nor false; write {intended_boolean(value)}")
    if not isinstance(value, bool):
        raise ValueError(f"{value} is neither true nor false")  # noqa: TRY004 - pydantic collects ValueError
    return value


def _validate_seconds(value: object) -> object:
    """Accept a number of seconds, or a period such as 12h. Raises ValueError."""
    has_unit = isinstance(value, str) and value.rstrip()[-1:].isalpha()
    if not has_unit:
        return as_whole_number(value)
    try:
        return parse_period(str(value))
    except UsageError as error:
        raise ValueError(error.message) from error


def _validate_executable(argv: tuple[str, ...]) -> tuple[str, ...]:
    """Require an executable that does not depend on the working or home directory. Raises ValueError."""
    if not re.fullmatch(_PROGRAM_PATTERN, argv[0]) or ("/" in argv[0] and not argv[0].startswith("/")):
        raise ValueError(
            f"{_quoted(argv[0])} is not a program (expected an absolute path, or the name of a program on the PATH)"
        )
    return argv


def _as_list(value: object) -> object:
    return [value] if isinstance(value, str) else value


def _none_is_absent(value: object) -> object:
    return None if value == "none" else value


Name = Annotated[
    str,
    _TEXT,
    _pattern_validator(_NAME_PATTERN, "name: a letter or digit, then letters, digits and . _ -"),
    _pattern_schema(_NAME_PATTERN),
]
UserName = Annotated[str, _TEXT, _pattern_validator(_USER_PATTERN, "login name"), _pattern_schema(_USER_PATTERN)]
UnitName = Annotated[str, _TEXT, _pattern_validator(_UNIT_PATTERN, "systemd unit name"), _pattern_schema(_UNIT_PATTERN)]
HostPath = Annotated[str, _TEXT, AfterValidator(validate_host_path), _pattern_schema(_PATH_PATTERN)]
"""An absolute, normalised path on a host."""
LaptopPath = Annotated[str, _TEXT, _pattern_validator(r"[^\x00-\x1f]+", "file name"), _pattern_schema(r"[^\x00-\x1f]+")]
"""A path on the laptop."""
Address = Annotated[str, _TEXT, AfterValidator(_validate_address), _pattern_schema(f"{_IP_PATTERN}|{_DNS_PATTERN}")]
HostKey = Annotated[
    str,
    _TEXT,
    _pattern_validator(_KEY_PATTERN, "host key: SHA256: and 43 characters, or a public key line"),
    _pattern_schema(_KEY_PATTERN),
]
"""An SSH host key, as a SHA256 fingerprint or a public key line."""
Jump = Annotated[Name | None, BeforeValidator(_none_is_absent)]
"""The name of the bastion through which a host is reached. The word `none` becomes None."""
WholeNumber = Annotated[int, Field(strict=True), _NUMBER]
Port = Annotated[int, Field(strict=True, ge=1, le=65535), _NUMBER]
Batch = Annotated[
    int | str,
    BeforeValidator(_validate_batch),
    WithJsonSchema(
        {"anyOf": [{"type": "integer", "minimum": 1}, {"type": "string", "pattern": "^([1-9][0-9]?|100)%$"}]}
    ),
]
"""How many workers are restarted at the same time: a number, or a percentage such as `25%`."""
Bump = Annotated[
    int | str,
    BeforeValidator(_validate_bump),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "integer", "minimum": 1, "maximum": MAX_REVISION_BUMP},
                {"type": "string", "enum": ["auto", "off"]},
            ]
        }
    ),
]
"""How much a restore raises etcd's revision: a number of revisions, `auto` or `off`."""
Boolean = Annotated[bool, BeforeValidator(_validate_boolean), WithJsonSchema({"type": "boolean"})]
SingleLine = Annotated[
    str, _TEXT, _pattern_validator(_ARGUMENT_PATTERN, "single-line argument"), _pattern_schema(_ARGUMENT_PATTERN)
]
_ONE_OR_MANY = WithJsonSchema({"anyOf": [{"type": "array", "items": {"type": "string"}}, {"type": "string"}]})
SingleLines = Annotated[tuple[SingleLine, ...], BeforeValidator(_as_list), _ONE_OR_MANY]
"""A list of single-line texts. One text may be written without the list."""
LaptopPaths = Annotated[tuple[LaptopPath, ...], Field(min_length=1), BeforeValidator(_as_list), _ONE_OR_MANY]
"""One or more paths on the laptop. One path may be written without the list."""
Seconds = Annotated[
    int,
    Field(strict=True, ge=1),
    BeforeValidator(_validate_seconds),
    WithJsonSchema({"anyOf": [{"type": "integer", "minimum": 1}, {"type": "string"}]}, mode="validation"),
]
"""A number of seconds, or a period such as `10m`."""
Argv = Annotated[
    tuple[SingleLine, ...],
    Field(min_length=1),
    AfterValidator(_validate_executable),
]

DistributionName = Annotated[str, BeforeValidator(_validate_distribution)]


class Login(NamedTuple):
    """An SSH destination. If ``user`` or ``port`` is not set, it comes from ssh_config."""

    user: str
    address: str
    port: int | None


def parse_login(text: str) -> Login:
    """Parse `[USER@]HOST[:PORT]`, the syntax of ProxyJump in ssh_config(5). Raises UsageError."""
    match = _LOGIN.fullmatch(text)
    if not match or not 0 < int(match["port"] or 22) < 65536:
        raise UsageError(f"{text!r} is not an SSH destination (expected [USER@]HOST[:PORT])")
    return Login(match["user"] or "", match["ipv6"] or match["host"], int(match["port"]) if match["port"] else None)
