"""Read a unit that systemd has not loaded yet, because its files are still in an archive.

Sources: systemd.syntax(7), and "Specifiers" in systemd.unit(5).
"""

import json
import re
import shlex
from collections.abc import Iterator

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.distros.unit import PROPERTIES, read_properties

UnitSettings = dict[str, list[str]]
"""The words of each of ``PROPERTIES``."""


def read_unit(tree: FileTree, path: str, loaded: str = "", hostname: str = "") -> UnitSettings:
    """Return the settings of the unit at ``path``. ``loaded`` has the properties of its package's unit, if any."""
    settings = read_properties("" if path in tree else loaded)
    unit = path.rpartition("/")[2]
    name = unit.removesuffix(".service")
    specifiers = {"%%": "%", "%H": hostname, "%l": hostname.partition(".")[0], "%n": unit, "%N": name, "%p": name}
    for text in (tree.text(path), *tree.glob(f"{path}.d/*.conf").values()):
        for key, raw in _assignments(text):
            value = re.sub("%.", lambda found: specifiers.get(found[0], found[0]), raw)
            words = _split(value.lstrip("-+!:"))  # these prefixes allow a failure, or keep privileges
            accumulates = words and key.startswith("Environment")
            settings[key] = [*settings[key], *words] if accumulates else words
    return settings


def _assignments(text: str) -> Iterator[tuple[str, str]]:
    without_comments = re.sub(r"(?m)^[ \t]*[#;].*\n?", "", text)
    for line in without_comments.replace("\\\n", " ").splitlines():
        key, _, value = line.partition("=")
        key = key.strip().replace("EnvironmentFile", "EnvironmentFiles")
        if key in PROPERTIES:
            yield key, value.strip()


def _split(value: str) -> list[str]:
    try:
        return shlex.split(value)
    except ValueError:  # systemd ignores a line with an unclosed quote
        return []


def environment_texts(tree: FileTree, settings: UnitSettings) -> list[str]:
    return [*tree.glob(pattern).values() for pattern in settings["EnvironmentFiles"]]


def format_properties(settings: UnitSettings) -> str:
    """Return what `busctl get-property` will print for the unit. ``read_properties`` reverses this."""
    quoted = {key: [json.dumps(word, ensure_ascii=False) for word in words] for key, words in settings.items()}
    command = quoted["ExecStart"]
    files = [f"{path} true" for path in quoted["EnvironmentFiles"]]
    lines = [
        ["a(sasbttttuii)", "1", *command[:1], str(len(command)), *command],
        ["as", str(len(quoted["Environment"])), *quoted["Environment"]],
        ["a(sb)", str(len(files)), *files],
        *(["s", *quoted[key]] for key in PROPERTIES[3:]),
    ]
    return "\n".join(" ".join(line) for line in lines)
