"""Read the structs in Kubernetes' Go modules to find each field's protobuf number and JSON name.

The `generated.proto` files also have the numbers, but do not say which fields are inlined or omitted in JSON. A few
regular expressions are enough to parse the Go source, because gofmt puts every field on its own line.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

_IMPORT = re.compile(r'^\t(?:(\w+) )?"([^"]+)"$', re.MULTILINE)
_STRUCT = re.compile(r"^type (\w+) struct ?\{(?:\}|\n(.*?)^\})", re.MULTILINE | re.DOTALL)
_NAMED_TYPE = re.compile(r"^type (\w+) (?:= )?([\w.\[\]*]+)$", re.MULTILINE)
_FIELD = re.compile(r"^\t(?:(\w+) +)?(\S+) +`([^`]*)`", re.MULTILINE)
_JSON, _PROTOBUF = re.compile(r'json:"([^"]*)"'), re.compile(r'protobuf:"([^"]*)"')
_GROUP = re.compile(r'^(?:const )?\t?GroupName\s*= "([^"]*)"', re.MULTILINE)
_SCALAR_TYPES = {
    "string": "string",
    "bool": "bool",
    "[]byte": "bytes",
    "float64": "double",
    **dict.fromkeys(("int", "int32", "int64", "uint8", "uint32", "uint64", "byte"), "int"),
}
ITEMS = "items"
"""The table's pseudo type for a named list, such as `Verbs`, that is encoded as a message with one repeated field."""


@dataclass(slots=True)
class GoPackage:
    """The types that one Go package declares.

    Attributes:
        path: The shortened import path, such as `core/v1`.
        group: The package's API group, or None if it declares none.
        structs: The fields of each struct, as tuples of Go type, JSON tag and protobuf tag.
        named_types: The underlying type of each named type that is not a struct.
    """

    path: str
    group: str | None = None
    structs: dict[str, list[tuple[str, str, str]]] = field(default_factory=dict)
    named_types: dict[str, str] = field(default_factory=dict)


def shorten_import_path(path: str) -> str:
    """Shorten an import path, for example `k8s.io/api/core/v1` to `core/v1`."""
    return re.sub(r"^k8s\.io/[\w-]+/(pkg/)?(apis/|api/|util/)?", "", path)


def read_package(directory: Path, path: str) -> GoPackage:
    """Read the types of the Go package in ``directory``, whose import path is ``path``.

    Tests and generated files are skipped. Types from other packages are qualified with the short path of their package.
    """
    package = GoPackage(shorten_import_path(path))
    for file in sorted(directory.glob("*.go")):
        if file.name.endswith(("_test.go", ".pb.go")) or file.name.startswith("zz_"):
            continue
        text = file.read_text(encoding="utf-8")
        if group := _GROUP.search(text):
            package.group = group[1]
        imports = {alias or name.rpartition("/")[2]: shorten_import_path(name) for alias, name in _IMPORT.findall(text)}

        for name, body in _STRUCT.findall(text):
            package.structs[name] = [
                (_qualify(go_type, imports), *_extract_tags(field_name, tags))
                for field_name, go_type, tags in _FIELD.findall(body)
            ]
        package.named_types |= {name: _qualify(go_type, imports) for name, go_type in _NAMED_TYPE.findall(text)}
    return package


def _qualify(go_type: str, imports: Mapping[str, str]) -> str:
    """Replace each import alias in a Go type with the short path of the imported package."""
    return re.sub(r"(\w+)\.(\w+)", lambda match: f"{imports.get(match[1], match[1])}.{match[2]}", go_type)


def _extract_tags(name: str, text: str) -> tuple[str, str]:
    """Return a field's JSON tag and protobuf tag. A field without a JSON tag uses its Go name."""
    json, protobuf = _JSON.search(text), _PROTOBUF.search(text)
    return json[1] if json else name, protobuf[1] if protobuf else ""


class TableBuilder:
    """A converter from Go packages to the schema table, which describes each field as `NUMBER NAME FLAGS TYPE`."""

    def __init__(self, packages: Mapping[str, GoPackage]) -> None:
        self._packages = packages

    def build(self) -> tuple[dict[str, dict[int, str]], dict[str, str]]:
        """Return each struct's fields by protobuf number, and the struct name of each `APIVERSION KIND`."""
        structs, kinds = dict[str, dict[int, str]](), dict[str, str]()
        for package in self._packages.values():
            version = package.path.rpartition("/")[2]
            for name, fields in package.structs.items():
                struct = f"{package.path}.{name}"
                structs[struct] = dict(self._fields(package, fields))
                has_type_meta = any(go_type.endswith("meta/v1.TypeMeta") for go_type, _, _ in fields)
                if (
                    has_type_meta
                    and package.group is not None
                    and structs[struct].get(1, "").endswith("meta/v1.ObjectMeta")
                ):
                    kinds[f"{package.group}/{version} {name}".removeprefix("/")] = struct
        return structs, kinds

    def _fields(self, package: GoPackage, fields: list[tuple[str, str, str]]) -> Iterator[tuple[int, str]]:
        for go_type, json_tag, protobuf_tag in fields:
            if protobuf_tag in ("", "-"):
                continue
            _, number, label, *_ = protobuf_tag.split(",")
            name, *options = json_tag.split(",")
            flags = "".join(
                flag
                for flag, is_set in (
                    ("o", "omitempty" in options),
                    ("z", "omitzero" in options),
                    ("p", go_type.startswith("*")),
                    ("i", "inline" in options),
                )
                if is_set
            )
            yield int(number), f"{number} {name or '-'} {flags or '-'} {self._type(package, go_type, label == 'rep')}"

    def _type(self, package: GoPackage, go_type: str, is_repeated: bool) -> str:
        """Return the table's notation for a Go type: `[]TYPE`, `map TYPE`, `items TYPE`, a scalar or a struct name."""
        go_type = go_type.removeprefix("*")
        if go_type in _SCALAR_TYPES:
            return _SCALAR_TYPES[go_type]
        if go_type.startswith("[]"):
            return f"[]{self._type(package, go_type[2:], is_repeated=False)}"
        if go_type.startswith("map["):
            return f"map {self._type(package, go_type.partition(']')[2], is_repeated=False)}"
        package_path, _, name = go_type.rpartition(".")
        owner = self._packages.get(package_path) if package_path else package
        if owner and name in owner.named_types:
            underlying = self._type(owner, owner.named_types[name], is_repeated)
            return f"{ITEMS} {underlying[2:]}" if underlying.startswith("[]") and not is_repeated else underlying
        return f"{owner.path if owner else package_path}.{name}"
