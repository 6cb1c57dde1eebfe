"""Write YAML for kubectl.

A loop feeds events to libyaml's emitter. That is many times as fast as `yaml.dump`, and has no limit on the depth.
"""

import re
from collections.abc import Iterator
from functools import lru_cache

import yaml
from yaml.representer import SafeRepresenter
from yaml.resolver import Resolver

_FAST_DUMPER = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
_RESOLVER = Resolver()
_TEXT_TAG = "tag:yaml.org,2002:str"
_NEEDS_QUOTES = re.compile(r"^([-+._]*[0-9].*|[yn]|[-+]?\.(inf|nan))\Z|[\x85\u2028\u2029]", re.IGNORECASE)
"""Matches strings that PyYAML may leave unquoted, but that kubectl would then misread.

kubectl would take them for a number or a bool (`08`, `1e3`, `y`), or would change their line breaks.
Source: go.yaml.in/yaml/v2, resolve.go.
"""
_BEYOND_LIBYAML = re.compile("[\ud800-\udfff\U00010000-\U0010ffff]")
"""libyaml rejects half a surrogate pair, and turns a whole file into one quoted line if it has an emoji."""
_MAPPING_START = yaml.MappingStartEvent(None, None, implicit=True, flow_style=False)
_SEQUENCE_START = yaml.SequenceStartEvent(None, None, implicit=True, flow_style=False)
_MAPPING_END = yaml.MappingEndEvent()
_SEQUENCE_END = yaml.SequenceEndEvent()


def write_yaml(value: object) -> str:
    """Return the value as a YAML document with sorted keys. kubectl parses the document back to the same value."""
    content = list(_events(value))
    texts = "".join(event.value for event in content if isinstance(event, yaml.ScalarEvent))
    dumper = yaml.SafeDumper if _BEYOND_LIBYAML.search(texts) else _FAST_DUMPER
    events = [yaml.StreamStartEvent(), yaml.DocumentStartEvent(), *content]
    events += [yaml.DocumentEndEvent(), yaml.StreamEndEvent()]
    text: str = yaml.emit(events, Dumper=dumper, allow_unicode=True, width=1_000_000)
    return text


def _events(value: object) -> Iterator[yaml.Event]:
    pending = [value]  # in reverse order
    while pending:
        item = pending.pop()
        if isinstance(item, str):
            yield _text_event(item)
        elif isinstance(item, dict):
            yield _MAPPING_START
            pending.append(_MAPPING_END)
            for key in sorted(item, key=str, reverse=True):
                pending += (item[key], key)
        elif isinstance(item, list | tuple):
            yield _SEQUENCE_START
            pending.append(_SEQUENCE_END)
            pending += reversed(item)
        elif isinstance(item, yaml.Event):
            yield item
        else:
            node = SafeRepresenter().represent_data(item)
            assert isinstance(node, yaml.ScalarNode)
            yield _scalar_event(node.tag, node.value, node.style)


@lru_cache(maxsize=8192)
def _text_event(text: str) -> yaml.ScalarEvent:
    """Write a text of several lines in block style, as kubectl does."""
    style = None
    if _NEEDS_QUOTES.search(text):
        style = '"'
    elif "\n" in text:
        style = "|"
    return _scalar_event(_TEXT_TAG, text, style)


def _scalar_event(tag: str, text: str, style: str | None) -> yaml.ScalarEvent:
    """Tell the emitter whether the text has the right type without quotes, and with them."""
    plain_tag = _RESOLVER.resolve(yaml.ScalarNode, text, (True, False))
    return yaml.ScalarEvent(None, tag, (plain_tag == tag, tag == _TEXT_TAG), text, style=style)
