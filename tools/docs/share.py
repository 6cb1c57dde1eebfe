"""`make dist`: generate man pages and shell completions from the CLI's definitions.

    python -m tools.docs.share ARCHIVE

The archive uses the standard directory layout, so it can be unpacked in /usr/local or ~/.local.
"""

import gzip
import io
import os
import re
import sys
import tarfile
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from typer.testing import CliRunner

from orchestrator import __version__
from orchestrator.cli import main as cli
from orchestrator.cli.option_groups import group_options
from tools.docs import markdown
from tools.docs.commands import PROGRAM, all_commands, argument_name, arguments_of, options_of

COMPLETIONS = {
    "bash": "share/bash-completion/completions/orchestrator",
    "zsh": "share/zsh/site-functions/_orchestrator",
    "fish": "share/fish/vendor_completions.d/orchestrator.fish",
}
EXIT_CODES = markdown.ROOT / "docs/reference/exit-codes.md"


def files(built_s: int) -> dict[str, str]:
    """Return the text of every file, by its path in the archive."""
    date = datetime.fromtimestamp(built_s, UTC).strftime("%Y-%m-%d")
    pages = {"orchestrator": _main_page(date)}
    pages |= {
        f"orchestrator-{name.replace(' ', '-')}": _page(name, command, date) for name, command in all_commands().items()
    }
    texts = {f"share/man/man1/{name}.1": text for name, text in pages.items()}
    for shell, path in COMPLETIONS.items():
        environment = {"_ORCHESTRATOR_COMPLETE": f"source_{shell}"}
        script = CliRunner().invoke(cli.app, prog_name="orchestrator", env=environment).stdout
        texts[path] = f"{script.strip()}\n"  # zsh recognizes `#compdef` only on the first line
    return texts


def archive(texts: dict[str, str], built_s: int) -> bytes:
    """Return a reproducible .tar.gz with these files."""
    buffer = io.BytesIO()
    with gzip.GzipFile("", "wb", fileobj=buffer, mtime=built_s) as file, tarfile.open(fileobj=file, mode="w") as tar:
        for name, text in sorted(texts.items()):
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime, entry.mode = len(text.encode()), built_s, 0o644
            tar.addfile(entry, io.BytesIO(text.encode()))
    return buffer.getvalue()


# --- Manual pages ---------------------------------------------------------------------------------------


def _main_page(date: str) -> str:
    first, *rest = str(PROGRAM.help).split("\n\n")
    lines = [*_head("orchestrator", date, first), ".SH SYNOPSIS", r"\fBorchestrator\fR \fICOMMAND\fR [\fIOPTION\fR]..."]
    lines += [".SH DESCRIPTION", *(_roff(_one_line(text)) for text in rest), ".SH COMMANDS"]
    for name, command in sorted(all_commands().items()):
        lines += [".TP", rf"\fB{_roff(name)}\fR", _roff(_first_sentence(command))]
    lines += [".SH EXIT STATUS"]
    for code, _, meaning in markdown.table(markdown.read(EXIT_CODES), "exit"):
        lines += [".TP", rf"\fB{code}\fR", _roff(re.sub(r" See \[.*", "", meaning))]
    return "\n".join((*lines, ""))


def _page(name: str, command: Any, date: str) -> str:
    text, _, example = str(command.help).partition("Example: ")
    words = [argument_name(argument) for argument in arguments_of(command)]
    synopsis = " ".join((rf"\fBorchestrator {_roff(name)}\fR", *(rf"\fI{_roff(word)}\fR" for word in words)))
    lines = [*_head(f"orchestrator {name}", date, _first_sentence(command)), ".SH SYNOPSIS"]
    lines += [rf"{synopsis} [\fIOPTION\fR]...", ".SH DESCRIPTION", _roff(_one_line(text)), ".SH OPTIONS"]
    for word, argument in zip(words, arguments_of(command), strict=True):
        lines += [".TP", rf"\fI{_roff(word)}\fR", _roff(_one_line(argument.help or ""))]
    groups = group_options(command.name, options_of(command))
    for heading, options in groups.items():
        if len(groups) > 1:
            lines.append(f".SS {heading}")
        for option in options:
            flags = ", ".join(rf"\fB{_roff(flag)}\fR" for flag in (*option.opts, *option.secondary_opts))
            value = rf" \fI{_roff(option.metavar)}\fR" if option.metavar else ""
            lines += [".TP", flags + value, _roff(_one_line(option.help or ""))]
    lines += [".SH EXAMPLE", ".nf", _roff(_one_line(example)), ".fi", ".SH SEE ALSO", r"\fBorchestrator\fR(1)"]
    return "\n".join((*lines, ""))


def _head(title: str, date: str, summary: str) -> Iterator[str]:
    page = title.replace(" ", "-")
    yield f'.TH {_roff(page.upper())} 1 {date} "orchestrator {__version__}" "orchestrator"'
    yield from (".SH NAME", rf"{_roff(page)} \- {_roff(summary.rstrip('.'))}")


def _first_sentence(command: Any) -> str:
    return re.split(r"(?<=[.])\s", _one_line(str(command.help)))[0]


def _one_line(text: str) -> str:
    return re.sub(r"\s+", " ", text).strip()


def _roff(text: str) -> str:
    """Escape text for troff, so that hyphens can be copied and no leading character starts a request."""
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("`", "")
    return rf"\&{text}" if text.startswith((".", "'")) else text


if __name__ == "__main__":
    built_s = int(os.environ["SOURCE_DATE_EPOCH"])
    Path(sys.argv[1]).write_bytes(archive(files(built_s), built_s))
