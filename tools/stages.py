"""Which code each stage of `make e2e-full` has passed on.

hash                      print the hash of the code
record STAGE STATUS HASH  rewrite the stage's line, with the hash from before it began
order STAGE...            print the stages, first those that have failed
check STAGE...            fail unless each has passed on this code, or its line says why it was not repeated
"""

import hashlib
import re
import subprocess
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path

ROOT = Path(__file__).parents[1]
LINES = "tests/stages.txt"
PRODUCT_AND_HARNESS = (
    *("orchestrator/", "templates/", "inventories/", "pyproject.toml"),
    *("harness/", "docker-compose.test.yml", "Containerfile", "tests/constraints.txt"),
)
_AFTER_THE_RUN = (LINES, "tests/releases/")
_FAILED = "failed"


def read_digests(root: Path) -> dict[str, str]:
    """Return the sha256 of each file that Git does not ignore, as it is in the work tree."""
    listing = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"], cwd=root, text=True)
    names = (name for name in listing.split("\0") if (root / name).is_file() and not name.startswith(_AFTER_THE_RUN))
    return {name: hashlib.sha256((root / name).read_bytes()).hexdigest() for name in names}


def hash_of(digests: Mapping[str, str], prefixes: Iterable[str]) -> str:
    wanted = (*PRODUCT_AND_HARNESS, *prefixes)
    listing = "".join(f"{digests[name]} {name}\n" for name in sorted(digests) if name.startswith(wanted))
    return hashlib.sha256(listing.encode()).hexdigest()[:12]


def code_hash(root: Path) -> str:
    digests = read_digests(root)
    code = {name: digests[name] for name in digests if not name.endswith(".md")}
    return hash_of(code, ("tests/", "tools/", "Makefile", "docs/monitoring/"))


def is_proven(line: str, current: str) -> bool:
    """Accept a reason only for the code that it names, so that it does not excuse the next change too."""
    return bool(re.fullmatch(rf"{current}|[0-9a-f]{{12}} not repeated on {current}: \S.*", line))


def main(command: str, arguments: list[str], root: Path = ROOT) -> int:
    file = root / LINES
    lines = dict(line.split(maxsplit=1) for line in file.read_text().splitlines() if " " in line.strip())
    if command == "hash":
        print(code_hash(root))
    elif command == "record":
        stage, status, tested = arguments
        lines[stage] = tested if status == "0" else _FAILED
        file.write_text("".join(f"{name} {lines[name]}\n" for name in sorted(lines)))
    elif command == "order":
        print(*sorted(arguments, key=lambda stage: lines.get(stage) != _FAILED))
    else:
        current = code_hash(root)
        if stale := [stage for stage in arguments if not is_proven(lines.get(stage, "").strip(), current)]:
            print(f"error: these stages have not passed on this code: {' '.join(stale)}", file=sys.stderr)
            print(f"  To skip one, end its line in {LINES} with `not repeated on {current}: WHY`.", file=sys.stderr)
            print(f"next: make e2e-full STAGES='{' '.join(stale)}'", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
