"""Objects that two people edit, and what belongs together in them. This is stated apart from any schema."""

from dataclasses import dataclass
from itertools import product
from random import Random
from typing import Any

GROUP = "rivals.example.org"


@dataclass(frozen=True)
class Subject:
    """``atoms`` has the alternatives for each value that must not be split, by its JSON pointer."""

    resource: str
    kind: str
    fixed: dict[str, Any]
    atoms: dict[str, list[Any]]

    def versions(self, generator: Random) -> list[dict[str, Any]]:
        """Return the atoms before the action, after it, and after the second person's edit."""
        versions = [{path: generator.choice(values) for path, values in self.atoms.items()}]
        for _ in range(2):
            version = dict(versions[-1])
            for path in generator.sample(list(self.atoms), generator.randint(1, 2)):
                version[path] = generator.choice([value for value in self.atoms[path] if value != version[path]])
            versions.append(version)
        return versions

    def manifest(self, name: str, atoms: dict[str, Any]) -> Any:
        api_version, _, kind = self.kind.rpartition("/")
        tree: dict[str, Any] = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}}
        for path, value in (self.fixed | atoms).items():
            *parents, last = path.split("/")
            branch = tree
            for parent in parents:
                branch = branch.setdefault(parent, {})
            branch[last] = value
        return _with_lists(tree)

    def read(self, manifest: Any) -> dict[str, Any]:
        atoms = {}
        for path in self.atoms:
            value = manifest
            for step in path.split("/"):
                value = value[int(step)] if step.isdigit() else value.get(step)
            atoms[path] = value
        return atoms


def _with_lists(tree: Any) -> Any:
    if not isinstance(tree, dict):
        return tree
    parts = {name: _with_lists(part) for name, part in tree.items()}
    return list(parts.values()) if "0" in parts else parts


def _pairs(first: str, second: str) -> list[dict[str, str]]:
    return [{first: one, second: other} for one, other in product(("aaaa", "bbbb"), repeat=2)]


def _structure(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties}


def _definition(kind: str, schema: Any) -> dict[str, Any]:
    plural = f"{kind.lower()}s"
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{GROUP}"},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [version],
        },
    }


_TEXT = {"type": "string"}
_ROUTE = _structure(
    selector=_structure(matchLabels={"type": "object", "additionalProperties": _TEXT}),
    secret=_structure(name=_TEXT, key=_TEXT),
    steps={"type": "array", "items": _structure(name=_TEXT, run=_TEXT)},
    backends={
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["id"],
        "items": _structure(id=_TEXT, zone=_TEXT) | {"required": ["id"]},
    },
)
DEFINITIONS = (
    _definition("Route", _structure(spec=_ROUTE)),
    _definition("Blob", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}),
)

_WORDS = ["one", "two", "three"]
_LABEL = {"metadata/labels/team": _WORDS}
_SELECTORS = [dict.fromkeys(names.split(), "web") for names in ("app", "app tier", "tier", "name", "app name")]
_LABEL_SELECTORS = [{"matchLabels": labels} for labels in _SELECTORS]
_SOURCES = (
    {"configMap": {"name": "conf", "defaultMode": 420}},
    {"secret": {"secretName": "conf", "defaultMode": 420}},
    {"emptyDir": {}},
    *({"nfs": {"server": server, "path": path}} for server, path in product("ab", ("/a", "/b"))),
)
_POD = "spec/template/spec"
SUBJECTS = (
    Subject("configmaps", "v1/ConfigMap", {}, {"data/a": _WORDS, "data/b": _WORDS}),
    Subject("secrets", "v1/Secret", {"type": "kubernetes.io/tls"}, _LABEL | {"data": _pairs("tls.crt", "tls.key")}),
    Subject(
        "services",
        "v1/Service",
        {"spec/ports/0/port": 80, "spec/clusterIP": "None"},
        {"spec/selector": _SELECTORS, "spec/ports/0/targetPort": _WORDS},
    ),
    Subject("netpol", "networking.k8s.io/v1/NetworkPolicy", {}, _LABEL | {"spec/podSelector": _LABEL_SELECTORS}),
    Subject(
        "deployments",
        "apps/v1/Deployment",
        {
            "spec/paused": True,
            "spec/selector/matchLabels/app": "rival",
            "spec/template/metadata/labels/app": "rival",
            f"{_POD}/containers/0/name": "web",
        },
        {
            f"{_POD}/containers/0/image": _WORDS,
            f"{_POD}/nodeSelector": _SELECTORS,
            f"{_POD}/volumes/0": [{"name": "data", **source} for source in _SOURCES],
        },
    ),
    Subject(
        f"routes.{GROUP}",
        f"{GROUP}/v1/Route",
        {"spec/backends/0/id": "a", "spec/backends/1/id": "b"},
        {
            "spec/selector": _LABEL_SELECTORS,
            "spec/secret": _pairs("name", "key"),
            "spec/steps": [[{"name": "a", "run": a}, {"name": "b", "run": b}] for a, b in product("xy", repeat=2)],
            "spec/backends/0/zone": _WORDS,
            "spec/backends/1/zone": _WORDS,
        },
    ),
    Subject(f"blobs.{GROUP}", f"{GROUP}/v1/Blob", {}, _LABEL | {"spec": _pairs("host", "port")}),
)
