"""List every difference between two manifests, without their secrets."""

from collections.abc import Iterator

from orchestrator.core.settings.secrets import HIDDEN, shown_value
from orchestrator.core.text import printable

_Path = tuple[str, ...]


def describe_edits(before: object, after: object) -> Iterator[str]:
    old = _values_by_path(before)
    new = _values_by_path(after)
    for path in old | new:
        name = printable(".".join(path).removeprefix("spec.").removeprefix("containers.").replace(".--", " --"))
        if path not in new:
            yield f"remove {name}: {_shown(path, old[path])}"
        elif path not in old:
            yield f"add {name}: {_shown(path, new[path])}"
        elif old[path] != new[path]:
            yield f"change {name} from {_shown(path, old[path])} to {_shown(path, new[path])}"


def _values_by_path(manifest: object) -> dict[_Path, list[str]]:
    values: dict[_Path, list[str]] = {}
    for path, value in _leaves(manifest, ()):
        values.setdefault(path, []).append(value)
    return values


def _leaves(value: object, path: _Path) -> Iterator[tuple[_Path, str]]:
    if isinstance(value, dict):
        for key, child in value.items():
            yield from _leaves(child, (*path, str(key)))
    elif isinstance(value, list):
        for item in value:
            yield from _item_leaves(item, path)
    elif value not in (None, ""):
        yield path, str(value)


def _item_leaves(item: object, path: _Path) -> Iterator[tuple[_Path, str]]:
    """Identify an item by its name, because one added item shifts the positions of the rest."""
    match item:
        case {"name": str(name), **rest}:
            yield from list(_leaves(rest, (*path, name))) or [((*path, name), "empty")]
        case str() if item.startswith("--") and " " not in item:
            flag, has_value, value = item.partition("=")
            yield (*path, flag), value if has_value else "true"
        case _:
            yield from _leaves(item, path)


def _shown(path: _Path, values: list[str]) -> str:
    is_free_text = path[-1] in ("command", "args", "value") or "annotations" in path
    if is_free_text:  # nothing tells whether a script, a variable or a header holds a secret
        return HIDDEN
    return ",".join(shown_value(path[-1].removeprefix("--"), value) for value in values)
