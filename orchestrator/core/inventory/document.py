"""A parsed YAML document with the position of each value, and error messages that point to those positions.

A YAML 1.1 parser guesses types: ``no`` becomes false, ``022`` becomes 18, and ``1:30`` becomes 90. Here a scalar keeps
the text that was written (`Scalar`), and the model that receives it decides on the type. `as_text` rejects what other
parsers would not read as text, and `as_whole_number` rejects everything except plain decimal digits.

A fault is a mistake in the document, and a mark is a position in its file.
"""

import difflib
import json
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from orchestrator.errors import UsageError, suggest_external
from orchestrator.formats import NEWER_RELEASE_MESSAGE

Path = tuple[str | int, ...]
"""The keys and list indexes that lead from the root of a document to one value."""

MAX_CHARACTERS = 32 << 20
"""The limit on a document's text, in which whatever is repeated or inherited counts each time."""

_PYDANTIC_PATH_TAGS = ("[key]", "[word]", "[hook]")
"""Tags that pydantic adds to an error's path, for example for the alternatives of a union. They are not keys."""
_WHOLE_NUMBER = re.compile(r"-?(0|[1-9][0-9]{0,17})")


class Mark(NamedTuple):
    """A position in a file. Lines and columns start at 1, as in editors."""

    line: int
    column: int


class Scalar(str):
    """A YAML scalar, exactly as it was written.

    Attributes:
        yaml_type: The type that YAML 1.1 gives it, such as str, int, bool or timestamp.
    """

    yaml_type: str

    def __new__(cls, text: str, yaml_type: str = "str") -> Scalar:
        """Create a scalar. Quoted text always has the type str."""
        scalar = super().__new__(cls, text)
        scalar.yaml_type = yaml_type
        return scalar


@dataclass(frozen=True, slots=True, order=True)
class Fault:
    """A mistake in a document, with its position and its dotted key path. Faults sort by position."""

    mark: Mark
    path: str
    text: str

    def format(self, source: str) -> str:
        """Format the fault as ``file:line:column path: message``, where ``source`` is the file's name."""
        position = f"{source}:{self.mark.line}:{self.mark.column}"
        return f"{position} {self.path}: {self.text}" if self.path else f"{position} {self.text}"


@dataclass(frozen=True, slots=True)
class MarkedDocument:
    """A parsed document that knows the position of each key and value.

    Attributes:
        data: The content, made of mappings, lists, `Scalar` values and None.
        keys: The position of each key, by path.
        values: The position of each value, by path.
        faults: The mistakes that were found while the file was read.
    """

    data: object
    keys: Mapping[Path, Mark] = field(default_factory=dict)
    values: Mapping[Path, Mark] = field(default_factory=dict)
    faults: tuple[Fault, ...] = ()

    def fault(self, path: Path, text: str, *, at_key: bool = False) -> Fault:
        """Return a fault positioned at the value of ``path``, or at its key if ``at_key`` is set.

        If the file does not contain ``path``, the fault is positioned at the nearest parent key that it does contain.
        """
        preferred = self.keys if at_key else self.values
        mark = preferred.get(path)
        parent = path
        while mark is None and parent:
            parent = parent[:-1]
            mark = self.keys.get(parent)
        return Fault(mark or self.values.get((), Mark(1, 1)), format_path(path), text)


def format_path(path: Path) -> str:
    """Format a path, for example as ``masters.hosts.master-1.host_key[0]``."""
    text = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in path)
    return text.removeprefix(".")


def did_you_mean(word: str, choices: Iterable[str]) -> str:
    """Return a suffix for an error message, such as ``; did you mean "port"?``.

    If no choice is similar to ``word``, the suffix lists all choices.
    """
    words = list(choices)
    return _suggestion(word, words) or (f"; known: {', '.join(words)}" if words else "")


def _suggestion(word: str, words: list[str]) -> str:
    matches = difflib.get_close_matches(word, words, n=1) or difflib.get_close_matches(word.lower(), words, n=1)
    return f'; did you mean "{matches[0]}"?' if matches else ""


def faults_error(source: str, faults: Iterable[Fault]) -> UsageError:
    """Combine all faults of a file into one error, one line each, in the order of the file."""
    ordered = sorted(set(faults))
    lines = [fault.format(source) for fault in ordered]
    message = lines[0] if len(lines) == 1 else "\n  ".join((f"{source} has {len(lines)} errors:", *lines))
    return UsageError(message, suggest_external("${EDITOR:-vi}", f"+{ordered[0].mark.line}", source))


def intended_boolean(value: object) -> str:
    """Return `true` or `false` for a word that means one of them, such as `yes` or `off`, or else an empty string."""
    word = str(value).lower()
    if word in ("true", "yes", "on"):
        return "true"
    return "false" if word in ("false", "no", "off") else ""


def as_text(value: object) -> object:
    """Accept text that every YAML parser reads as text, or a decimal number. This is a pydantic validator.

    Raises ValueError for unquoted values such as ``no``, ``2024-01-01``, ``1:30``, ``022`` and ``1.10``.
    """
    if not isinstance(value, Scalar):
        return value
    is_decimal = value.yaml_type == "int" and _WHOLE_NUMBER.fullmatch(value)
    if value.yaml_type == "str" or is_decimal:
        return str(value)
    raise ValueError(f'{value} without quotes is {_describe_yaml_type(value)} in YAML; as text, write "{value}"')


def as_whole_number(value: object) -> object:
    """Accept only decimal digits. This is a pydantic validator.

    Raises ValueError with an explanation of how YAML would read the value.
    """
    if isinstance(value, bool):
        raise ValueError("a boolean; expected a whole number")  # noqa: TRY004 - pydantic collects ValueError
    if not isinstance(value, str):
        return value
    if _WHOLE_NUMBER.fullmatch(value):
        return int(value)
    if re.fullmatch(r"0[0-9]+", value):
        raise ValueError(f"{value} is {_describe_yaml_type(value)} in YAML; write {int(value)}")
    if re.fullmatch(r"[0-9]+(_[0-9]+)+", value):
        raise ValueError(f"{value} is not the same number to every YAML parser; write {value.replace('_', '')}")
    raise ValueError(f"{value} is {_describe_yaml_type(value)}; expected a whole number")


def _describe_yaml_type(text: str) -> str:
    """Describe how a YAML 1.1 parser reads an unquoted scalar, for example as "a date"."""
    if re.fullmatch(r"0[0-7]+", text):
        return f"an octal number ({int(text, 8)})"
    if re.fullmatch(r"[0-9]+(:[0-5]?[0-9])+", text):
        return "a number in base 60"
    names = {
        "bool": "a boolean",
        "float": "a decimal fraction",
        "int": "a number in another notation",
        "null": "an empty value",
        "timestamp": "a date",
    }
    return names.get(getattr(text, "yaml_type", "str"), "text")


def model_faults(
    error: ValidationError,
    document: MarkedDocument,
    schema: Mapping[str, Any],
    synonyms: Mapping[str, str],
) -> Iterator[Fault]:
    """Translate pydantic's validation errors into faults that an operator can understand.

    ``schema`` is the model's JSON Schema, which supplies the valid keys and values at each path. ``synonyms`` maps
    wrong keys that operators often write to the correct keys.
    """
    rejected_marks = {fault.mark for fault in document.faults}
    for detail in error.errors(include_url=False):
        at_key = detail["loc"][-1:] == ("[key]",)
        path = tuple(part for part in detail["loc"] if part not in _PYDANTIC_PATH_TAGS)
        kind = detail["type"]
        if kind == "too_short" and detail["input"]:
            continue  # the list only seems too short: pydantic did not count the invalid entries
        if detail["input"] is None and document.values.get(path) in rejected_marks:
            continue  # the value only looks empty: the YAML reader rejected it and reported a fault
        if kind == "extra_forbidden":
            yield document.fault(path, _describe_unknown_key(path, schema, synonyms), at_key=True)
        elif kind == "missing":
            purpose = _schema_at(schema, path).get("description", "")
            yield document.fault(path, f"missing: {purpose}" if purpose else "missing", at_key=True)
        elif detail["input"] is None and not at_key and _is_required(document, schema, path):
            yield document.fault(path, "is empty; set a value")
        else:
            yield document.fault(path, _describe_value_error(detail, path, _schema_at(schema, path)), at_key=at_key)


def _is_required(document: MarkedDocument, schema: Mapping[str, Any], path: Path) -> bool:
    is_only_item = path[-1:] == (0,) and (*path[:-1], 1) not in document.values
    if is_only_item:  # without it, the list's key would be empty
        return True
    return not path or path[-1] in _schema_at(schema, path[:-1]).get("required", ())


def _describe_unknown_key(path: Path, schema: Mapping[str, Any], synonyms: Mapping[str, str]) -> str:
    key = str(path[-1])
    valid_keys = _schema_at(schema, path[:-1]).get("properties", {})
    if "password" in key or key.endswith("_pass"):
        return "passwords are not allowed in the file; you are asked when one is needed"
    intended_key = synonyms.get(key, key)
    return f"unknown key{did_you_mean(intended_key if intended_key in valid_keys else key, valid_keys)}"


def _describe_value_error(detail: ErrorDetails, path: Path, value_schema: Mapping[str, Any]) -> str:
    """Describe one of pydantic's value errors in the operator's words."""
    kind, value, context = detail["type"], detail["input"], detail.get("ctx", {})
    if correction := _suggest_correction(detail):
        return correction
    if value is None:
        return _describe_empty_value(path, value_schema)
    if kind == "value_error":
        return str(context["error"])
    if kind == "literal_error" and detail["loc"] == ("format",) and str(value).isdecimal() and int(str(value)) > 1:
        return f"the file is in format {value}, {NEWER_RELEASE_MESSAGE}"
    if kind in {"enum", "literal_error"}:
        choices = [str(choice) for choice in value_schema.get("enum", (value_schema.get("const"),))]
        return f"{value} is not one of {', '.join(choices)}{_suggestion(str(value), choices)}"
    shapes = {
        "model_type": "a mapping (key: value lines)",
        "dict_type": "a mapping (name: value lines)",
        "tuple_type": "a list ([one, two] or lines that start with a dash)",
        "string_type": "text",
        "int_type": "a whole number",
    }
    if kind in shapes:
        return f"expected {shapes[kind]}"
    if kind in {"greater_than_equal", "less_than_equal"}:
        return f"{value} is below {context['ge']}" if "ge" in context else f"{value} is above {context['le']}"
    if kind == "too_short":
        return "is empty; at least one entry is required"
    return f"{value} is not valid here"


def _describe_empty_value(path: Path, value_schema: Mapping[str, Any]) -> str:
    """Say what deleting the line would choose."""
    advice = "is empty; set a value, or delete the line"
    default = _describe_default(value_schema)
    if path[:1] == ("policies",) and "properties" in value_schema:
        defaults = {key: _describe_default(child) for key, child in value_schema["properties"].items()}
        default = "; ".join(f"{key}: {text}" for key, text in defaults.items())
    if default is None:
        return advice
    if "settings" in path or "hosts" in path:
        return f"{advice} to inherit the value (default: {default})"
    return f"{advice} to use the default ({default})"


def _describe_default(value_schema: Mapping[str, Any]) -> str | None:
    """Prefer the description, which explains the defaults that depend on the host."""
    if described := re.search(r"Default: (.+)\.$", value_schema.get("description", "")):
        return described[1]
    default = value_schema.get("default")
    if default in (None, "", []):
        return None
    return json.dumps(default).strip('"')


def _suggest_correction(detail: ErrorDetails) -> str:
    """Return a message with the corrected line if the intent is obvious, or else an empty string."""
    *parents, key = detail["loc"] or ("",)
    value = detail["input"]
    if value is None and parents[1:] == ["hosts"]:
        return f"has no address; write `{key}: {{address: {key}}}`, or with its IP address"
    if key == "sudo" and intended_boolean(value):
        return (
            f"{value} is not a way to become root; write `sudo: "
            f"{'auto' if intended_boolean(value) == 'true' else 'never'}`"
        )
    is_short_text = isinstance(value, str) and len(value) < 10_000  # shlex takes quadratic time
    if detail["type"] == "tuple_type" and is_short_text and key in ("hook", "undo", "notify"):
        with suppress(ValueError):
            return f"expected a list; write `{key}: {json.dumps(shlex.split(value))}`"
    return ""


def _schema_at(schema: Mapping[str, Any], path: Path) -> dict[str, Any]:
    """Return the part of a JSON Schema that describes ``path``, or an empty dictionary if there is none."""
    subschema = _resolve_schema(schema, schema)
    for part in path:
        child: object = subschema.get("items") if isinstance(part, int) else subschema.get("properties", {}).get(part)
        if child is None:
            child = next(iter(subschema.get("patternProperties", {}).values()), None)
        if not isinstance(child, Mapping):
            return {}
        subschema = _resolve_schema(schema, child)
    return subschema


def _resolve_schema(schema: Mapping[str, Any], subschema: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``subschema`` with its `$ref` resolved and the non-null alternatives of a union merged into it."""
    merged = dict(subschema)
    for choice in (*merged.pop("anyOf", ()), *merged.pop("oneOf", ())):
        if choice.get("type") != "null":
            merged = {**_resolve_schema(schema, choice), **merged}
    reference = merged.pop("$ref", None)
    if reference is None:
        return merged
    return {**schema["$defs"][reference.rpartition("/")[2]], **merged}
