"""The weight of a text from a host: the memory that parsing it may take, estimated before it is parsed.

A limit on bytes is not enough. `{},` has three bytes, and takes 3 kB as a model with its errors. One emoji makes
every character of a text, and of each copy, take four bytes. The costs are those of CPython 3.11 and pydantic 2;
tests/integration/test_bombs.py holds the parsers to them, and shows that the largest clusters stay below the limit.
"""

WEIGHT_MAX = 80 << 20
"""In bytes. With the program itself, that is below 150 MB."""
TOO_HEAVY = f"its answer would take more than {WEIGHT_MAX >> 20} MiB of memory"

_CHARACTER, _WORD, _GROUP = 8, 64, 300
_MODEL, _FIELD = 3500, 400
_KINDS = {**dict.fromkeys(b"\0\t\x1f ,./:;=\\\"'", " "), **dict.fromkeys(b"\n\v\f\r\x1c\x1d\x1e[{", "\n")}
_OUTLINE = "".join(_KINDS.get(byte, "a") for byte in range(256)).encode()
_WIDEST = range(0xF0, 0xF5)  # the first bytes of characters beyond U+FFFF, in UTF-8
_OTHER_LINE_ENDS = tuple(end.encode() for end in "\x85\u2028\u2029")


def weight(text: bytes) -> int:
    """Return the bytes of memory for splitting a text into lines and words, or for reading it as JSON."""
    outline = text.translate(_OUTLINE)
    groups = outline.count(b"\n") + sum(map(text.count, _OTHER_LINE_ENDS))
    width = 1 if text.isascii() else 4 if any(first in text for first in _WIDEST) else 2
    return len(text) * width * _CHARACTER + outline.count(b"a ") * _WORD + groups * _GROUP


def model_weight(text: bytes) -> int:
    """Return the bytes of memory for validating JSON by a model, also if every part of it is wrong.

    The JSON must be parsed first: pydantic's `validate_json` copies its input into each error.
    """
    return weight(text) + text.count(b"{") * _MODEL + text.count(b",") * _FIELD
