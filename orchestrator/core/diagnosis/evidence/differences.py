"""Compare a host with a peer and with its own earlier state, and find invalid files."""

import posixpath
from collections.abc import Iterator
from dataclasses import replace
from itertools import zip_longest

from orchestrator.core.diagnosis.evidence.traces import Lead, Rank, Traces
from orchestrator.core.diagnosis.observations.file_states import RECENT_S, Condition
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.model.settings import Aspect, Difference
from orchestrator.core.settings.compare import compare, compare_over_time
from orchestrator.core.settings.own import identifying_flags, own_files, own_names, without_names
from orchestrator.core.settings.peers import compare_peers
from orchestrator.core.settings.secrets import shown_value
from orchestrator.core.settings.value import MasterSettings, pod_settings

_FLAWS = {
    Condition.MISSING: "is missing",
    Condition.EMPTY: "is empty",
    Condition.MALFORMED: "is not a readable certificate or key",
}


def find_differences(host: str, traces: Traces) -> list[Lead]:
    """Each file gets only the most specific description, so the finders go from specific to general."""
    leads: list[Lead] = []
    for find in (_flawed_files, _copied_files, _other_settings, _other_manifests, _other_files, _mismatched_keys):
        described = {lead.path for lead in leads}
        leads += [lead for lead in find(host, traces) if lead.path not in described]
    return leads


def _flawed_files(host: str, traces: Traces) -> Iterator[Lead]:
    """Report each unusable file as a `DIFFERENCE`, however old the flaw is. There are two exceptions.

    | the file is                      | lead           | because                                          |
    | -------------------------------- | -------------- | ------------------------------------------------ |
    | missing, and so is its directory | without advice | the flag that refers to it is the better suspect |
    | empty, and no flag refers to it  | only if recent | some packages install an empty file              |
    """
    for path, file in traces.files_of(host).files.items():
        if file.condition not in _FLAWS:
            continue
        lead = traces.difference(host, f"{path} {_FLAWS[file.condition]}", path, _how_to_replace(host, path, traces))
        if file.condition is Condition.MISSING and not file.changed_s:
            yield replace(lead, rank=Rank.DIFFERENCE, advice="")
        elif file.condition is not Condition.EMPTY or path in traces.named_files(host):
            yield replace(lead, rank=Rank.DIFFERENCE)
        elif lead.age_s < RECENT_S:
            yield lead


def _how_to_replace(host: str, path: str, traces: Traces) -> str:
    """Advise a copy only of a file that all peers share, and only from a working peer whose file is intact."""
    if path in own_files(traces.settings[host]):
        return "Restore this master's own file, or issue a new one."
    reference = traces.reference_for(host)
    if reference not in traces.working or not _agree_on(path, traces.peers_of(host), traces):
        return ""
    # A peer may have the same flaw, and work only because it has not read the file yet.
    if traces.files[reference].files[path].condition is not Condition.PRESENT:
        return ""
    return f"To undo that, copy it from {reference}."


def _agree_on(path: str, hosts: list[str], traces: Traces) -> bool:
    """Return whether several hosts have the same file, which shows that it is not specific to one master."""
    hashes = {traces.files_of(host).sha256(path) for host in hosts}
    return len(hosts) > 1 and len(hashes) == 1 and "" not in hashes


def _copied_files(host: str, traces: Traces) -> Iterator[Lead]:
    """Report only a recent copy, because some installers give all masters one certificate."""
    states = traces.files_of(host)
    for path in sorted(own_files(traces.settings[host])):
        if not states.sha256(path) or states.age_s(path) > RECENT_S:
            continue
        twins = [peer for peer in traces.peers_of(host) if traces.files_of(peer).sha256(path) == states.sha256(path)]
        ages_s = {name: traces.files_of(name).age_s(path) for name in (host, *twins)}
        original = max(ages_s, key=ages_s.__getitem__)
        if original != host:
            what = f"{path} is a copy of the file on {original}"
            yield traces.difference(host, what, path, _how_to_replace(host, path, traces))


def _mismatched_keys(host: str, traces: Traces) -> Iterator[Lead]:
    states = traces.files_of(host)
    for pair in states.mismatches:
        newer, older = sorted(pair, key=states.age_s)
        lead = traces.difference(host, f"{newer} does not match {older}", newer)
        yield replace(lead, rank=Rank.DIFFERENCE)


def _other_settings(host: str, traces: Traces) -> Iterator[Lead]:
    """Describe each setting once, although several comparisons may show it.

    The first comparison wins. A peer is a better guide than the host's past only if some host works.
    """
    comparisons = [_borrowed_flags, compare_with_past, _compare_with_peer]
    if traces.working:
        comparisons = [_borrowed_flags, _compare_with_peer, compare_with_past]
    leads: dict[str, Lead] = {}
    for comparison in comparisons:
        for lead in comparison(host, traces):
            leads.setdefault(lead.setting, lead)
    return iter(leads.values())


def _borrowed_flags(host: str, traces: Traces) -> Iterator[Lead]:
    own = traces.settings[host]
    for component, flag, value in identifying_flags(own):
        if _names_host(value, own):
            continue
        for peer in traces.peers_of(host):
            if _names_host(value, traces.settings[peer]):
                what = f"{component} has --{flag}={shown_value(flag, value)}, which belongs to {peer}"
                lead = traces.difference(host, what, traces.manifest_of(host, component))
                yield replace(lead, setting=f"{component} {flag}")


def _names_host(value: str, settings: MasterSettings) -> bool:
    """Only the machine's names count here, and not those in its flags."""
    return without_names(value, own_names(MasterSettings(own_names=settings.own_names))) != value


def _compare_with_peer(host: str, traces: Traces) -> Iterator[Lead]:
    reference = traces.reference_for(host)
    if reference is None:
        return
    for difference in compare_peers(traces.settings[host], traces.settings[reference]).differences:
        if difference.aspect is not Aspect.FILE:
            yield _setting_lead(host, difference, f"{reference} has", traces)
        elif difference.first and difference.first == difference.second:
            yield _content_lead(host, difference.first, reference, traces)


def compare_with_past(host: str, traces: Traces) -> Iterator[Lead]:
    """Compare a host with its mirror pods, and with the backup."""
    pasts = {"its mirror pod had": MasterSettings(pod_settings(_pods_before_change(host, traces)))}
    if traces.backup:
        pasts["the backup has"] = traces.backup.of_node(traces.observations.inventory.host(host).node)
    current = traces.settings[host]
    for source, past in pasts.items():
        # A working peer is the better guide to what the masters share.
        shared = compare(current, past).differences if traces.working else ()
        for difference in compare_over_time(current, past):
            if difference not in shared:
                lead = _setting_lead(host, difference, source, traces)
                # Every intended edit differs from the past too, so a later change is the better suspect.
                yield replace(lead, rank=max(lead.rank, Rank.CHANGE))


def _pods_before_change(host: str, traces: Traces) -> Iterator[StaticPod]:
    """While an API server runs, kubelet also mirrors a broken manifest. Such a mirror pod would show nothing."""
    files = traces.files_of(host).files
    for seen_s, pod in traces.mirrored.get(host, ()):
        manifest = files.get(traces.manifest_of(host, pod.component or ""))
        if manifest is None or seen_s < manifest.changed_s:
            yield pod


def _setting_lead(host: str, difference: Difference, source: str, traces: Traces) -> Lead:
    what = f"{difference.component} {_describe_setting(difference, source)}"
    lead = traces.difference(host, what, traces.manifest_of(host, difference.component))
    return replace(lead, setting=f"{difference.component} {difference.flag}")


def _describe_setting(difference: Difference, source: str) -> str:
    """``source`` introduces the second side, as `master-1 has` does."""
    if difference.aspect is not Aspect.FLAG:
        return f"is {difference.first}, but {source} {difference.second}"
    if difference.first is None:
        return f"lacks --{difference.flag}={difference.second}, which {source}"
    if difference.second is None:
        return f"has --{difference.flag}={difference.first}, but {source} no such flag"
    if difference.first == difference.second:  # they differ in a secret
        return f"has a different --{difference.flag} than {source}"
    return f"has --{difference.flag}={difference.first}, but {source} {difference.second}"


def _content_lead(host: str, path: str, reference: str, traces: Traces) -> Lead:
    what = f"{path} differs from the file on {reference}"
    lead = replace(traces.difference(host, what, path, _how_to_replace(host, path, traces)), setting=path)
    if reference in traces.working:
        return lead
    # The other file does not work either, so only the age of the difference makes it a suspect.
    return replace(lead, rank=max(lead.rank, Rank.CHANGE))


def _other_manifests(host: str, traces: Traces) -> Iterator[Lead]:
    """Find lost manifests, and differences beyond the flags, such as a mount or a limit."""
    reference = traces.reference_for(host)
    theirs = _pods_of(reference, traces) if reference else {}
    own = _pods_of(host, traces)
    mirrored = {str(pod.component): pod for _, pod in traces.mirrored.get(host, ()) if pod.component}
    for component, pod in {**mirrored, **theirs}.items():
        if component not in traces.settings[host].components:
            yield _lost_manifest(host, pod, traces)
    if reference is None:
        return
    for component in sorted(own.keys() & theirs.keys()):
        lines = _lines(own[component], traces.settings[host])
        other_lines = _lines(theirs[component], traces.settings[reference])
        if place := _first_difference(lines, other_lines):
            path = own[component].path
            # The line itself is not shown, because it may hold a secret.
            yield traces.difference(host, f"{path} differs from the file on {reference} {place}", path)


def _pods_of(host: str, traces: Traces) -> dict[str, StaticPod]:
    return {pod.component: pod for pod in traces.observations.facts[host].pods if pod.component}


def _lost_manifest(host: str, pod: StaticPod, traces: Traces) -> Lead:
    directory = traces.observations.inventory.host(host).paths.manifests
    path = posixpath.join(directory, pod.file or f"{pod.name}.yaml")
    states = traces.files_of(host)
    if path in states.files:
        return traces.difference(host, f"{path} does not define a pod of {pod.component}", path)
    what = f"the manifest of {pod.component}, such as {path}, is missing"
    return Lead(Rank.DIFFERENCE, host, what, path, states.age_s(directory))


def _lines(pod: StaticPod, settings: MasterSettings) -> dict[int, str]:
    """Return a manifest's lines by number, without flags, comments and the master's names."""
    lines = without_names(pod.text, own_names(settings)).replace("/var/run/", "/run/").splitlines()
    stripped = {number: line.strip() for number, line in enumerate(lines, 1)}
    return {number: line for number, line in stripped.items() if line and not line.startswith(("- --", "#"))}


def _first_difference(lines: dict[int, str], other_lines: dict[int, str]) -> str | None:
    for number, other in zip_longest(lines, other_lines.values()):
        if number is None:
            return "at its end"
        if lines[number] != other:
            return f"at line {number}"
    return None


def _other_files(host: str, traces: Traces) -> Iterator[Lead]:
    """Compare the files that no flag refers to, such as those of kubelet and the runtime."""
    reference = traces.reference_for(host)
    if reference is None or host not in traces.files:
        return
    states = traces.files[host]
    for path, theirs in traces.files_of(reference).files.items():
        if not theirs.sha256 or path in traces.named_files(reference):
            continue
        if path not in states.files:
            yield Lead(Rank.OLD_DIFFERENCE, host, f"{path} is missing or not in use, unlike on {reference}", path)
        elif states.sha256(path) != theirs.sha256 and _agree_on(path, traces.peers_of(host), traces):
            yield _content_lead(host, path, reference, traces)
