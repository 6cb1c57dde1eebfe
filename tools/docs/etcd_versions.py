"""Generate docs/reference/etcd-versions.md from the rules that the checks use."""

from collections.abc import Callable
from itertools import pairwise

from harness.snapshots import VERSIONS
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, can_bump, can_restore
from orchestrator.etcd.versions import Minor, format_version, startup_refusal

MINORS: tuple[Minor, ...] = ((3, 4), (3, 5), (3, 6), (3, 7))
NEWEST_PATCH = 99

HEAD = f"""\
# etcd version compatibility

`make docs-reference` generates this page from the checks' rules. Do not edit it manually. `make e2e-full`
verifies the rules with real binaries ({", ".join(VERSIONS)}): every tool with every etcd,
every snapshot with each older etcd, and every downgrade.

`orchestrator check` reads the versions of etcd and of its tools on every master. It blocks unsupported
combinations before anything changes.
"""

SNAPSHOT = """
## Which etcd serves which snapshot

"No" means that etcd exits at startup: [refused-version](checks.md). "Override"
means that etcd serves the data, but does not support the downgrade:
[newer-version](checks.md).

"""

DOWNGRADE = """
A snapshot taken during `etcdctl downgrade` records the target version:

"""

TOOL = """
## Which tool restores for which etcd

The tool's version need not match etcd's: the restored member holds the same data, with the
same HashKV. etcd 3.6 or later cannot find its peers after a restore by etcdctl 3.4.

"""

TAIL = """
If one master's tool cannot bump the revision, all masters get a
[copy of the snapshot that has the bump](../how-it-works.md#the-revision-bump). etcd 3.2.10 or
later accepts that copy; for older versions, see [no-bump](checks.md). `--etcdutl FILE` sends one tool to all
masters.

## What differs between versions

| | 3.4 | 3.5 | 3.6 and 3.7 |
| --- | --- | --- | --- |
| `totalKey` of `snapshot status` | all entries | all entries | live keys |
| `snapshot status` and `restore` | etcdctl | etcdutl or etcdctl | etcdutl |
| HashKV request at a compacted revision | closes the connection | returns an error | returns an error |
| members are read from | the v2 store | the v2 store | the database |

`orchestrator snapshot inspect FILE` prints both key counts.

## etcd 3.2 to 3.4.3

These follow the rules of 3.4, but lack HashKV on the peer port. To verify or compare members, the laptop
downloads and hashes a snapshot of each, through etcd's gateway or etcdctl. etcd's authentication must be off.
`rehearse` needs a newer `--etcd`.
"""


def page() -> str:
    """Render the page as Markdown."""
    etcd = [f"etcd {format_version(server)}" for server in MINORS]
    snapshots = _table(
        "snapshot of", etcd, {f"etcd {format_version(written)}": _snapshot_row(written) for written in MINORS}
    )
    downgrades = {
        f"{format_version(written)}, downgrading to {format_version(target)}": _downgrade_row(written, target)
        for target, written in pairwise(MINORS)
    }
    tools = {
        name: (*(_restore_cell(tool, server) for server in MINORS), _bump_cell(tool))
        for name, tool in ((f"{name} {format_version(version)}", _tool(name, version)) for name, version in _tools())
    }
    return "".join(
        (
            *(HEAD, SNAPSHOT, snapshots, DOWNGRADE, _table("snapshot of", etcd, downgrades)),
            *(TOOL, _table("tool", [*etcd, "bumps the revision"], tools), TAIL),
        )
    )


def _table(first: str, titles: list[str], rows: dict[str, tuple[str, ...]]) -> str:
    lines = [(first, *titles), ("---",) * (len(titles) + 1), *((name, *cells) for name, cells in rows.items())]
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def _snapshot_row(written: Minor) -> tuple[str, ...]:
    return _row(lambda server: "**no**" if startup_refusal(server, written, None) else _override_cell(written, server))


def _downgrade_row(written: Minor, target: Minor) -> tuple[str, ...]:
    def cell(server: Minor) -> str:
        if startup_refusal(server, written, target):
            return "**no**"
        if server == target:
            return "yes"
        return _override_cell(written, server) if server < written else "yes, and continues"

    return _row(cell)


def _override_cell(written: Minor, server: Minor) -> str:
    return "override" if written > server else "yes"


def _row(cell: Callable[[Minor], str]) -> tuple[str, ...]:
    return tuple(cell(server) for server in MINORS)


def _tools() -> tuple[tuple[str, Minor], ...]:
    return (("etcdctl", (3, 4)), ("etcdctl", (3, 5)), *(("etcdutl", version) for version in MINORS[1:]))


def _tool(name: str, version: Minor, patch: int = NEWEST_PATCH) -> RestoreTool:
    return RestoreTool(ToolLocation.HOST, f"/usr/bin/{name}", f"{format_version(version)}.{patch}")


def _restore_cell(tool: RestoreTool, server: Minor) -> str:
    return "yes" if can_restore(tool, f"{format_version(server)}.0") else "**no**"


def _bump_cell(tool: RestoreTool) -> str:
    """Return the table cell that names the tool's first patch release that can bump the revision."""
    minor = tool.version.rpartition(".")[0]
    versions = (f"{minor}.{patch}" for patch in range(NEWEST_PATCH))
    first = next(version for version in versions if can_bump(RestoreTool(tool.place, tool.path, version), version))
    return "yes" if first.endswith(".0") else f"from {first}"
