"""Every layout fits the terminal, and keeps words, paths and commands whole."""

import io
from random import Random

import pytest
from rich.console import Console

from orchestrator.adapters.screen.errors import print_error_text
from orchestrator.adapters.screen.layout import (
    print_columns,
    print_heading,
    print_labelled,
    print_lines,
    print_next_command,
    print_numbers,
    print_pairs,
    print_preformatted,
    print_rows,
    print_text,
    print_warning,
    print_whole,
)
from orchestrator.adapters.screen.reporters import UNWRAPPED_WIDTH
from orchestrator.core.text import ShellLine
from orchestrator.errors import RefusedError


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
        print_lines(console, (f"  {text}",))
        print_rows(console, (("NAME", "WHAT"), ("prod-1", text)))
        lines = console.file.getvalue().splitlines()
        assert sum(whole in line for line in lines) == 4
        assert max(map(len, lines)) <= width


def random_table(random: Random, width: int) -> list[list[str]]:
    """Return a header, and rows of names, paths and sentences. Each word alone fits the terminal."""

    def word(longest: int) -> str:
        return "".join(random.choices("abc-.", k=random.randint(1, longest)))

    def cell() -> str:
        sentence = " ".join(word(12) for _ in range(random.randint(2, 12)))
        return random.choice(["", word(8), word(width), sentence, f"/{word(width - 2)}: {sentence};"])

    header = [word(10) for _ in range(random.randint(2, 8))]
    return [header, *([cell() for _ in header] for _ in range(3))]


def as_lines(table: list[list[str]]) -> list[str]:
    return [f"  {' '.join(row)}" for row in table]


LAYOUTS = {
    "rows": print_rows,
    "numbers": lambda console, table: print_rows(console, table, has_numbers=True),
    "columns": print_columns,
    "pairs": lambda console, table: print_pairs(console, tuple(zip(table[0], table[1], strict=True))),
    "lines": lambda console, table: print_lines(console, as_lines(table)),
    "heading": lambda console, table: print_heading(console, " ".join(table[1])),
    "warning": lambda console, table: print_warning(console, " ".join(table[1])),
    "error": lambda console, table: print_error_text(console, RefusedError("\n".join(as_lines(table)))),
}


@pytest.mark.parametrize("name", LAYOUTS)
def test_generated_text_fits_and_keeps_every_word(name, printed):
    for seed, width in enumerate([*range(40, 140, 10), *[80] * 10]):
        table = random_table(Random(seed), width)
        text = printed(LAYOUTS[name], table, width=width)
        unwrapped = printed(LAYOUTS[name], table, width=UNWRAPPED_WIDTH)
        assert max(map(len, text.splitlines())) <= width, text
        assert sorted(text.split()) == sorted(unwrapped.split()), text


def test_table_in_a_pipe_has_one_line_for_each_row(printed):
    table = random_table(Random(1), 200)
    assert len(printed(print_rows, table, width=UNWRAPPED_WIDTH).splitlines()) == len(table)


def test_path_wider_than_the_terminal_can_be_copied(printed):
    path = "/long-name" * 12
    assert path in printed(print_rows, (("NAME", "WHAT"), ("prod-1", f"{path} is intact")))


def test_sentence_after_a_command_is_wrapped(printed):
    text = printed(print_text, "For the cause, see journalctl -u etcd. It has" + " many words" * 10)
    assert max(map(len, text.splitlines())) <= 80


def test_numbers_that_do_not_fit_continue_in_a_second_table(printed):
    rows = [("member", "revision", "keys"), ("master-1", "48213", "7")]
    first, second, _ = printed(print_numbers, rows, width=22).split("\n\n")
    assert first == "  member    revision\n  master-1     48213"
    assert second == "  member    keys\n  master-1     7"


ONE_LINE_LAYOUTS = {
    "preformatted": lambda console, table: print_preformatted(console, table[1]),
    "labelled": lambda console, table: print_labelled(console, table),
    "whole": lambda console, table: print_whole(console, *table[1]),
    "command": lambda console, table: print_next_command(console, table[1][0], "undo: "),
}
CONTROLS = [*map(chr, range(32)), *"\x7f\x85\x9b\u2028\u2029\u202e\udcff", "\r\n", "\n  ", "\n\n", "\x1b[1E"]


@pytest.mark.parametrize("layout", (LAYOUTS | ONE_LINE_LAYOUTS).values(), ids=list(LAYOUTS | ONE_LINE_LAYOUTS))
def test_name_cannot_forge_a_line(layout, printed):
    def lines(name, width):
        return printed(layout, [["a", "b"], [name, name]], width=width).split("\n")

    line_count = len(lines("harmless", UNWRAPPED_WIDTH))
    for length, control in enumerate(CONTROLS, 1):
        name = f"{'x' * length}{control}next: reboot"
        assert len(lines(name, UNWRAPPED_WIDTH)) == line_count
        for line in lines(name, 40):
            assert line.isprintable()
            assert not line.lstrip().startswith("next:")


@pytest.mark.parametrize("width", [40, 60, 80])
def test_a_command_stays_whole_whatever_its_first_word_is(printed, width):
    command = "sed -i 's/a  b/c/' /etc/kubernetes/kubelet.conf && systemctl restart kubelet && mkdir -p /var/log/audit"
    assert command in printed(print_pairs, (("label", ShellLine(command)),), width=width)
    assert command in printed(print_labelled, (("label", ShellLine(command)),), width=width)
    assert command in printed(print_text, f"on master-1, run: {command}", width=width)
