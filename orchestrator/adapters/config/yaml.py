"""YAML as a `MarkedDocument`: strict, and with the place of every value (PyYAML).

PyYAML's constructors keep the last of two equal keys, guess the types of scalars and build objects from tags. So
only its composer is used: it returns nodes with their marks, and `_Reader` turns these into values.
"""

import re

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from orchestrator.core.inventory.document import Fault, Mark, MarkedDocument, Path, Scalar, dotted

_TAG = "tag:yaml.org,2002:"
_KNOWN_TAGS = {"str", "int", "float", "bool", "null", "timestamp", "map", "seq", "merge", "value"}
# An inventory of 1,000 hosts has about 10,000 nodes; aliases of aliases can expand to billions.
_MOST_NODES = 200_000
_MOST_LEVELS = 100
_TOO_MANY = f"exceeds the limit of {_MOST_NODES:,} values, counting each alias as its content"
_TOO_DEEP = f"exceeds the limit of {_MOST_LEVELS} levels; an alias may be inside its own anchor"
# Python's loader words its errors better, but takes about a second for this many characters.
_LONGEST_REREAD = 100_000
_FAST_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_EMPTY = "the file is empty; start with a copy of inventories/kublr-minimal.yml"
_MISREAD = re.compile(r"^([-+._]*[0-9].*|[yn]|[-+]?\.(inf|nan))\Z|[\x85\u2028\u2029]", re.IGNORECASE)
"""Text that PyYAML may leave without quotes, and that kubectl then reads as a number, as a bool, or with other line
breaks: `08`, `1e3`, `y`. Source: go.yaml.in/yaml/v2, resolve.go."""


class _LimitError(Exception):
    """A document is larger or deeper than any that a person writes."""


def read_yaml(text: str, *, as_ansible: bool = False) -> MarkedDocument:
    """Read the one document of ``text``. Faults are in its ``faults``; this never raises.

    ``as_ansible`` follows Ansible's rules: a file may be empty, the last of two equal keys wins, and a value with the
    tag `!vault` or `!unsafe` is its text.
    """
    reader = _Reader(as_ansible=as_ansible)
    try:
        node = _compose(text)
        if node is None:
            return MarkedDocument(None) if as_ansible else _unreadable(Mark(1, 1), _EMPTY)
        data = reader.value(node, ())
    except _LimitError as error:
        return _unreadable(Mark(1, 1), str(error))
    except yaml.MarkedYAMLError as error:
        return _unreadable(_mark(error.problem_mark or error.context_mark), _problem(error))
    except yaml.reader.ReaderError as error:
        before = text[: error.position]
        mark = Mark(before.count("\n") + 1, error.position - (before.rfind("\n") + 1) + 1)
        return _unreadable(mark, f"character U+{error.character:04X} is not allowed in YAML")
    except RecursionError:
        return _unreadable(Mark(1, 1), _TOO_DEEP)
    return MarkedDocument(data, reader.keys, reader.values, tuple(reader.faults))


def _compose(text: str) -> Node | None:
    """Compose the document in C, ten times as fast as in Python. Faults are read again: Python's loader names them."""
    try:
        _check_size(text)
        node: Node | None = yaml.compose(text, Loader=_FAST_LOADER)
    except yaml.YAMLError:
        if len(text) > _LONGEST_REREAD:
            raise
        node = yaml.compose(text, Loader=yaml.SafeLoader)
    return node


def _check_size(text: str) -> None:
    """Check the limits before composing, which recurses in C without a limit. Raises _LimitError or YAMLError."""
    nodes = 0
    sizes: dict[str | None, int] = {}  # by anchor
    open_collections: list[tuple[str | None, int]] = []
    for event in yaml.parse(text, Loader=_FAST_LOADER):
        if isinstance(event, yaml.CollectionStartEvent):
            open_collections.append((event.anchor, nodes))
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, start = open_collections.pop()
            sizes[anchor] = nodes - start
        nodes += sizes.get(event.anchor, 1) if isinstance(event, yaml.AliasEvent) else isinstance(event, yaml.NodeEvent)
        if nodes > _MOST_NODES or len(open_collections) > _MOST_LEVELS:
            raise _LimitError(_TOO_MANY if nodes > _MOST_NODES else _TOO_DEEP)


class _Reader:
    """Turns nodes into values, and records the place and the faults of each."""

    def __init__(self, *, as_ansible: bool) -> None:
        self._as_ansible = as_ansible
        self.keys: dict[Path, Mark] = {}
        self.values: dict[Path, Mark] = {}
        self.faults: list[Fault] = []
        self._nodes = 0

    def value(self, node: Node, path: Path) -> object:
        """Return a dict, list, Scalar or None; of two equal keys the first. Raises _LimitError."""
        self._count()
        if len(path) > _MOST_LEVELS:
            raise _LimitError(_TOO_DEEP)
        self.values[path] = _mark(node.start_mark)
        kind = node.tag.removeprefix(_TAG)
        if kind not in _KNOWN_TAGS and not (self._as_ansible and kind in ("!vault", "!unsafe")):
            self._fault(node, path, f"the tag {node.tag} is not supported; write the plain value")
        elif isinstance(node, MappingNode):
            return self._mapping(node, path)
        elif isinstance(node, SequenceNode):
            return [self.value(item, (*path, index)) for index, item in enumerate(node.value)]
        elif isinstance(node, ScalarNode) and kind != "null":
            return _scalar(node)
        return None

    def _mapping(self, node: MappingNode, path: Path) -> dict[str, object]:
        values: dict[str, object] = {}
        for key, value in self._entries(node, path).values():
            below = (*path, key.value)
            self.keys[below] = _mark(key.start_mark)
            values[_scalar(key)] = self.value(value, below)
        return values

    def _entries(self, node: MappingNode, path: Path) -> dict[str, tuple[ScalarNode, Node]]:
        """Return a mapping's own entries, and those of ``<<`` whose keys it does not have."""
        self._count()
        own: dict[str, tuple[ScalarNode, Node]] = {}
        merged: dict[str, tuple[ScalarNode, Node]] = {}
        for key, value in node.value:
            if key.tag == f"{_TAG}merge":
                for source in value.value if isinstance(value, SequenceNode) else [value]:
                    if isinstance(source, MappingNode):
                        merged = self._entries(source, path) | merged
                    else:
                        self._fault(source, path, "<< expects the alias of a mapping")
            elif not isinstance(key, ScalarNode):
                self._fault(key, path, "a key must be a plain word")
            elif key.value in own and not self._as_ansible:
                first = _mark(own[key.value][0].start_mark)
                text = f"duplicate key; the first is at {first.line}:{first.column}"
                self._fault(key, (*path, key.value), text)
            else:
                own[key.value] = (key, value)
        return merged | own

    def _count(self) -> None:
        self._nodes += 1
        if self._nodes > _MOST_NODES:
            raise _LimitError(_TOO_MANY)

    def _fault(self, node: Node, path: Path, text: str) -> None:
        self.faults.append(Fault(_mark(node.start_mark), dotted(path), text))


def _unreadable(mark: Mark, text: str) -> MarkedDocument:
    return MarkedDocument(None, faults=(Fault(mark, "", text),))


def _scalar(node: ScalarNode) -> Scalar:
    return Scalar(node.value, node.tag.removeprefix(_TAG) if not node.style else "str")


def _mark(mark: yaml.Mark | None) -> Mark:
    return Mark(mark.line + 1, mark.column + 1) if mark else Mark(1, 1)


def _problem(error: yaml.MarkedYAMLError) -> str:
    if error.problem == "but found another document":
        return "second document: an inventory must be one document"
    return "not YAML: " + ", ".join(part for part in (error.context, error.problem) if part)


class _Dumper(yaml.SafeDumper):
    """Writes text of several lines as a block, as kubectl does."""


def _text(dumper: _Dumper, text: str) -> yaml.ScalarNode:
    style = '"' if _MISREAD.search(text) else "|" if "\n" in text else None
    return dumper.represent_scalar(f"{_TAG}str", text, style=style)


_Dumper.add_representer(str, _text)


def write_yaml(value: object) -> str:
    """Return one document that kubectl reads as this value, with its keys in the order of the alphabet."""
    text: str = yaml.dump(value, Dumper=_Dumper, allow_unicode=True, default_flow_style=False, width=1_000_000)
    return text
