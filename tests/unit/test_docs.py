"""The documentation is accurate: its commands parse, its links and files exist, and its inventories are valid."""

import ast
import re
import shlex
from pathlib import Path
from typing import Any

import pytest
import yaml

from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.fleet import parse_fleet
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.model.step_name import PhaseName
from orchestrator.distros import DISTROS
from tests.unit.source import SOURCES, modules_with, nodes_of
from tools.docs import commands, markdown
from tools.docs.markdown import ALL_PAGES, GUIDES, ROOT, name_of, read

GUIDE = pytest.mark.parametrize("page", GUIDES, ids=name_of)
CONTENTS = ROOT / "docs/README.md"
HOW_IT_WORKS = ROOT / "docs/how-it-works.md"

FOREIGN_OPTIONS = {
    "--collect",
    "--config-file",
    "--enable-v2",
    "--etcd-servers",
    "--context",
    "--control-plane",
    "--file",
    "--format",
    "--no-block",
    "--preload",
    "--reflink=auto",
}
FOREIGN_OPTIONS |= {"--etcd-prefix", "--etcd-servers-overrides", "--force-new-cluster", "--quota-backend-bytes"}
FOREIGN_OPTIONS |= {"--encryption-provider-config", "--nthreads", "--resources", "--secure-port", "--wal-dir"}
"""Options of other tools that the pages mention without their command."""

ROOTS = (ROOT, ROOT / "orchestrator", ROOT / "templates/host")
TREE = {path.name for root in ROOTS for path in root.iterdir()} - {"etcd"}
"""The first components of paths in this repository. `etcd/` is excluded because it may be a path on a host."""

MAKEFILES = "\n".join(read(path) for path in (ROOT / "Makefile", *ROOT.glob("[ht]*/**/*.mk")))


# --- Commands -------------------------------------------------------------------------------------------


def command_lines_in(page: Path) -> list[str]:
    """Return the page's `orchestrator` command lines, including inline commands that have arguments."""
    text = read(page)
    lines = [re.sub(r"^(\w+=\S+ )*(\.venv/bin/)?", "", line) for line in markdown.command_lines(text)]
    lines += [code for code in markdown.inline_codes(text) if len(code.split()) > 2 or " --" in code]
    return [line for line in lines if line.startswith("orchestrator ")]


def parse(line: str) -> None:
    """Parse a command line without running it. Raise Typer's error if the line is invalid."""
    words = shlex.split(line)[1:]
    command: Any = commands.PROGRAM
    while words and words[0] in getattr(command, "commands", {}):
        command = command.commands[words.pop(0)]
    if words not in (["--help"], ["--version"]):
        assert command is not commands.PROGRAM, f"no such command: {line}"
        command.make_context("orchestrator", words[: words.index(">")] if ">" in words else words)


@GUIDE
def test_every_command_line_parses(page: Path) -> None:
    for line in command_lines_in(page):
        try:
            parse(line)
        except Exception as error:  # Typer's usage errors share no public base class
            message = error.format_message() if hasattr(error, "format_message") else error
            raise AssertionError(f"{line}: {message}") from error


def zsh_hazards(line: str) -> list[str]:
    """Return what a Mac's default interactive zsh would not pass on as it is written.

    There, `#` starts no comment, a glob without a match is an error, and `=word` is a program's path. `!` expands the
    history, even between double quotes.
    """
    quoted = r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\""""
    hazards = re.findall(r"(?<!\S)#|(?<!\$)[*?]|\[\S|![^\s=(]|(?<!\S)=\S", re.sub(quoted, "_", line))
    for text in re.findall(quoted, line):
        if text.startswith('"'):
            hazards += re.findall(r"(?<!\\)![^\s=(]", text)
    return hazards


@pytest.mark.parametrize("page", ALL_PAGES, ids=name_of)
def test_every_command_can_be_pasted_into_zsh(page: Path) -> None:
    """The help's examples are covered through the generated reference."""
    text = read(page)
    lines = list(markdown.command_lines(text))
    lines += [code for code in markdown.inline_codes(text) if re.match(r"(orchestrator|make|pipx?|kubectl) ", code)]
    assert [line for line in lines if zsh_hazards(line)] == []


@pytest.mark.parametrize("words", ["# comment", ".[age]", "*.db", "/readyz?verbose", "!tier", '"!tier"', "=word"])
def test_zsh_hazard_is_found_unless_single_quoted(words: str) -> None:
    assert zsh_hazards(f"echo {words}")
    assert not zsh_hazards(f"echo '{words}'")


def test_fleet_job_has_valid_command() -> None:
    job = yaml.safe_load(read(ROOT / "docs/fleet/job.yml"))
    (container,) = job["spec"]["template"]["spec"]["containers"]
    parse(shlex.join(("orchestrator", *container["args"])))
    assert container["args"][-1] == f"$(JOB_COMPLETION_INDEX)/{job['spec']['completions']}"


def test_command_lines_are_found() -> None:
    assert "orchestrator finish -i prod-1.yml" in command_lines_in(ROOT / "README.md")


@pytest.mark.parametrize("line", ["orchestrator apply", "orchestrator frobnicate x y", "orchestrator status --no"])
def test_a_wrong_command_line_does_not_parse(line: str) -> None:
    with pytest.raises(Exception, match=r"(?i)missing|no such"):
        parse(line)


@GUIDE
def test_every_command_that_is_mentioned_exists(page: Path) -> None:
    known = {word for name in commands.all_commands() for word in (name, name.split()[0])}
    for code in markdown.inline_codes(read(page)):
        if match := re.match(r"orchestrator ([a-z][a-z-]*)( [a-z]+)?", code):
            assert match[1] in known, code


@GUIDE
def test_every_option_that_is_mentioned_exists(page: Path) -> None:
    known = {flag for command in commands.all_commands().values() for flag in commands.flags(command)}
    known |= set(commands.flags(commands.PROGRAM)) | FOREIGN_OPTIONS | {"--help"}
    documented = {code.split()[0] for code in markdown.inline_codes(read(page)) if re.match(r"--?[a-z]", code)}
    assert {flag for flag in documented if not flag[1:2].isdigit()} <= known


def test_every_option_is_in_the_reference() -> None:
    sections = markdown.sections(read(ROOT / "docs/reference/commands.md"))
    missing = [
        f"{name} {flag}"
        for name, command in commands.all_commands().items()
        for flag in commands.flags(command)
        if f"`{flag}`" not in sections.get(name, "")
    ]
    assert missing == [], "run: make docs-reference"


@GUIDE
def test_every_make_target_exists(page: Path) -> None:
    text = read(page)
    typed = [line for line in markdown.command_lines(text) if line.startswith("make ")]
    typed += [code for code in markdown.inline_codes(text) if code.startswith("make ")]
    for line in typed:
        target = line.split()[1]
        word = rf"(?<![\w-]){re.escape(target)}(?![\w-])"
        assert re.search(rf"^[^\t#\n]*{word}", MAKEFILES, re.MULTILINE), line


# --- Links and files ------------------------------------------------------------------------------------


@pytest.mark.parametrize("page", ALL_PAGES, ids=name_of)
def test_links_resolve(page: Path) -> None:
    for link in markdown.links(read(page)):
        path, _, anchor = link.partition("#")
        if "://" in link:
            continue
        target = page.parent / path if path else page
        assert target.exists(), link
        assert not anchor or anchor in markdown.anchors(read(target)), link


@GUIDE
def test_every_referenced_file_exists(page: Path) -> None:
    for code in markdown.inline_codes(read(page)):
        if not re.fullmatch(r"[a-z_./-]+", code) or code.partition("/")[0] not in TREE:
            continue  # a path on a host; a name with capitals or an ellipsis stands for many files
        assert any((root / code).exists() for root in ROOTS), code


def test_every_page_is_in_the_contents() -> None:
    listed = {(CONTENTS.parent / link).resolve() for link in markdown.links(read(CONTENTS))}
    assert set(ALL_PAGES) - listed == {ROOT / "README.md", CONTENTS}


# --- Inventories ----------------------------------------------------------------------------------------


def yaml_blocks() -> list[tuple[str, str]]:
    return [
        (f"{name_of(page)}-{number}", block.text)
        for page in GUIDES
        for number, block in enumerate(markdown.blocks(read(page)))
        if block.language == "yaml"
    ]


@pytest.mark.parametrize("text", [pytest.param(text, id=name) for name, text in yaml_blocks()])
def test_every_yaml_block_is_valid_fleet_or_inventory(text: str) -> None:
    if "clusters:" in text:
        parse_fleet(read_yaml(text), "page")
        return
    if "format:" not in text:
        text = f"format: 1\ncluster: c\ndistribution: kublr\nmasters: {{hosts: {{m: {{address: 10.0.0.1}}}}}}\n{text}"
    parse_inventory(read_yaml(text), "page", DISTROS)


def test_documented_phases_match_code() -> None:
    documented = [row[0] for row in markdown.table(read(HOW_IT_WORKS), "phase")]
    assert documented == [name.value for name in PhaseName]


def test_every_distribution_has_its_page_and_its_row() -> None:
    pages = {page.stem for page in ROOT.glob("docs/distributions/*.md")}
    rows = {re.findall(r"\w+", row[0])[0] for row in markdown.table(read(ROOT / "README.md"), "distribution")}
    assert set(DISTROS) == rows == pages


def test_pages_named_in_source_exist() -> None:
    named = {page for text in SOURCES.values() for page in re.findall(r"docs/[\w./-]+\.md|README(?:\.md)?", text)}
    assert named
    assert [page for page in named if not (ROOT / page).exists()] == []


# --- The installed program ------------------------------------------------------------------------------

ONLY_IN_A_CHECKOUT = r"(?<![\w/-])(docs|inventories|tests|harness|tools)/\w|README|CHANGELOG|CONTRIBUTING|`make "


def messages_of(module: str) -> list[str]:
    """Return the module's strings, except its docstrings."""
    docstrings = {node.value for node in nodes_of(module) if isinstance(node, ast.Expr)}
    constants = [node for node in nodes_of(module) if isinstance(node, ast.Constant) and node not in docstrings]
    return [node.value for node in constants if isinstance(node.value, str)]


def test_program_points_to_nothing_that_only_a_checkout_has() -> None:
    texts = [text for module in modules_with(ONLY_IN_A_CHECKOUT) for text in messages_of(module)]
    texts += [command.help for command in commands.all_commands().values()]
    assert [text for text in texts if re.search(ONLY_IN_A_CHECKOUT, text)] == []


@pytest.mark.parametrize("name", ["rollback", "finish"])
def test_page_and_help_name_the_same_default_run(name: str) -> None:
    (run,) = [parameter for parameter in commands.all_commands()[name].params if parameter.name == "run"]
    default = run.help.partition("default: ")[2]
    assert f"`{name}` takes {default}" in " ".join(read(ROOT / f"docs/{name}.md").split())
