"""Whatever the operator may copy stays on one line."""

import io

import pytest
from rich.console import Console

from orchestrator.adapters.screen.layout import print_labelled, print_text


@pytest.mark.parametrize(
    "whole",
    [
        "`snapshot inspect`",
        "--override quorum-healthy",
        "systemctl start kubelet.service",
        "ETCDCTL_API=3 etcdctl member remove 8d5f",
        "/home/ana/my old backups/etcd.db",
        "'/backups/last night.db'",
    ],
)
def test_command_or_path_is_never_wrapped(whole):
    for width in range(42, 80, 3):
        console, text = Console(file=io.StringIO(), width=width), f"some words that come first: {whole}; and some more"
        print_text(console, text, "error: ")
        print_labelled(console, (("label", text),))
        lines = console.file.getvalue().splitlines()
        assert sum(whole in line for line in lines) == 2
        assert max(map(len, lines)) <= width
