"""The files that are never chosen for a restore, because an ordinary user could have written them."""

from orchestrator.core.text import printable


def read_untrusted(text: str) -> dict[str, str]:
    """Return the reason for each path that `lib/data/other_writer.sh` has reported."""
    rows = (line.rpartition("\t") for line in text.split("\n", 10_000))
    return {path: describe_writer(writer) for path, _, writer in rows if path}


def describe_writer(writer: str) -> str:
    return f"another user could have written it: {printable(writer)}"
