"""Every variable of an included file is global, so one file could overwrite what another still needs."""

import re

from orchestrator.adapters.templates import read_templates
from orchestrator.core.scripts import FUNCTION_TEMPLATES, SCRIPT_DIR, Scripts
from tests.support.shell_variables import LeakFinder

SHARED_ON_PURPOSE = re.compile(
    r"\$share_limit_s of|\$fetch_s of .*/fetch.sh|\$ready of .*/readyz.sh|\$code of .*/is_quiet.sh"
)


def test_no_file_overwrites_a_variable_of_another() -> None:
    templates = {name: re.sub(r"{{ .*? }}|{%-? (?!include).*?%}", "", text) for name, text in read_templates().items()}
    finder = LeakFinder(templates)
    for name in Scripts(templates):
        finder.follow(SCRIPT_DIR + name)
    for name in ("backup", "verify", "wal"):
        finder.follow(f"units/{name}.sh")
    finder.follow(*FUNCTION_TEMPLATES)
    for name in ("relay.sh", "by-hand/step.sh", "by-hand/check.sh"):
        finder.follow(*FUNCTION_TEMPLATES, name)
    assert [leak for leak in sorted(finder.leaks) if not SHARED_ON_PURPOSE.search(leak)] == []
    assert finder.leaks, "the variables that are shared on purpose show that the finder works"
