"""Find out whether `restore --with-secrets` would be refused, before `check` advises it."""

from orchestrator.app.rebuild.request import RebuildRequest
from orchestrator.app.session.checking import resolve_strategy
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.pki_copies import NoCertificatesError
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.errors import KEY_FILE, MissingIdentityError, NextStep, RefusedError, UsageError, suggest_retry


async def try_rebuild(
    wanted: SnapshotRequest, source: ReadableSnapshot | None, overrides: frozenset[str], session: Session
) -> tuple[tuple[Finding, ...], list[tuple[str, NextStep]]]:
    """Return the findings of that restore, and further choices. ``source`` is the wanted snapshot, if it is loaded."""
    try:
        source = source or await load_snapshot(wanted, session)
        cluster = await session.cluster()
        prepared = await RebuildRequest(snapshot=wanted, overrides=overrides).prepare(source, cluster)
        with prepared.assuming(cluster):
            preflight, _ = await prepared.check(RestoreMethod(resolve_strategy(cluster, "")), cluster)
    except NoCertificatesError as error:
        choices = [("only if ca.key is lost for good", error.new_pki)] if error.new_pki else []
        return (block(Check.REBUILD, "", error.problem, error.last_resort),), choices
    except MissingIdentityError as error:
        return (block(Check.REBUILD, "", error.message, ""),), [("first", suggest_retry(identity=KEY_FILE))]
    except (RefusedError, UsageError) as error:
        return tuple(block(Check.REBUILD, "", line.strip(), "") for line in error.message.splitlines()), []
    return preflight.findings, []
