"""The first inventory of a cluster, as `init` writes it. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from jinja2 import DictLoader, Environment, StrictUndefined

from orchestrator.core.inventory.draft import Draft, DraftHost, name_for

TEMPLATE = "inventory.yml"
_PLAIN = re.compile(r"[A-Za-z/][A-Za-z0-9._/-]*|[0-9]+(\.[0-9]+){3}")
_WORDS = ("y", "n", "yes", "no", "on", "off", "true", "false", "null")
"""What YAML 1.1 reads as something other than text."""


def text_of(draft: Draft, templates: Mapping[str, str]) -> str:
    """Render the file, with comments. What hosts said is quoted as YAML needs it."""
    environment = Environment(  # noqa: S701 - this is YAML, not HTML
        loader=DictLoader(dict(templates)), undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters |= {"yaml": _scalar, "name": name_for, "flow": _flow, "comment": _comment}
    return environment.get_template(TEMPLATE).render(it=draft) + "\n"


def _flow(host: DraftHost) -> str:
    """Format a host's own settings as a mapping on one line."""
    texts = {key: getattr(host, key) for key in ("address", "node", "user", "key", "jump", "config")}
    lists = {"host_key": (host.host_key,) if host.host_key else (), "known_hosts": host.known_hosts}
    pairs = [f"{key}: {_scalar(text)}" for key, text in texts.items() if text or key == "address"]
    pairs += [f"port: {host.port}"] if host.port else []
    pairs += [f"{key}: [{', '.join(map(_scalar, items))}]" for key, items in lists.items() if items]
    return "{" + ", ".join(pairs) + "}"


def _comment(text: str) -> str:
    """Replace the characters that would end a comment."""
    return "".join(character if character.isprintable() else "?" for character in text)


def _scalar(text: str) -> str:
    """The text as a value of YAML, with quotes if it could be read as anything else: JSON's are YAML's, too."""
    if _PLAIN.fullmatch(text) and text.lower() not in _WORDS:
        return text
    # YAML has more line breaks than JSON, and forbids more characters.
    return "".join(it if it.isprintable() else f"\\U{ord(it):08x}" for it in json.dumps(text, ensure_ascii=False))
