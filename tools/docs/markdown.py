"""Extract code blocks, inline code, headings and links from the Markdown pages, for the documentation tests."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]
_OUTSIDE_DOCS = ("README.md", "CONTRIBUTING.md", "SECURITY.md", "tests/README.md")
GUIDES = sorted((*(ROOT / name for name in _OUTSIDE_DOCS), *ROOT.glob("docs/**/*.md")))
"""The handwritten pages and the generated reference."""

ALL_PAGES = [*GUIDES, ROOT / "CHANGELOG.md", ROOT / "harness/README.md", ROOT / "harness/standins/README.md"]

_FENCED = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
_INDENTED = re.compile(r"^ {4,}(\S.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Block:
    """A fenced block: its language and its text."""

    language: str
    text: str

    @property
    def lines(self) -> list[str]:
        """A line that ends with a backslash is joined with the next line, as in a shell."""
        return re.sub(r"\\\n *", "", self.text).splitlines()


def read(page: Path) -> str:
    return page.read_text(encoding="utf-8")


def name_of(page: Path) -> str:
    return page.relative_to(ROOT).as_posix()


def blocks(text: str) -> list[Block]:
    return [Block(match[2], match[3]) for match in _FENCED.finditer(text)]


def without_blocks(text: str) -> str:
    return _FENCED.sub("", text)


def command_lines(text: str) -> Iterator[str]:
    """Yield the lines of `sh` blocks and of indented blocks."""
    for block in blocks(text):
        if block.language == "sh":
            yield from (line.strip() for line in block.lines)
    for match in _INDENTED.finditer(without_blocks(text)):
        if not re.match(r"[-*] |\d+\. ", match[1]):
            yield match[1].strip()


def inline_codes(text: str) -> list[str]:
    return [re.sub(r"\s+", " ", code) for code in re.findall(r"(?<!`)`([^`]+)`(?!`)", without_blocks(text))]


def titles(text: str) -> list[str]:
    return re.findall(r"^#+ (.+)$", without_blocks(text), re.MULTILINE)


def anchors(text: str) -> set[str]:
    """Return the anchors that GitHub generates for the headings."""
    return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles(text)}


def links(text: str) -> list[str]:
    return re.findall(r"\]\(([^)\s]+)\)", without_blocks(text))


def table(text: str, first_cell: str) -> list[list[str]]:
    """Return the cells of the table whose first header cell is ``first_cell``."""
    _, header, rest = text.partition(f"\n| {first_cell} |")
    assert header, f"no table {first_cell}"
    lines = rest.splitlines()[2:]
    end = next((number for number, line in enumerate(lines) if not line.startswith("|")), len(lines))
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line.strip("|"))] for line in lines[:end]]


def sections(text: str) -> dict[str, str]:
    """Return the text under each `## heading`, by heading."""
    parts = re.split(r"^## (.+)$", text, flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))
