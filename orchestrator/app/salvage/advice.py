"""Why a salvage failed, and which command comes next."""

from orchestrator.app.diagnosis.gather import find_backups
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.salvage.search import Salvaged, Search
from orchestrator.app.salvage.surviving_data import SurvivingData
from orchestrator.app.session.authorities import find_foreign
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.check_name import Check
from orchestrator.core.replay.salvage_choice import Standing
from orchestrator.core.replay.sources import in_order_of_preference
from orchestrator.core.text import format_utc, group_reasons, printable
from orchestrator.engine.observe import Observation
from orchestrator.errors import NextStep, OrchestratorError, RefusedError, suggest_command, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts


async def refuse_if_started_empty(
    search: Search, best: Salvaged, request: SalvageRequest, observation: Observation
) -> None:
    """Raise RefusedError if the members' data is that of a new cluster, and there is more data from before it."""
    others = [other for other in _other_choices(search, observation) if not other.base.is_replaced]
    old = max(others, key=lambda other: other.revision, default=None)
    own_wal = next(iter(in_order_of_preference(search.wanted_wals)), None)
    if old and old.revision > best.revision and own_wal and await search.read_founding(own_wal):
        raise RefusedError(
            f"the members' data is from a cluster that started empty, and has revision {best.revision}; "
            f"{old.base.selector or old.reach.base} has other data, up to revision {old.revision}; "
            f"to keep the members' data, use --from {own_wal}",
            _suggest_other(old, request, observation),
        )


async def refuse_if_newer_data_is_in_doubt(search: Search, surviving_data: SurvivingData, cluster: Cluster) -> None:
    """Raise RefusedError if older data, or none, would take the place of data that another user could have written."""
    best = search.best
    if search.is_complete or (best and best.base.is_wanted):
        return
    backups, doubts = await find_backups(cluster)
    dates = {address: backup.taken_at_s for address, backup in backups.items() if address in doubts}
    dates |= surviving_data.in_doubt
    reached_s = max(best.reach.time_s, best.base.written_s) if best else 0
    newest = max(dates, key=dates.__getitem__, default=None)
    if newest and dates[newest] > reached_s:
        raise RefusedError(
            f"the newest data is {printable(newest)}, from {format_utc(dates[newest])}, but another user could have "
            "written it: specify the data to use with --from or --snapshot",
            suggest_command("check"),
        )


async def refuse_other_installation(search: Search, ca_bundle: bytes, facts: HostFacts, cluster: Cluster) -> None:
    """Raise RefusedError if the search has found data that only the operator can know to be this cluster's."""
    best = search.best
    if best is None or not best.base.selector or best.reach.standing is Standing.WANTED:
        return
    uid = best.reach.snapshot.facts.kube_system_uid
    backed_up = {other.reach.snapshot.facts.kube_system_uid for other in search.other_histories if other.base.is_backup}
    if uid and backed_up - {None, ""} and uid not in backed_up:
        sign = "another kube-system UID than the backups"
    elif ca_bundle and await find_foreign(cluster, {"found": ca_bundle}, facts):
        sign = "another CA than the masters"
    else:
        return
    raise RefusedError(
        f"the best data, {printable(best.base.selector)}, has {sign}, and may be an earlier "
        "installation's: specify it with --from if it is the right one, or else restore a backup",
        suggest_retry(from_=best.base.selector),
    )


def _other_choices(search: Search, observation: Observation) -> list[Salvaged]:
    """Return the states of other histories that a command can take, and that `plan` accepts for these masters."""
    configs = [facts.member.config for facts in observation.facts_by_host.values() if facts.member.config]
    names = {name for etcd in configs for name in (etcd.member, *etcd.initial_cluster)}
    return [
        other
        for other in search.other_histories
        if (other.base.selector or other.base.is_backup)
        and any(member.name in names for member in other.reach.snapshot.facts.members)
    ]


def _suggest_other(other: Salvaged, request: SalvageRequest, observation: Observation) -> NextStep:
    if other.base.selector:
        return suggest_retry(from_=other.base.selector)
    overrides = [Check.UNHASHED] if request.allow_unhashed else []
    return suggest_plan(other.reach.base, other.reach.snapshot.facts, observation, *overrides)


def nothing_salvaged_error(
    search: Search, surviving_data: SurvivingData, request: SalvageRequest, observation: Observation
) -> OrchestratorError:
    reasons = {**surviving_data.failed, **search.unused, **observation.reasons}
    text = "; ".join(group_reasons(reasons))
    message = f"nothing salvaged: {printable(text) or 'no database and no WAL was found'}"
    tried = f"{request.only_host}:{request.directory}"
    others = [other for other in _other_choices(search, observation) if other.base.selector != tried]
    if newest := max(others, key=lambda other: other.reach.time_s, default=None):
        return OrchestratorError(message, _suggest_other(newest, request, observation))
    if observation.reasons or request.only_host:
        return OrchestratorError(f"{message}; the masters that were not read may have usable data")
    return OrchestratorError(
        f"{message}; no other remedy is known, unless you have a copy to pass with --snapshot or --from HOST:DIR"
    )


def suggest_plan(address: str, snapshot: SnapshotFacts, observation: Observation, *overridden: str) -> NextStep:
    """Return the `plan` command, with the options without which it would be refused."""
    overrides = list(overridden)
    live_uids = {facts.member.live.kube_system_uid for facts in observation.facts_by_host.values() if facts.member.live}
    if snapshot.kube_system_uid and live_uids - {None, "", snapshot.kube_system_uid}:
        overrides.append(Check.OTHER_CLUSTER)
    if any(facts.member.has_quorum for facts in observation.facts_by_host.values()):
        overrides.append(Check.QUORUM_HEALTHY)
    return suggest_command("plan", snapshot=address, without=list(observation.reasons), override=overrides)
