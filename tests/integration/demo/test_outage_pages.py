"""The operator types the commands of the pages on an outage into the demo.

`make docs-pictures` takes the samples of a restore and its undo from a real cluster. The others come from here.
"""

import time

import pytest

from tests.integration.demo.visitor import WITHIN_S, assert_sample, greeting_commands, visit
from tools.docs import markdown

pytestmark = pytest.mark.full
RESTORE = "orchestrator restore -i prod-1.yml --snapshot backup.db"
CHECK = "orchestrator check -i prod-1.yml"
MOVE_AWAY = (
    "systemctl stop kublr kublr-kubelet && docker ps -q | xargs docker stop -t 0"
    " && mv /etc/kubernetes/manifests /etc/kubernetes/manifests.off && mv /mnt/master-pd/etcd /mnt/master-pd/etcd.old"
)


def test_the_pages_show_what_their_commands_print(directory):
    with visit(directory, "--keys", "2000", "--yourself") as visitor:
        (init,) = greeting_commands(visitor.wait_for_shell())
        visitor.cluster = "prod-1"
        visitor.run(f"cp ../snapshot.db backup.db && {init.partition(' --name')[0]} --name prod-1 -o prod-1.yml")
        visitor.run("orchestrator plan -i prod-1.yml --snapshot backup.db")
        visitor.interrupt(RESTORE, "keep")
        visitor.run("orchestrator abort -i prod-1.yml")
        visitor.run(f"{RESTORE} --at end")
        runs = visitor.run("orchestrator runs -i prod-1.yml")
        rollback = visitor.run("orchestrator rollback -i prod-1.yml --override old-quorum")
        visitor.leave()
    print(runs)  # `pytest -rP` shows new samples
    assert "stay down" in " ".join(rollback.split()), "if the copy fails, the old data is moved back without a prompt"
    assert_samples("resume", [runs], directory)


def test_the_page_on_check_shows_what_it_prints(directory):
    with visit(directory, "--keys", "200", "--healthy") as visitor:
        (init,) = greeting_commands(visitor.wait_for_shell())
        visitor.run(init)
        visitor.run("ssh master-2 'systemctl mask kublr-kubelet && systemctl stop kublr-kubelet'")
        masked = check_until(visitor, "is masked")
        visitor.run("ssh master-2 'systemctl unmask kublr-kubelet && systemctl start kublr-kubelet'")
        visitor.run("ip link set cable1 down && ip link set cable2 down")
        power_cut = check_until(visitor, "etcd has no quorum")
        visitor.run("ip link set cable1 up && ip link set cable2 up")
        for master in ("master-1", "master-2", "master-3"):
            visitor.run(f"ssh {master} '{MOVE_AWAY}'")
        unfinished = check_until(visitor, "etcd has no quorum")
        visitor.leave()
    print(power_cut, masked, unfinished)
    # The demo's stand-in for an API server cannot confirm the control plane.
    healthy = (markdown.ROOT / "tests/unit/core/report/golden/check-80.txt").read_text()

    assert_samples("check", [power_cut, masked, unfinished, healthy], directory)


def check_until(visitor, words):
    """The members need a moment to notice a change."""
    deadline = time.monotonic() + WITHIN_S
    while True:
        output = visitor.type(CHECK)
        if words in " ".join(output.split()):
            return output
        assert time.monotonic() < deadline, output


def assert_samples(page, outputs, directory):
    blocks = markdown.blocks(markdown.read(markdown.ROOT / f"docs/{page}.md"))
    for block, output in zip(blocks, outputs, strict=True):
        assert_sample(block.text, output.replace(str(directory / "laptop"), "/home/ops"))
