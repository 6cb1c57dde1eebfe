"""Record what later releases must honour: the hashes of the host scripts, and the last release's public surface.

`make record-release` adds this build's scripts to a list that only grows. With `--surface`, this build's surface
replaces the earlier record. `make check` fails if a line of that record is gone, and no upgrade note names it.
"""

import argparse
import hashlib
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from orchestrator import __version__, errors
from orchestrator.adapters.templates import read_templates
from orchestrator.app.schemas import schemas
from orchestrator.cli.main import load_all_commands
from orchestrator.core.backups.rebuild_status import evaluate_rebuild
from orchestrator.core.inventory.declared import Policies
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.monitor.verdict import evaluate_backups
from orchestrator.core.option_values import OVERRIDABLE
from orchestrator.core.report.backups.monitoring import prometheus_metrics
from orchestrator.core.report.backups.status import ScheduleStatus
from orchestrator.core.scripts import RELEASED_DIR, Scripts

ROOT = Path(__file__).parents[1]
RELEASES = ROOT / "tests/releases"
CHANGELOG = ROOT / "CHANGELOG.md"
_WRITTEN_BY_USERS = ("inventory", "fleet-file")


def surface() -> set[str]:
    """Return one line for each thing that a user's script can depend on."""
    source = "\n".join(path.read_text() for path in Path(errors.__file__).parent.rglob("*.py"))
    lines = set(command_lines(load_all_commands(), "orchestrator"))
    lines |= {f"exit {error.exit_code}" for error in with_subclasses(errors.OrchestratorError)}
    lines |= {f"env {name}" for name in re.findall(r"\bORCHESTRATOR_[A-Z0-9_]*[A-Z0-9]", source)}
    checks = (ROOT / "docs/reference/checks.md").read_text()  # a test keeps the page complete
    lines |= {f"check {name}" for name in re.findall(r"^\| `([a-z0-9-]+)` \|", checks, re.MULTILINE)}
    lines |= {f"override {name}" for name in OVERRIDABLE}
    lines |= {f"phase {name}" for name in PhaseName}
    lines |= {f"step {name}" for name in StepName}
    lines |= {f"metric {name}" for name in _metrics()}
    for name, make in schemas().items():
        lines |= set(schema_lines(name, make()))
    return lines


def command_lines(command: Any, path: str) -> Iterator[str]:
    """Yield a command with its options, arguments and subcommands. Making a parameter required changes its line."""
    yield f"command {path}"
    arguments = [parameter for parameter in command.params if parameter.param_type_name == "argument"]
    for position, argument in enumerate(arguments, 1):
        yield f"argument {path} {position}"
        yield from () if argument.required else (f"argument {path} {position} optional",)
    for option in (parameter for parameter in command.params if parameter not in arguments):
        for name in (*option.opts, *option.secondary_opts):
            line = f"option {path} {name}{'' if option.is_flag or option.count else ' VALUE'}"
            yield from (line,) if option.required else (line, f"{line} optional")
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from command_lines(subcommand, f"{path} {name}")


def schema_lines(name: str, schema: dict[str, Any]) -> Iterator[str]:
    """Yield the paths of a schema. An input may accept more types later; an output must keep exactly the same types."""
    types: dict[str, set[str]] = {}
    is_input = name in _WRITTEN_BY_USERS
    for path, kind in _walk(schema, schema.get("$defs", {}), "", with_enum_values=is_input):
        if path and not path.startswith(".plan."):  # the keys below `plan` are those of `saved-plan`
            types.setdefault(path, set()).add(kind)
    for path, kinds in types.items():
        if is_input:
            yield from (f"key {name} {path} {kind}" for kind in kinds)
        else:
            yield f"json {name} {path} {'|'.join(sorted(kinds))}"


def _walk(node: Any, definitions: dict[str, Any], path: str, *, with_enum_values: bool) -> Iterator[tuple[str, str]]:
    if not isinstance(node, dict):
        return
    children = [(path, option) for option in (*node.get("anyOf", ()), *node.get("oneOf", ()))]
    if "$ref" in node:
        children.append((path, definitions[node["$ref"].rpartition("/")[2]]))
    if "type" in node:
        kinds = node["type"]
        yield from ((path, kind) for kind in (kinds if isinstance(kinds, list) else [kinds]))
    if with_enum_values:
        yield from ((path, f"={word}") for word in node.get("enum", ()))
    children += [(f"{path}.{key}", value) for key, value in node.get("properties", {}).items()]
    children += [(f"{path}.*", value) for value in node.get("patternProperties", {}).values()]
    children += [(f"{path}.*", node.get("additionalProperties")), (f"{path}[]", node.get("items"))]
    children += [(f"{path}[]", item) for item in node.get("prefixItems", ())]
    for child_path, child in children:
        yield from _walk(child, definitions, child_path, with_enum_values=with_enum_values)


def with_subclasses(base: type) -> list[Any]:
    return [base, *(cls for child in base.__subclasses__() for cls in with_subclasses(child))]


def _metrics() -> list[str]:
    inventory = Inventory(format=1, cluster="any", distribution="kublr", policies=Policies(), hosts=())
    state = BackupState(inventory, {}, {}, {}, 0)
    status = ScheduleStatus(state, evaluate_backups(state), evaluate_rebuild({}, {}))
    return re.findall(r"^# TYPE (.*)$", prometheus_metrics(status), re.MULTILINE)


def script_hashes() -> set[str]:
    """Return the lines by which a later release recognises this build's host scripts."""
    scripts = Scripts(read_templates())
    return {f"{hashlib.sha256(text.encode()).hexdigest()}  {name}" for name, text in scripts.items()}


def recorded(paths: Iterable[Path]) -> set[str]:
    """Return the lines of these files."""
    return {line for path in paths for line in path.read_text().splitlines()}


def last_release(changelog: str) -> str:
    """Return the version before the one that the changelog begins with."""
    return str(re.findall(r"^## (.+)$", changelog, re.MULTILINE)[1])


def released_surface() -> set[str]:
    return recorded([RELEASES / last_release(CHANGELOG.read_text()) / "surface.txt"])


def upgrade_notes(changelog: str) -> str:
    """Return the upgrade notes of the version that the changelog begins with."""
    newest_entry = changelog.split("\n## ")[1]
    return newest_entry.partition("\n### Upgrade notes\n")[2].partition("\n### ")[0]


def announced_removals(released: set[str], offered: set[str], notes: str) -> set[str]:
    """Return the released lines that are gone, and that the notes name.

    A name counts in backticks, and an exit code also without them. A command or a key that is gone altogether takes
    its options or its nested keys with it, so its own name is enough.
    """
    code = " ".join(re.findall(r"`([^`]+)`", notes))
    names = {*re.findall(r"[\w-]+", code), *code.split(), *re.findall(r"\b\d+\b", notes)}
    remaining = {subject for subject, _ in map(_subject_and_name, offered)}
    named = set()
    for line in released - offered:
        _, name = _subject_and_name(line)
        if name in names:
            named.add(line)
    gone = {subject for subject, _ in map(_subject_and_name, named)} - remaining
    parents = tuple(subject + separator for subject in gone for separator in (" ", ".", "["))
    return named | {line for line in released - offered if _subject_and_name(line)[0].startswith(parents)}


def _subject_and_name(line: str) -> tuple[str, str]:
    """Return what a line of the surface is about, and the word by which users know that."""
    kind, *words = line.removesuffix(" optional").removesuffix(" VALUE").split()
    if kind in ("command", "option"):
        return " ".join(words), words[-1]
    if kind == "argument":
        return " ".join(words), words[-2]  # it has only a position, so its command stands for it
    if kind not in ("key", "json"):
        return f"{kind} {words[0]}", words[0]
    schema, path, value_type = words
    if value_type.startswith("="):
        return f"{kind} {schema} {path} {value_type}", value_type.removeprefix("=")
    return f"{kind} {schema} {path}", re.findall(r"[\w-]+", f"{schema}{path}")[-1]


def _record_scripts() -> None:
    directory = ROOT / "templates" / RELEASED_DIR
    path = directory / f"{__version__}.sha256"
    lines = script_hashes() - recorded(directory.iterdir())
    if lines:
        with path.open("a") as file:
            file.writelines(f"{line}\n" for line in sorted(lines))
    print(f"{path.relative_to(ROOT)}: {len(lines)} new lines")


def _record_surface() -> None:
    lines = sorted(surface())
    for earlier in RELEASES.glob("*/surface.txt"):
        earlier.unlink()
    path = RELEASES / __version__ / "surface.txt"
    path.parent.mkdir(exist_ok=True)
    path.write_text("".join(f"{line}\n" for line in lines))
    print(f"{path.relative_to(ROOT)}: {len(lines)} lines")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--surface", action="store_true", help="record the surface of this build, which is released")
    if parser.parse_args().surface:
        _record_surface()
    else:
        _record_scripts()


if __name__ == "__main__":
    main()
