"""Choose the most relevant leads, few enough for one screen, and describe them."""

import math
import posixpath
from collections import Counter
from collections.abc import Iterable, Iterator

from orchestrator.core.diagnosis.evidence.changes import find_host_changes
from orchestrator.core.diagnosis.evidence.differences import find_differences
from orchestrator.core.diagnosis.evidence.traces import Lead, Rank, Traces
from orchestrator.core.diagnosis.state import Indication
from orchestrator.core.text import format_age, join_names, printable

_MAX_LEADS = 4
_MAX_OF_ONE_RANK = 3
_MAX_OF_ONE_FILE = 2
_MAX_BESIDE_CAUSE = 2


def weigh_evidence(traces: Traces, said: str, *, has_cause: bool) -> tuple[Indication, ...]:
    """Return the evidence, the most relevant first. ``said`` is what the diagnosis says, which is not repeated.

    A known cause, such as an unusable certificate, seldom says which file or flag it is. So it gets a few leads too.

    | the cause is              | shown                                                      |
    | ------------------------- | ---------------------------------------------------------- |
    | known, with NOSPACE alarm | only the leads about etcd's quota                          |
    | known                     | `_beside_cause`                                            |
    | unknown                   | the best few of all leads, one error message, and the gaps |
    """
    groups = _merge_hosts(sorted(_all_leads(traces), key=lambda lead: (lead.rank, lead.age_s)))
    if has_cause and "NOSPACE" in (traces.state.alarms or ()):
        return tuple(_word(group) for group in groups if group[0].setting == "etcd quota-backend-bytes")
    if has_cause:
        return tuple(map(_word, _beside_cause(groups)))
    chosen = _varied(groups)[:_MAX_LEADS]
    error_messages = _merge_hosts(_error_messages(traces, said))[:1]
    return (*map(_word, chosen + error_messages), *map(Indication, traces.gaps))


def _beside_cause(groups: list[list[Lead]]) -> list[list[Lead]]:
    """Return the first differences, and the last change if none of them is as new."""
    differences = [group for group in groups if group[0].rank is Rank.DIFFERENCE][:_MAX_BESIDE_CAUSE]
    newest_s = min((group[0].age_s for group in differences), default=math.inf)
    changes = [group for group in groups if group[0].rank is Rank.CHANGE]
    return differences + [group for group in changes[:1] if group[0].age_s < newest_s]


def _all_leads(traces: Traces) -> Iterator[Lead]:
    for host in traces.suffering:
        differences = find_differences(host, traces)
        described = {lead.path for lead in differences if lead.path}
        described |= set(map(posixpath.dirname, described))
        yield from differences
        yield from (lead for lead in find_host_changes(host, traces) if lead.path not in described)
    yield from traces.actions


def _error_messages(traces: Traces, said: str) -> Iterator[Lead]:
    for (host, component), symptoms in traces.observations.symptoms.items():
        message = symptoms.log.fatal or next(iter(symptoms.log.error_messages), None)
        if message and message in said:
            return
        if message:
            yield Lead(Rank.ERROR_MESSAGE, host, f'{component} last logged: "{message}"')


def _merge_hosts(leads: Iterable[Lead]) -> list[list[Lead]]:
    groups: dict[str, list[Lead]] = {}
    for lead in leads:
        groups.setdefault(lead.what, []).append(lead)
    return list(groups.values())


def _varied(groups: Iterable[list[Lead]]) -> list[list[Lead]]:
    """Keep one rank or one file from filling the screen, as the flags of a truncated manifest would."""
    ranks = Counter[Rank]()
    files = Counter[str]()
    kept = []
    for group in groups:
        lead = group[0]
        file = lead.path or lead.what
        if ranks[lead.rank] < _MAX_OF_ONE_RANK and files[file] < _MAX_OF_ONE_FILE:
            ranks[lead.rank] += 1
            files[file] += 1
            kept.append(group)
    return kept


def _word(group: list[Lead]) -> Indication:
    lead = group[0]
    place = f"On {join_names(sorted({each.host for each in group}))}" if lead.host else "In the cluster"
    return Indication(printable(f"{place}, {lead.what}{_when(lead)}. {lead.advice}".strip()), lead.undo)


def _when(lead: Lead) -> str:
    if math.isinf(lead.age_s):
        return ""
    age = format_age(lead.age_s)
    if not lead.is_difference:
        return f" {age} ago"
    if lead.path in lead.what:
        return f" (changed {age} ago)"
    return f" ({lead.path} changed {age} ago)"
