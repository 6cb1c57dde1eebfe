"""Estimate how much memory it may take to parse a host's output, before the output is parsed.

Limiting the size of the output is not enough. The text `{},` has three bytes, but takes 3 kB as a pydantic model with
its validation errors. If a string contains a single emoji, Python stores every character of the string in four bytes,
and does so again in each copy.

The estimates are for CPython 3.15 and pydantic 2. tests/integration/test_bombs.py checks that the parsers stay within
the estimates, and that the output of the largest clusters stays below the limit.
"""

MAX_PARSE_MEMORY_BYTES = 80 << 20
"""The memory limit for parsing one output. With this limit, the whole process stays below 150 MB."""
MEMORY_LIMIT_MESSAGE = f"its output would take more than {MAX_PARSE_MEMORY_BYTES >> 20} MiB of memory"

_BYTES_PER_CHARACTER, _BYTES_PER_WORD, _BYTES_PER_GROUP = 8, 64, 300
_BYTES_PER_MODEL, _BYTES_PER_FIELD = 3500, 400
# `_OUTLINE_TABLE` reduces a text to an outline in which words and groups are easy to count. A group is a line, a JSON
# array or a JSON object. A word separator becomes a space, the start of a group a newline, and any other byte an "a".
_SEPARATORS = {**dict.fromkeys(b"\0\t\x1f ,./:;=\\\"'", " "), **dict.fromkeys(b"\n\v\f\r\x1c\x1d\x1e[{", "\n")}
_OUTLINE_TABLE = "".join(_SEPARATORS.get(byte, "a") for byte in range(256)).encode()
_CHUNK_BYTES = 1 << 16
_FOUR_BYTE_LEADS = range(0xF0, 0xF5)  # the first bytes of characters beyond U+FFFF, in UTF-8
_OTHER_LINE_ENDS = tuple(end.encode() for end in "\x85\u2028\u2029")


def estimate_parse_memory(text: bytes) -> int:
    """Estimate the bytes of memory needed to split a text into lines and words, or to parse it as JSON."""
    outline = text.translate(_OUTLINE_TABLE)
    groups = outline.count(b"\n") + sum(map(text.count, _OTHER_LINE_ENDS))
    width = 1
    if not text.isascii():
        width = 4 if any(lead in text for lead in _FOUR_BYTE_LEADS) else 2
    return len(text) * width * _BYTES_PER_CHARACTER + outline.count(b"a ") * _BYTES_PER_WORD + groups * _BYTES_PER_GROUP


def longest_text_within(memory_bytes: int) -> int:
    """Return a length above which no text can be parsed with this much memory."""
    return memory_bytes // _BYTES_PER_CHARACTER


def estimate_model_memory(text: bytes) -> int:
    """Estimate the bytes of memory needed to validate JSON with a pydantic model, even if every part is invalid.

    The estimate is valid only if the JSON is parsed first and validated afterwards. pydantic's `validate_json` does
    both at once, and copies its input into each error.
    """
    syntax = _without_strings(text)
    return estimate_parse_memory(text) + syntax.count(b"{") * _BYTES_PER_MODEL + syntax.count(b",") * _BYTES_PER_FIELD


def _without_strings(text: bytes) -> bytes:
    """Remove the strings from JSON. The braces and commas of a script in a plan do not become models or fields."""
    if b"\0" in text:  # Python also parses UTF-16, in which the byte of a quote can be half of another character
        return text
    unescaped = text.replace(rb"\\", b"").replace(rb"\"", b"")
    pieces = []
    quotes = 0
    for start in range(0, len(unescaped), _CHUNK_BYTES):  # splitting all at once could itself exceed the limit
        parts = unescaped[start : start + _CHUNK_BYTES].split(b'"')
        pieces.append(b"".join(parts[quotes % 2 :: 2]))
        quotes += len(parts) - 1
    return b"".join(pieces)
