"""Type the commands of docs/quick-start.md into the demo's shell, and compare their output with the page's.

systemd and rclone are stand-ins there, so the upload does not leave its host.
"""

from pathlib import Path

import pytest

from tests.integration.demo.visitor import assert_sample, greeting_commands, visit
from tools.docs import markdown

pytestmark = pytest.mark.full

PAGE = markdown.ROOT / "docs/quick-start.md"
NOT_RUN = {"pipx install --python python3.15 ."}
"""The demo's laptop has no package index. `make e2e` installs the wheel."""


def test_quick_start_runs_as_printed(directory: Path) -> None:
    page = markdown.read(PAGE)
    with visit(directory, "--keys", "200", "--healthy") as visitor:
        (first,) = greeting_commands(visitor.wait_for_shell())
        assert first in page.splitlines()
        visitor.cluster = "prod-1"
        output = ""
        for block in markdown.blocks(page):
            if block.language == "sh":
                for command in block.lines:
                    if command not in NOT_RUN:
                        output = visitor.run(command)
            else:
                assert_sample(block.text, output)
        assert ".db.age" in visitor.run("ssh master-1 ls store/prod-1")
        visitor.leave()
