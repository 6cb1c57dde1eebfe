"""The commands that read Kubernetes objects from a snapshot: `snapshot ls`, `snapshot get` and `snapshot diff`."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.exit import print_json, run_sync_command, warn
from orchestrator.cli.replay import open_snapshot_at, print_replay, replay_request
from orchestrator.cli.session import connect, open_standalone_snapshot
from orchestrator.errors import RefusedError, UsageError, suggest_external

if TYPE_CHECKING:
    from orchestrator.app.objects.reading import SnapshotObject
    from orchestrator.kubernetes.store import StoredObject

commands = typer.Typer()
Namespace = Annotated[str, typer.Option("-n", "--namespace", metavar="NAME", help="Only objects of this namespace.")]
Name = Annotated[str, typer.Argument(metavar="NAME", help="Only the object with this name.")]
AllNamespaces = Annotated[bool, typer.Option("-A", "--all-namespaces", help="Objects of all namespaces.")]
OUTPUT_FORMATS = ("yaml", "json", "raw")


@commands.command("ls")
def ls(
    file: options.SnapshotFile,
    resource: Annotated[str, typer.Argument(metavar="KIND", help="For example pods; default: count each kind.")] = "",
    name: Name = "",
    namespace: Namespace = "",
    everywhere: AllNamespaces = False,
    at: options.At = "",
    wal: options.Wal = None,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the Kubernetes objects in a snapshot.

    Does not verify the file.

    Example: orchestrator snapshot ls backup.db configmaps -n shop
    """
    from orchestrator.adapters.screen.layout import print_rows
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.objects import reading
    from orchestrator.core.report import objects as object_report

    def work() -> None:
        with open_snapshot_at(file, replay_request(at, wal, [namespace]), inventory, quiet=quiet) as (source, reporter):
            print_replay(source, reporter)
            store = reading.open_object_store(source.path, reporter)
            (query,) = reading.build_queries(
                store, _join_kind_and_name(resource, name), ["" if everywhere else namespace]
            )
            objects = reading.find_objects(store, [query]) if resource else []
        if not resource:
            counts = store.counts
            if as_json:
                print_json(object_report.counts_json(counts, query.namespace))
            else:
                print_rows(stdout_console(), object_report.count_rows(counts, query.namespace))
        elif as_json:
            print_json(object_report.objects_json(objects))
        else:
            print_rows(stdout_console(), object_report.object_rows(objects))

    run_sync_command(work)


@commands.command("get")
def get(
    file: options.SnapshotFile,
    what: Annotated[str, typer.Argument(metavar="WHAT", help="KIND or KIND/NAME; default: the whole namespace.")] = "",
    name: Name = "",
    namespace: Namespace = "",
    everywhere: AllNamespaces = False,
    at: options.At = "",
    wal: options.Wal = None,
    out: Annotated[
        str,
        typer.Option(
            "-o", "--output", metavar="FORMAT", help="yaml, json or raw.", autocompletion=one_of(*OUTPUT_FORMATS)
        ),
    ] = "yaml",
    for_apply: Annotated[
        bool, typer.Option("--for-apply", help="Omit what the cluster adds or recreates itself.")
    ] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", help="Show the values of Secrets.")] = False,
    encryption_config: options.EncryptionConfig = None,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    quiet: options.Quiet = False,
) -> None:
    """Print objects from a snapshot, as the API server would.

    Does not verify the file.

    Example: orchestrator snapshot get backup.db -n shop --for-apply
    """
    from orchestrator.app.objects import reading
    from orchestrator.app.objects.encryption_keys import load_configured_keys, try_fetch_master_keys
    from orchestrator.kubernetes.fields import encryption_key_name

    def work() -> None:
        if out not in OUTPUT_FORMATS:
            raise UsageError(f"unknown format {out!r} (expected one of {', '.join(OUTPUT_FORMATS)})")
        if not what and (everywhere or not namespace):
            next_step = suggest_external("orchestrator", "snapshot", "ls", file)
            raise UsageError("name an object, a kind, or a namespace with -n", next_step)
        keys = load_configured_keys(encryption_config, connect(inventory, quiet=True))
        with open_snapshot_at(file, replay_request(at, wal, [namespace]), inventory, quiet=quiet) as (source, reporter):
            print_replay(source, reporter)
            store = reading.open_object_store(source.path, reporter)
            (query,) = reading.build_queries(
                store, _join_kind_and_name(what, name), ["" if everywhere else namespace], keys
            )
            stored = reading.find_objects(store, [query])
            if out == "raw":
                if not show_secrets and any(entry.key.resource == "secrets" for entry in stored):
                    raise UsageError("this is a Secret: add --show-secrets")
                _print_raw([entry.value for entry in stored])
                return
            if for_apply and not what:
                stored = reading.with_namespace_object(store, stored, namespace)
        if for_apply and not show_secrets:
            stored = _without_secrets(stored)
        if inventory and not encryption_config and any(encryption_key_name(entry.value) for entry in stored):
            keys = try_fetch_master_keys(connect(inventory, quiet=True))
        objects = reading.decode_objects(stored, keys, secrets=show_secrets)
        _print_objects(
            list(reading.prepare_for_apply(objects, is_named=bool(query.name)) if for_apply else objects), out
        )

    run_sync_command(work)


def _join_kind_and_name(kind: str, name: str) -> str:
    """Turn kubectl's `KIND NAME` into `KIND/NAME`. Raises UsageError."""
    if name and "/" in kind:
        raise UsageError(f"{kind} already names an object: remove {name}, or use only the kind")
    return f"{kind}/{name}" if name else kind


def _print_raw(values: list[bytes]) -> None:
    if len(values) != 1:
        raise UsageError(f"{len(values)} objects match: with `-o raw`, name one")
    sys.stdout.buffer.write(values[0])
    sys.stdout.buffer.flush()


def _without_secrets(stored: list[StoredObject]) -> list[StoredObject]:
    """Return the objects that are not Secrets, and warn if any Secret was left out."""
    from orchestrator.core.text import pluralize

    non_secrets = [entry for entry in stored if entry.key.resource != "secrets"]
    if secret_count := len(stored) - len(non_secrets):
        warn(f"{pluralize(secret_count, 'Secret')} left out: add --show-secrets")
    return non_secrets


def _print_objects(objects: list[SnapshotObject], output_format: str) -> None:
    """Print the readable objects, and then raise RefusedError if any object was unreadable."""
    import json

    from orchestrator.adapters.config.yaml import write_yaml
    from orchestrator.core.report.objects import unknown_field_comments
    from orchestrator.core.text import one_per_line, pluralize, truncate_list

    readable = [entry for entry in objects if not entry.fault]
    if output_format == "yaml":
        print(
            "---\n".join(unknown_field_comments(entry.unknown) + write_yaml(entry.value) for entry in readable),
            end="",
            flush=True,
        )
    else:
        values = [entry.value for entry in readable]
        document: Any = values[0] if len(values) == 1 else {"apiVersion": "v1", "kind": "List", "items": values}
        print(json.dumps(document, indent=2, sort_keys=True, ensure_ascii=False), flush=True)
    for entry in readable:
        if paths := ", ".join(field.path for field in entry.unknown):
            warn(f"{entry.key.resource} {entry.key.full_name}: unknown fields appear only as YAML comments: {paths}")
    if faults := [f"{entry.key.resource} {entry.key.full_name}: {entry.fault}" for entry in objects if entry.fault]:
        raise RefusedError(one_per_line(f"cannot read {pluralize(len(faults), 'object')}", truncate_list(faults)))


@commands.command("diff")
def diff(
    old: options.SnapshotFile,
    new: options.SnapshotFile,
    values: Annotated[bool, typer.Option("--values", help="Also show which fields changed, and how.")] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", help="Show the values of Secrets.")] = False,
    encryption_config: options.EncryptionConfig = None,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the objects that differ between two snapshots.

    The marks are + for created, ~ for changed and - for deleted. Does not verify the files.

    Example: orchestrator snapshot diff monday.db tuesday.db
    """
    from orchestrator.adapters.objects.at_rest import EncryptionKeys
    from orchestrator.adapters.screen.layout import print_preformatted
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.objects import reading
    from orchestrator.app.objects.diff import diff_stores
    from orchestrator.app.objects.encryption_keys import load_configured_keys, try_fetch_master_keys
    from orchestrator.core.report.objects import change_lines, changes_json

    def work() -> None:
        keys = load_configured_keys(encryption_config, connect(inventory, quiet=True))
        with (
            open_standalone_snapshot(old, inventory, quiet=quiet) as (old_source, _),
            open_standalone_snapshot(new, inventory, quiet=quiet) as (new_source, reporter),
        ):

            def fetch_keys() -> EncryptionKeys:
                with reporter.suspended():
                    return try_fetch_master_keys(connect(inventory, quiet=True))

            before, after = (
                reading.open_object_store(old_source.path, reporter),
                reading.open_object_store(new_source.path, reporter),
            )
            rows, changed = diff_stores(
                before,
                after,
                keys,
                fetch_keys if inventory and not encryption_config else None,
                values=values,
                show_secrets=show_secrets,
            )
        if as_json:
            print_json(changes_json(rows, changed))
        else:
            print_preformatted(stdout_console(), change_lines(rows, changed))

    run_sync_command(work)
