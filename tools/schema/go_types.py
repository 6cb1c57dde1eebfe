"""Reads the structs of Kubernetes' Go modules: which field has which number, and which name in JSON.

The `generated.proto` files have the numbers too, but not which fields JSON merges into the struct above or leaves out.
gofmt writes every field on a line of its own, so that a few patterns read them all.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

_IMPORT = re.compile(r'^\t(?:(\w+) )?"([^"]+)"$', re.MULTILINE)
_STRUCT = re.compile(r"^type (\w+) struct ?\{(?:\}|\n(.*?)^\})", re.MULTILINE | re.DOTALL)
_NAMED = re.compile(r"^type (\w+) (?:= )?([\w.\[\]*]+)$", re.MULTILINE)
_FIELD = re.compile(r"^\t(?:(\w+) +)?(\S+) +`([^`]*)`", re.MULTILINE)
_JSON, _PROTOBUF = re.compile(r'json:"([^"]*)"'), re.compile(r'protobuf:"([^"]*)"')
_GROUP = re.compile(r'^(?:const )?\t?GroupName\s*= "([^"]*)"', re.MULTILINE)
_PLAIN = {
    "string": "string",
    "bool": "bool",
    "[]byte": "bytes",
    "float64": "double",
    **dict.fromkeys(("int", "int32", "int64", "uint8", "uint32", "uint64", "byte"), "int"),
}
ITEMS = "items"
"""The pseudo type of a named list that is a message with one repeated field, such as `Verbs`."""


@dataclass(slots=True)
class Package:
    """One Go package: its structs' fields, and what its other names stand for. ``group`` is its API group."""

    path: str
    group: str | None = None
    structs: dict[str, list[tuple[str, str, str]]] = field(default_factory=dict)
    named: dict[str, str] = field(default_factory=dict)


def short(path: str) -> str:
    """`k8s.io/api/core/v1` -> `core/v1`."""
    return re.sub(r"^k8s\.io/[\w-]+/(pkg/)?(apis/|api/|util/)?", "", path)


def read_package(folder: Path, path: str) -> Package:
    """Read all files of a package but its tests. Types of other packages get the names of these."""
    package = Package(short(path))
    for file in sorted(folder.glob("*.go")):
        if file.name.endswith(("_test.go", ".pb.go")) or file.name.startswith("zz_"):
            continue
        text = file.read_text(encoding="utf-8")
        if group := _GROUP.search(text):
            package.group = group[1]
        imports = {alias or name.rpartition("/")[2]: short(name) for alias, name in _IMPORT.findall(text)}

        def full(kind: str, imports: Mapping[str, str] = imports) -> str:
            return re.sub(r"(\w+)\.(\w+)", lambda found: f"{imports.get(found[1], found[1])}.{found[2]}", kind)

        for name, body in _STRUCT.findall(text):
            package.structs[name] = [(full(kind), *_tags(field, tags)) for field, kind, tags in _FIELD.findall(body)]
        package.named |= {name: full(kind) for name, kind in _NAMED.findall(text)}
    return package


def _tags(name: str, text: str) -> tuple[str, str]:
    """The tags for JSON and for protobuf. Without the first one, the field has its Go name."""
    json, protobuf = _JSON.search(text), _PROTOBUF.search(text)
    return json[1] if json else name, protobuf[1] if protobuf else ""


class Types:
    """The structs of all packages as the table has them: `NUMBER NAME FLAGS TYPE` for each field."""

    def __init__(self, packages: Mapping[str, Package]) -> None:
        self._packages = packages

    def table(self) -> tuple[dict[str, dict[int, str]], dict[str, str]]:
        """Return the fields of every struct by number, and the struct of every `APIVERSION KIND`."""
        structs, kinds = dict[str, dict[int, str]](), dict[str, str]()
        for package in self._packages.values():
            version = package.path.rpartition("/")[2]
            for name, fields in package.structs.items():
                full = f"{package.path}.{name}"
                structs[full] = dict(self._fields(package, fields))
                has_type = any(kind.endswith("meta/v1.TypeMeta") for kind, _, _ in fields)
                if has_type and package.group is not None and structs[full].get(1, "").endswith("meta/v1.ObjectMeta"):
                    kinds[f"{package.group}/{version} {name}".removeprefix("/")] = full
        return structs, kinds

    def _fields(self, package: Package, fields: list[tuple[str, str, str]]) -> Iterator[tuple[int, str]]:
        for kind, json, tag in fields:
            if tag in ("", "-"):
                continue
            _, number, label, *_ = tag.split(",")
            name, *options = json.split(",")
            flags = "".join(
                flag
                for flag, is_set in (
                    ("o", "omitempty" in options),
                    ("z", "omitzero" in options),
                    ("p", kind.startswith("*")),
                    ("i", "inline" in options),
                )
                if is_set
            )
            yield int(number), f"{number} {name or '-'} {flags or '-'} {self._type(package, kind, label == 'rep')}"

    def _type(self, package: Package, kind: str, is_repeated: bool) -> str:
        """`[]TYPE`, `map TYPE`, a plain type, or the full name of a struct."""
        kind = kind.removeprefix("*")
        if kind in _PLAIN:
            return _PLAIN[kind]
        if kind.startswith("[]"):
            return f"[]{self._type(package, kind[2:], is_repeated=False)}"
        if kind.startswith("map["):
            return f"map {self._type(package, kind.partition(']')[2], is_repeated=False)}"
        where, _, name = kind.rpartition(".")
        home = self._packages.get(where) if where else package
        if home and name in home.named:
            below = self._type(home, home.named[name], is_repeated)
            return f"{ITEMS} {below[2:]}" if below.startswith("[]") and not is_repeated else below
        return f"{home.path if home else where}.{name}"
