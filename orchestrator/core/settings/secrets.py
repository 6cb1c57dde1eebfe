"""Keep the secrets in flags out of screens, plans and reports."""

import re

from orchestrator.core.hosts.flags import names_input_file
from orchestrator.core.text import printable

HIDDEN = "(hidden)"
_SENSITIVE_WORDS = r"pass|secret|token|credential|key|discovery"
_SECRET_FLAG = re.compile(_SENSITIVE_WORDS, re.IGNORECASE)
_HARMLESS_VALUE = re.compile(r"true|false|([0-9]{1,4}(ms|[smh]))+")
_SECRET_PARTS = (
    re.compile(r"(://)[^\s,]*(?=@)"),  # the user and password of a URL
    re.compile(r"(\?)\S+"),  # its query
    re.compile(rf"((?:{_SENSITIVE_WORDS})\w*[=:])(?!true\b|false\b)[^\s,]+", re.IGNORECASE),
    re.compile(r"()(?=[A-Za-z+]*[0-9])[0-9A-Za-z+]{32,}"),  # random text, such as a key
)
_MAX_LENGTH = 2000


def shown_value(flag: str, value: str) -> str:
    """Return a flag's value as it may be shown: on one line, and without what could be a secret."""
    if _HARMLESS_VALUE.fullmatch(value):
        return value
    if len(value) > _MAX_LENGTH:
        return HIDDEN
    if _SECRET_FLAG.search(flag) and not names_input_file(flag, value):
        return HIDDEN
    for part in _SECRET_PARTS:
        value = part.sub(rf"\1{HIDDEN}", value)
    return printable(value)
