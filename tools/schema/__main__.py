"""``python -m tools.schema``: writes the table of Kubernetes' built-in kinds, from its Go modules.

A field's number never changes, and a removed one is not used again. So the tables of several releases are one table:
a snapshot may hold objects that its own release no longer serves.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from orchestrator.adapters.objects.kubernetes_schema import TABLE, read_schema
from orchestrator.kubernetes.fields import ObjectError
from tools.schema.go_types import Package, Types, read_package, short

RELEASES = ("0.20.15", "0.22.17", "0.25.16", "0.28.15", "0.31.14", "0.34.5", "0.37.0")
MODULES = ("api", "apimachinery", "apiextensions-apiserver", "kube-aggregator")
SKIPPED = ("testdata", "internal", "fake", "clientset", "informers", "listers", "applyconfiguration")


def download(module: str, release: str) -> Path:
    """Return the folder of a module. Raises CalledProcessError without a Go module proxy."""
    told = subprocess.run(
        ["go", "mod", "download", "-json", f"k8s.io/{module}@v{release}"], capture_output=True, check=True, text=True
    )
    return Path(json.loads(told.stdout)["Dir"])


def packages(release: str) -> dict[str, Package]:
    """Read every package of the modules that has structs with protobuf tags."""
    found = {}
    for module in MODULES:
        root = download(module, release)
        for folder in sorted({file.parent for file in root.rglob("*.go")}):
            below = folder.relative_to(root)
            if set(below.parts) & set(SKIPPED):
                continue
            texts = (file.read_text(encoding="utf-8", errors="replace") for file in folder.glob("*.go"))
            if below.name == "types" or any('protobuf:"' in text for text in texts):
                package = read_package(folder, f"k8s.io/{module}/{below}")
                found[short(package.path)] = package
    return found


def main() -> None:
    structs, kinds = dict[str, dict[int, str]](), dict[str, str]()
    for release in RELEASES:
        newer, named = Types(packages(release)).table()
        for name, fields in newer.items():
            structs[name] = structs.get(name, {}) | fields
        kinds |= named
    used = reachable(structs, kinds)
    table = {"kinds": kinds, "structs": {name: [structs[name][it] for it in sorted(structs[name])] for name in used}}
    TABLE.write_bytes(format_table(table))
    print(f"{TABLE}: {len(kinds)} kinds, {len(used)} structs, {TABLE.stat().st_size} bytes")
    wrong = list(differing(download("api", RELEASES[-1]) / "testdata" / "HEAD"))
    sys.exit("\n".join(("read in another way than Kubernetes does:", *wrong)) if wrong else 0)


def format_table(table: object) -> bytes:
    """Return the table as JSON with sorted keys and one kind or field per line, so that a diff shows each change."""
    return f"{json.dumps(table, sort_keys=True, indent=1)}\n".encode()


def differing(examples: Path) -> Iterator[str]:
    """Yield the kinds that are read in another way than Kubernetes' own examples: each is there in both formats."""
    schema = read_schema()
    for file in sorted(examples.glob("*.pb")):
        with contextlib.suppress(ObjectError):  # of a kind that is never stored
            if schema.decode(file.read_bytes()).value != json.loads(file.with_suffix(".json").read_text("utf-8")):
                yield file.stem


def reachable(structs: dict[str, dict[int, str]], kinds: dict[str, str]) -> list[str]:
    """Return the structs that objects consist of."""
    found, pending = set[str](), list(kinds.values())
    while pending:
        name = pending.pop()
        if name in structs and name not in found:
            found.add(name)
            pending += [field.rpartition(" ")[2].removeprefix("[]") for field in structs[name].values()]
    return sorted(found)


if __name__ == "__main__":
    main()
