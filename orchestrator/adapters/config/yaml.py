"""Read YAML strictly, recording the line and column of every value.

PyYAML's constructors keep the last of two duplicate keys, guess the types of scalars and build objects from tags.
This module therefore uses only PyYAML's composer, which returns a tree of nodes with their positions (marks).
`_Reader` turns those nodes into the values of a `MarkedDocument`.
"""

import re

import yaml
from yaml import MappingNode, Node, ScalarNode, SequenceNode

from orchestrator.core.inventory.document import MAX_CHARACTERS, Fault, Mark, MarkedDocument, Path, Scalar, format_path
from orchestrator.core.yaml_limits import (
    FAST_LOADER,
    MAX_DEPTH,
    SizeLimit,
    TooDeepError,
    TooLargeError,
    check_documents,
)

_TAG_PREFIX = "tag:yaml.org,2002:"
_KNOWN_TAGS = {"str", "int", "float", "bool", "null", "timestamp", "map", "seq", "merge", "value"}
# An inventory of 1,000 hosts has about 10,000 nodes; aliases of aliases can expand to billions.
_MAX_NODES = 200_000
_SIZE_LIMIT = SizeLimit(per_value=1, per_character=0, max_size=_MAX_NODES)
_TOO_MANY = f"exceeds the limit of {_MAX_NODES:,} values once its aliases are expanded"
_TOO_LONG = f"exceeds the limit of {MAX_CHARACTERS:,} characters once its aliases and paths are expanded"
_TOO_DEEP = f"exceeds the limit of {MAX_DEPTH} levels; check for an alias inside the block that it refers to"
# An invalid document up to this size is parsed again for a better error message, which takes up to about a second.
_MAX_REPARSE_CHARACTERS = 100_000
_INVISIBLE = re.compile("[\xa0\u2000-\u200f\u202f\u205f\u2060\u3000\ufeff]")


class _LimitError(Exception):
    """A document is larger or more deeply nested than any hand-written one."""


def read_yaml(text: str, *, as_ansible: bool = False) -> MarkedDocument:
    """Parse a single YAML document. Errors are never raised; they are listed in the result's ``faults``.

    With ``as_ansible``, Ansible's rules apply: a file may be empty, the last of two duplicate keys wins, and a value
    tagged `!vault` or `!unsafe` is read as plain text.
    """
    reader = _Reader(as_ansible=as_ansible)
    try:
        node = _compose(text)
        if node is None:
            return MarkedDocument(None) if as_ansible else _failed_document(Mark(1, 1), "the file is empty")
        data = reader.value(node, ())
    except _LimitError as error:
        return _failed_document(Mark(1, 1), str(error))
    except yaml.MarkedYAMLError as error:
        return _failed_document(_mark(error.problem_mark or error.context_mark), _describe_error(error, text))
    except yaml.reader.ReaderError as error:
        before = text[: error.position]
        mark = Mark(before.count("\n") + 1, error.position - (before.rfind("\n") + 1) + 1)
        return _failed_document(mark, f"character U+{error.character:04X} is not allowed in YAML")
    except TooLargeError:
        return _failed_document(Mark(1, 1), _TOO_MANY)
    except TooDeepError, RecursionError:
        return _failed_document(Mark(1, 1), _TOO_DEEP)
    return MarkedDocument(data, reader.keys, reader.values, tuple(reader.faults))


def _compose(text: str) -> Node | None:
    """Compose the document. An invalid one is parsed again with the Python loader, whose errors are better."""
    try:
        next(check_documents(text, _SIZE_LIMIT), None)  # the composer refuses a second document without reading it
        node: Node | None = yaml.compose(text, Loader=FAST_LOADER)
    except yaml.YAMLError:
        if len(text) > _MAX_REPARSE_CHARACTERS:
            raise
        node = yaml.compose(text, Loader=yaml.SafeLoader)
    return node


class _Reader:
    """Converts YAML nodes to values, and records their positions and any mistakes.

    Attributes:
        keys: The position of each mapping key, by its path in the document.
        values: The position of each value, by its path in the document.
    """

    def __init__(self, *, as_ansible: bool) -> None:
        self._as_ansible = as_ansible
        self.keys: dict[Path, Mark] = {}
        self.values: dict[Path, Mark] = {}
        self.faults: list[Fault] = []
        self._node_count = 0
        self._character_count = 0

    def value(self, node: Node, path: Path) -> object:
        """Convert a node to a dict, list, Scalar or None. Raises _LimitError."""
        self._count_node()
        if len(path) > MAX_DEPTH:
            raise _LimitError(_TOO_DEEP)
        self.values[path] = _mark(node.start_mark)
        self._count_characters(sum(len(key) for key in path if isinstance(key, str)))  # any fault here repeats the path
        kind = node.tag.removeprefix(_TAG_PREFIX)
        if kind not in _KNOWN_TAGS and not (self._as_ansible and kind in ("!vault", "!unsafe")):
            self._add_fault(node, path, f"the tag {node.tag} is not supported; write the plain value")
        elif isinstance(node, MappingNode):
            return self._mapping(node, path)
        elif isinstance(node, SequenceNode):
            return [self.value(item, (*path, index)) for index, item in enumerate(node.value)]
        elif isinstance(node, ScalarNode) and kind != "null":
            return self._scalar(node)
        return None

    def _mapping(self, node: MappingNode, path: Path) -> dict[str, object]:
        values: dict[str, object] = {}
        for key, value in self._entries(node, path).values():
            child_path = (*path, key.value)
            self.keys[child_path] = _mark(key.start_mark)
            values[self._scalar(key)] = self.value(value, child_path)
        return values

    def _entries(self, node: MappingNode, path: Path) -> dict[str, tuple[ScalarNode, Node]]:
        """Return a mapping's entries, including those merged in with ``<<``. Its own entries override merged ones.

        A duplicate key is recorded as a fault, and its first value is kept. Under Ansible's rules, the last value wins.
        """
        self._count_node()
        own: dict[str, tuple[ScalarNode, Node]] = {}
        merged: dict[str, tuple[ScalarNode, Node]] = {}
        for key, value in node.value:
            if key.tag == f"{_TAG_PREFIX}merge":
                for source in value.value if isinstance(value, SequenceNode) else [value]:
                    if isinstance(source, MappingNode):
                        merged = self._entries(source, path) | merged
                    else:
                        self._add_fault(source, path, "<< expects the alias of a mapping")
            elif not isinstance(key, ScalarNode):
                self._add_fault(key, path, "a key must be a plain word")
            elif key.value in own and not self._as_ansible:
                first = _mark(own[key.value][0].start_mark)
                text = f"duplicate key; the first is at {first.line}:{first.column}"
                self._add_fault(key, (*path, key.value), text)
            else:
                own[key.value] = (key, value)
        return merged | own

    def _scalar(self, node: ScalarNode) -> Scalar:
        """Each use of an alias makes a copy of its text."""
        self._count_characters(len(node.value))
        return Scalar(node.value, node.tag.removeprefix(_TAG_PREFIX) if not node.style else "str")

    def _count_characters(self, count: int) -> None:
        self._character_count += count
        if self._character_count > MAX_CHARACTERS:
            raise _LimitError(_TOO_LONG)

    def _count_node(self) -> None:
        self._node_count += 1
        if self._node_count > _MAX_NODES:
            raise _LimitError(_TOO_MANY)

    def _add_fault(self, node: Node, path: Path, text: str) -> None:
        fault = Fault(_mark(node.start_mark), format_path(path), text)
        self._count_characters(len(fault.path) + len(fault.text))
        self.faults.append(fault)


def _failed_document(mark: Mark, text: str) -> MarkedDocument:
    return MarkedDocument(None, faults=(Fault(mark, "", text),))


def _mark(mark: yaml.Mark | None) -> Mark:
    return Mark(mark.line + 1, mark.column + 1) if mark else Mark(1, 1)


def _describe_error(error: yaml.MarkedYAMLError, text: str) -> str:
    if error.problem == "but found another document":
        return "second document: the file must be one document"
    hint = "; indent with spaces, not with a tab" if r"'\t'" in (error.problem or "") else ""
    last = _mark(error.problem_mark).line
    first = max(1, last - 1)  # the parser often notices a fault only on the next line
    for number, line in enumerate(text.split("\n")[first - 1 : last], first):
        if found := _INVISIBLE.search(line):
            hint += f"; line {number} has the invisible character U+{ord(found[0]):04X}: type that line again"
    return "not YAML: " + ", ".join(part for part in (error.context, error.problem) if part) + hint
