"""The commands that look into a snapshot: `snapshot ls`, `get` and `diff`."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.exit import print_json, run_alone, warn
from orchestrator.cli.session import opened, read_alone
from orchestrator.errors import RefusedError, UsageError, suggest_external

if TYPE_CHECKING:
    from orchestrator.app.objects.reading import Found
    from orchestrator.kubernetes.store import Stored

commands = typer.Typer()
Namespace = Annotated[str, typer.Option("-n", "--namespace", metavar="NAME", help="Only objects of this namespace.")]
Name = Annotated[str, typer.Argument(metavar="NAME", help="Only the object with this name.")]
Everywhere = Annotated[bool, typer.Option("-A", "--all-namespaces", help="All namespaces; the default without -n.")]
FORMS = ("yaml", "json", "raw")


@commands.command("ls")
def ls(
    file: options.SnapshotFile,
    resource: Annotated[
        str, typer.Argument(metavar="KIND", help="For example pods; default: the number of each.")
    ] = "",
    name: Name = "",
    namespace: Namespace = "",
    everywhere: Everywhere = False,
    inventory: options.FileInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the Kubernetes objects in the file. Does not verify it.

    Example: orchestrator snapshot ls backup.db configmaps -n shop
    """
    from orchestrator.adapters.screen.pieces import print_rows
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.app.objects import reading
    from orchestrator.core.report import objects as words

    def work() -> None:
        with read_alone(file, inventory, quiet=quiet) as (source, reporter):
            store = reading.open_store(source.path, reporter)
            (wanted,) = reading.queries(store, _joined(resource, name), ["" if everywhere else namespace])
            found = reading.find(store, [wanted]) if resource else []
        if not resource:
            counts = store.counts
            if as_json:
                print_json(words.counts_json(counts, wanted.namespace))
            else:
                print_rows(stdout(), words.count_rows(counts, wanted.namespace))
        elif as_json:
            print_json(words.objects_json(found))
        else:
            print_rows(stdout(), words.object_rows(found))

    run_alone(work)


@commands.command("get")
def get(
    file: options.SnapshotFile,
    what: Annotated[str, typer.Argument(metavar="WHAT", help="KIND or KIND/NAME; default: all of -n.")] = "",
    name: Name = "",
    namespace: Namespace = "",
    everywhere: Everywhere = False,
    out: Annotated[
        str, typer.Option("-o", "--output", metavar="FORM", help="yaml, json or raw.", autocompletion=one_of(*FORMS))
    ] = "yaml",
    for_apply: Annotated[
        bool, typer.Option("--for-apply", help="Leave out what the cluster adds or makes again.")
    ] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", help="Show the values of Secrets.")] = False,
    encryption_config: options.EncryptionConfig = None,
    inventory: options.FileInventory = None,
    identity: options.Identity = None,
    quiet: options.Quiet = False,
) -> None:
    """Print objects out of the file, as the API server would. Does not verify it.

    Example: orchestrator snapshot get backup.db -n shop --for-apply
    """
    from orchestrator.app.objects import reading
    from orchestrator.app.objects.encryption_keys import masters_keys, read_keys
    from orchestrator.kubernetes.fields import encryption_of

    def work() -> None:
        if out not in FORMS:
            raise UsageError(f"unknown form {out!r} (expected one of {', '.join(FORMS)})")
        if not what and (everywhere or not namespace):
            following = suggest_external("orchestrator", "snapshot", "ls", file)
            raise UsageError("name an object, a kind, or a namespace with -n", following)
        keys = read_keys(encryption_config, opened(inventory, quiet=True))
        with read_alone(file, inventory, quiet=quiet) as (source, reporter):
            store = reading.open_store(source.path, reporter)
            (wanted,) = reading.queries(store, _joined(what, name), ["" if everywhere else namespace], keys)
            stored = reading.find(store, [wanted])
            if out == "raw":
                if not show_secrets and any(it.key.resource == "secrets" for it in stored):
                    raise UsageError("this is a Secret: add --show-secrets")
                _print_raw([it.value for it in stored])
                return
            if for_apply and not what:
                stored = reading.with_namespace(store, stored, namespace)
        if for_apply and not show_secrets:
            stored = _without_secrets(stored)
        if inventory and not encryption_config and any(encryption_of(it.value) for it in stored):
            keys = masters_keys(opened(inventory, quiet=True))
        found = reading.read(stored, keys, secrets=show_secrets)
        _print_found(list(reading.applicable(found, is_named=bool(wanted.name)) if for_apply else found), out)

    run_alone(work)


def _joined(kind: str, name: str) -> str:
    """Turn kubectl's `KIND NAME` into `KIND/NAME`. Raises UsageError."""
    if name and "/" in kind:
        raise UsageError(f"two names are given: {kind} and {name}")
    return f"{kind}/{name}" if name else kind


def _print_raw(values: list[bytes]) -> None:
    if len(values) != 1:
        raise UsageError(f"{len(values)} objects match: with `-o raw`, name one")
    sys.stdout.buffer.write(values[0])
    sys.stdout.buffer.flush()


def _without_secrets(stored: list[Stored]) -> list[Stored]:
    from orchestrator.core.text import pluralize

    others = [it for it in stored if it.key.resource != "secrets"]
    if number := len(stored) - len(others):
        warn(f"{pluralize(number, 'Secret')} left out: add --show-secrets")
    return others


def _print_found(found: list[Found], form: str) -> None:
    """Print the objects that can be read. Raises RefusedError for the others."""
    import json

    from orchestrator.adapters.config.yaml import write_yaml
    from orchestrator.core.report.objects import unknown_comments
    from orchestrator.core.text import one_per_line, pluralize, truncate_list

    good = [it for it in found if not it.fault]
    if form == "yaml":
        print("---\n".join(unknown_comments(it.unknown) + write_yaml(it.value) for it in good), end="", flush=True)
    else:
        values = [it.value for it in good]
        whole: Any = values[0] if len(values) == 1 else {"apiVersion": "v1", "kind": "List", "items": values}
        print(json.dumps(whole, indent=2, sort_keys=True, ensure_ascii=False), flush=True)
    for it in good:
        if paths := ", ".join(field.path for field in it.unknown):
            warn(f"{it.key.resource} {it.key.full_name}: unknown fields, only as comments in YAML: {paths}")
    if faults := [f"{it.key.resource} {it.key.full_name}: {it.fault}" for it in found if it.fault]:
        raise RefusedError(one_per_line(f"cannot read {pluralize(len(faults), 'object')}", truncate_list(faults)))


@commands.command("diff")
def diff(
    old: options.SnapshotFile,
    new: options.SnapshotFile,
    values: Annotated[bool, typer.Option("--values", help="Show also which fields have changed, and how.")] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", help="Show the values of Secrets.")] = False,
    encryption_config: options.EncryptionConfig = None,
    inventory: options.FileInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the objects that differ between two files: + created, ~ changed, - deleted. Verifies neither.

    Example: orchestrator snapshot diff monday.db tuesday.db
    """
    from orchestrator.adapters.objects.at_rest import Keys
    from orchestrator.adapters.screen.pieces import print_indented
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.app.objects import reading
    from orchestrator.app.objects.diff import diff_stores
    from orchestrator.app.objects.encryption_keys import masters_keys, read_keys
    from orchestrator.core.report.objects import change_lines, changes_json

    def work() -> None:
        keys = read_keys(encryption_config, opened(inventory, quiet=True))
        with (
            read_alone(old, inventory, quiet=quiet) as (one, _),
            read_alone(new, inventory, quiet=quiet) as (other, reporter),
        ):

            def fetch_keys() -> Keys:
                with reporter.suspended():
                    return masters_keys(opened(inventory, quiet=True))

            before, after = reading.open_store(one.path, reporter), reading.open_store(other.path, reporter)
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
            print_indented(stdout(), change_lines(rows, changed))

    run_alone(work)
