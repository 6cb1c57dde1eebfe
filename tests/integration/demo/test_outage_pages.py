"""The samples of the pages on a restore come from one outage, in which the operator types the pages' commands."""

import pytest

from tests.integration.demo.visitor import assert_sample, greeting_commands, visit
from tools.docs import markdown

pytestmark = pytest.mark.full
RESTORE = "orchestrator restore -i prod-1.yml --snapshot backup.db"


def test_the_pages_show_what_their_commands_print(directory):
    with visit(directory, "--keys", "2000", "--yourself") as visitor:
        (init,) = greeting_commands(visitor.wait_for_shell())
        visitor.cluster = "prod-1"
        visitor.run(f"cp ../snapshot.db backup.db && {init.partition(' --name')[0]} --name prod-1 -o prod-1.yml")
        plan = visitor.run("orchestrator plan -i prod-1.yml --snapshot backup.db")
        visitor.interrupt(RESTORE, "keep")
        abort = visitor.run("orchestrator abort -i prod-1.yml")
        result = visitor.run(f"{RESTORE} --at end")
        runs = visitor.run("orchestrator runs -i prod-1.yml")
        rollback = visitor.run("orchestrator rollback -i prod-1.yml --override old-quorum")
        visitor.leave()
    print(plan, abort, result, runs, rollback)  # `pytest -rP` shows new samples
    assert "stay down" in " ".join(rollback.split()), "if the copy fails, the old data is moved back without a prompt"

    outputs = {"restore": [plan, result], "rollback": [abort, rollback], "resume": [runs]}
    for page, printed in outputs.items():
        blocks = markdown.blocks(markdown.read(markdown.ROOT / f"docs/{page}.md"))
        for block, output in zip(blocks, printed, strict=True):
            assert_sample(block.text, output.replace(str(directory / "laptop"), "/home/ops"))
