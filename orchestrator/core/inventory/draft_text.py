"""The first inventory of a cluster, as `init` writes it. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from jinja2 import DictLoader, Environment, StrictUndefined

from orchestrator.core.inventory.draft import Draft, name_for

TEMPLATE = "inventory.yml"
_PLAIN = re.compile(r"[A-Za-z/][A-Za-z0-9._/-]*|[0-9]+(\.[0-9]+){3}")
_WORDS = ("y", "n", "yes", "no", "on", "off", "true", "false", "null")
"""What YAML 1.1 reads as something other than text."""


def text_of(draft: Draft, templates: Mapping[str, str]) -> str:
    """Render the file, with comments. What hosts said is quoted as YAML needs it."""
    environment = Environment(  # noqa: S701 - this is YAML, not HTML
        loader=DictLoader(dict(templates)), undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters |= {"yaml": _scalar, "name": name_for}
    return environment.get_template(TEMPLATE).render(it=draft) + "\n"


def _scalar(text: str) -> str:
    """The text as a value of YAML, with quotes if it could be read as anything else: JSON's are YAML's, too."""
    if _PLAIN.fullmatch(text) and text.lower() not in _WORDS:
        return text
    # YAML has more line breaks than JSON, and forbids more characters.
    return "".join(it if it.isprintable() else f"\\U{ord(it):08x}" for it in json.dumps(text, ensure_ascii=False))
