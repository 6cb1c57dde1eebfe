"""Generate the schema table of the built-in Kubernetes kinds from Kubernetes' Go modules.

Run it with ``python -m tools.schema``. The table covers several releases, because a snapshot may contain objects that
its own release does not serve any more. The releases can be merged because a protobuf field number never changes and
is never reused.
"""

import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from orchestrator.adapters.objects.kubernetes_schema import SCHEMA_PATH, read_schema
from orchestrator.kubernetes.fields import ObjectError
from tools.schema.go_types import GoPackage, TableBuilder, read_package, shorten_import_path

RELEASES = ("0.20.15", "0.22.17", "0.25.16", "0.28.15", "0.31.14", "0.34.5", "0.37.0")
MODULES = ("api", "apimachinery", "apiextensions-apiserver", "kube-aggregator")
SKIPPED_DIRECTORIES = ("testdata", "internal", "fake", "clientset", "informers", "listers", "applyconfiguration")


def download_module(module: str, release: str) -> Path:
    """Download a k8s.io module and return its directory. Raises CalledProcessError if no Go module proxy responds."""
    result = subprocess.run(
        ["go", "mod", "download", "-json", f"k8s.io/{module}@v{release}"], capture_output=True, check=True, text=True
    )
    return Path(json.loads(result.stdout)["Dir"])


def read_packages(release: str) -> dict[str, GoPackage]:
    """Read the Go packages of a release that have protobuf tags or are named `types`, keyed by their short path."""
    by_path = {}
    for module in MODULES:
        root = download_module(module, release)
        for directory in sorted({file.parent for file in root.rglob("*.go")}):
            relative = directory.relative_to(root)
            if set(relative.parts) & set(SKIPPED_DIRECTORIES):
                continue
            texts = (file.read_text(encoding="utf-8", errors="replace") for file in directory.glob("*.go"))
            if relative.name == "types" or any('protobuf:"' in text for text in texts):
                package = read_package(directory, f"k8s.io/{module}/{relative}")
                by_path[shorten_import_path(package.path)] = package
    return by_path


def main() -> None:
    """Write the table, and exit with an error if it decodes one of Kubernetes' own examples incorrectly."""
    structs, kinds = dict[str, dict[int, str]](), dict[str, str]()
    for release in RELEASES:
        release_structs, release_kinds = TableBuilder(read_packages(release)).build()
        for name, fields in release_structs.items():
            structs[name] = structs.get(name, {}) | fields
        kinds |= release_kinds
    used = reachable_structs(structs, kinds)
    field_lists = {name: [field for _, field in sorted(structs[name].items())] for name in used}
    SCHEMA_PATH.write_bytes(format_table({"kinds": kinds, "structs": field_lists}))
    print(f"{SCHEMA_PATH}: {len(kinds)} kinds, {len(used)} structs, {SCHEMA_PATH.stat().st_size} bytes")
    mismatches = list(mismatched_examples(download_module("api", RELEASES[-1]) / "testdata" / "HEAD"))
    sys.exit(
        "\n".join(("these examples are decoded differently than by Kubernetes:", *mismatches)) if mismatches else 0
    )


def format_table(table: object) -> bytes:
    """Return the table as JSON with sorted keys and one kind or field per line, so that a diff shows each change."""
    return f"{json.dumps(table, sort_keys=True, indent=1)}\n".encode()


def mismatched_examples(examples: Path) -> Iterator[str]:
    """Yield the names of the examples whose decoded protobuf differs from their JSON.

    Kubernetes ships an example of each kind in both formats.
    """
    schema = read_schema()
    for file in sorted(examples.glob("*.pb")):
        with contextlib.suppress(ObjectError):  # the table omits kinds that are never stored
            if schema.decode(file.read_bytes()).value != json.loads(file.with_suffix(".json").read_text("utf-8")):
                yield file.stem


def reachable_structs(structs: dict[str, dict[int, str]], kinds: dict[str, str]) -> list[str]:
    """Return the names of the structs that the kinds use, directly or through nested fields."""
    visited, pending = set[str](), list(kinds.values())
    while pending:
        name = pending.pop()
        if name in structs and name not in visited:
            visited.add(name)
            pending += [field.rpartition(" ")[2].removeprefix("[]") for field in structs[name].values()]
    return sorted(visited)


if __name__ == "__main__":
    main()
