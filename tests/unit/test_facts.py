"""The facts that host scripts print are those that modules read."""

import ast
import re
from fnmatch import fnmatchcase
from pathlib import Path

from tests.support.fact_names import READERS, facts_read_by
from tests.unit.source import calls_of

SCRIPTS = Path(__file__).parents[2] / "templates" / "host"

_COMMENT = re.compile(r"(^|\s)#\s.*$", re.MULTILINE)
_PRINTED = re.compile(r"""(?<![\w."'-])(?:begin_fact|fact) +("[^"\n]+"|[\w:$]+)""")
_FILLED_IN = re.compile(r"\$\{[^}]*\}|\$\w+?(?=_|\W|$)")


def test_modules_read_the_facts_that_scripts_print() -> None:
    read = {name for module in READERS for name in facts_read_by(module)}
    assert read == {name for names in _printed().values() for name in names}


def test_services_are_printed_under_the_names_that_are_read() -> None:
    printed = {name for text in _texts().values() for name in re.findall(r"\bunit_facts (\w+) ", text)}
    read = {call.args[0].value for _, _, call in calls_of("read_service") if isinstance(call.args[0], ast.Constant)}
    assert printed == read != set()


def test_wildcard_facts_do_not_overlap_plain_facts() -> None:
    patterns = {name for names in _printed().values() for name in names if "*" in name}
    pods = {"static_pod_*", "moved_pod_*", "pod_config_*", "rendered_*"}
    wal = {f"wal_{part}_*" for part in ("directory", "files", "begun", "head", "tail", "images")}
    assert patterns == {"*_unit", "*_environment_*", "file:*", *pods, *wal}
    plain = {name for names in _printed().values() for name in names} - patterns
    assert not [name for name in plain for pattern in patterns if fnmatchcase(name, pattern)]


def _texts() -> dict[str, str]:
    return {
        str(path.relative_to(SCRIPTS)): _COMMENT.sub("", path.read_text()) for path in sorted(SCRIPTS.rglob("*.sh"))
    }


def _printed() -> dict[str, set[str]]:
    """Return the fact names by script, with ``*`` for variable parts. facts.sh only prints for its callers."""
    return {
        file: {_FILLED_IN.sub("*", name.strip('"')) for name in _PRINTED.findall(text)}
        for file, text in _texts().items()
        if file != "lib/facts/facts.sh"
    }
