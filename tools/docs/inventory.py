"""Generate docs/reference/inventory.md from the inventory's JSON Schema."""

import json
from collections.abc import Iterator
from typing import Any

from orchestrator.core.inventory.schema import declared_schema
from orchestrator.distros import DISTROS

HEAD = """\
# The inventory file

`make docs-reference` generates this page from the JSON Schema. Do not edit it manually. Your editor
can use the same schema: `orchestrator schema inventory` prints it. There is a
[complete example](../../inventories/) for every distribution.

- A host's own settings override its group's, which override `defaults`, key by key.
- All errors are reported at once, with file, line, column, cause and a suggested correction.
- Your `~/.ssh/config` and SSH agent are used. Host key checking cannot be disabled.
- Paths on the laptop (`key`, `known_hosts`, `config`) may use `~` and variables such as `$HOME`.
- Never put a password in this file.
- Short forms: `m1: 10.0.0.1` for a host, a list of addresses for `hosts`, one value for `host_key`
  or `known_hosts`, and `false` for `off`. Every group except `masters` may be empty.
- The file is UTF-8, or UTF-16 with a byte order mark. Its limits are 4 MiB, 10,000 hosts, 200,000
  values and 100 levels. An Ansible inventory may have 2,000 groups in 50 levels, and 100,000 lines
  or entries in groups.
"""

SECTIONS = (
    ("The file", "", "The top level of the file."),
    ("Groups", "Group", "`masters`, `workers`, `bastions` and `api_servers` are groups."),
    ("Hosts", "HostDeclaration", "Each host has an address, and may have any of the [settings](#settings) too."),
    ("Settings", "Settings", "`defaults`, the `settings` of a group, and each host accept these keys."),
    (
        "Units",
        "Units",
        "`units` specifies systemd units. With kubeadm and systemd, the kubelet's unit is `kubelet` by default.",
    ),
    ("Paths", "Paths", "`paths` specifies files and directories on the hosts."),
    ("Policies", "Policies", "`policies` controls how a restore behaves."),
    ("Workers", "WorkerPolicy", "`policies.workers` decides how a restore restarts the workers."),
    (
        "Pods",
        "PodPolicy",
        "`policies.pods` sets timeouts for pods: see "
        "[how pods stop](restore-details.md#where-the-run-stops-pods-itself).",
    ),
    ("A hook for the volumes", "VolumesHook", "`policies.volumes` may be this mapping: see [volumes](../volumes.md)."),
)
LINKS = {
    "Group": "[group](#groups)",
    "HostDeclaration": "[host](#hosts)",
    "Settings": "[settings](#settings)",
    "Units": "[units](#units)",
    "Paths": "[paths](#paths)",
    "Policies": "[policies](#policies)",
    "WorkerPolicy": "[workers](#workers)",
    "PodPolicy": "[pods](#pods)",
    "VolumesHook": "[hook](#a-hook-for-the-volumes)",
}


def page() -> str:
    """Render the page as Markdown."""
    schema = declared_schema(DISTROS)
    return HEAD + "".join(_section(schema, *section) for section in SECTIONS)


def _section(schema: dict[str, Any], title: str, name: str, text: str) -> str:
    model = schema["$defs"][name] if name else schema
    settings = set(schema["$defs"]["Settings"]["properties"]) if name == "HostDeclaration" else set()
    rows = [
        f"| `{key}` | {_describe_type(schema, value)} | {_default(model, key, value)} | {_description(schema, value)} |"
        for key, value in _in_order(model["properties"], model.get("required", []))
        if key not in settings
    ]
    head = ("", f"## {title}", "", text, "", "| key | value | default | meaning |", "| --- | --- | --- | --- |")
    return "\n".join((*head, *rows, ""))


def _in_order(properties: dict[str, Any], required: list[str]) -> Iterator[tuple[str, Any]]:
    """Yield the required keys in schema order, then the other keys sorted by name."""
    yield from ((key, properties[key]) for key in required)
    yield from sorted((key, value) for key, value in properties.items() if key not in required)


def _describe_type(schema: dict[str, Any], value: dict[str, Any]) -> str:
    """Describe a value's type: `text`, `number`, `list of text`, or its allowed values."""
    if "const" in value:
        return f"`{json.dumps(value['const'])}`"
    if name := value.get("$ref", "").rpartition("/")[2]:
        if name in LINKS:
            return LINKS[name]
        return _join_with_or([f"`{word}`" for word in schema["$defs"][name]["enum"]])
    if choices := value.get("anyOf") or value.get("oneOf"):
        return _join_with_or([_describe_type(schema, choice) for choice in choices if choice.get("type") != "null"])
    if value["type"] == "array":
        return f"list of {_describe_type(schema, value['items'])}"
    if "patternProperties" in value:
        return "names, each with a " + " ".join(
            _describe_type(schema, inner) for inner in value["patternProperties"].values()
        )
    return {"string": "text", "integer": "number", "boolean": "`true` or `false`"}[value["type"]]


def _join_with_or(words: list[str]) -> str:
    return " or ".join(filter(None, (", ".join(words[:-1]), words[-1])))


def _default(model: dict[str, Any], key: str, value: dict[str, Any]) -> str:
    if key in model.get("required", []):
        return "required"
    if "Default: " in value.get("description", ""):  # it depends on other settings
        return ""
    default = value.get("default")
    return "" if default in (None, []) else f"`{default if isinstance(default, str) else json.dumps(default)}`"


def _description(schema: dict[str, Any], value: dict[str, Any]) -> str:
    name = value.get("$ref", "").rpartition("/")[2]
    text = value.get("description") or (schema["$defs"][name].get("description", "") if name else "")
    return str(text).replace("|", "\\|")
