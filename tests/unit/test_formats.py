"""A damaged stored file is refused with little memory, whichever of its parts has grown."""

import json

import pytest

from orchestrator.core.model.plan import parse_plan
from orchestrator.formats import FormatError, load_stored
from tests.support import builders


@pytest.mark.parametrize("item", [b"{}", b"[]", b"0", b'"ab"', b'{"a":{}}', b'{"name":""}'])
def test_file_of_nearly_empty_values_is_refused_before_it_is_parsed(item):
    text = b'{"format":1,"hosts":[' + (item + b",") * (24_000_000 // (len(item) + 1)) + item + b"]}"
    with pytest.raises(FormatError, match="more values than a file of its size"):
        load_stored(text, 1)


@pytest.mark.parametrize(
    "part",
    [
        {"phases": [{}] * 100},
        {"files": dict.fromkeys(map(str, range(100)), 0)},
        {"key_fingerprints": {"master-1": [{}] * 100}},
    ],
)
def test_only_the_first_invalid_item_gets_an_error(part):
    document = json.loads(builders.plan().text) | part
    with pytest.raises(FormatError, match="damaged") as raised:
        parse_plan(json.dumps(document).encode())
    assert raised.value.__cause__.error_count() < 10
