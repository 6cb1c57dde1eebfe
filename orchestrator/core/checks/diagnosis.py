"""The conclusion of the `check` command: whether a restore is needed, and the least destructive next step."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.checks.health import etcdctl_command, find_master_with_alarm, serving_masters
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.text import join_names, pluralize, shell_line
from orchestrator.errors import NextStep, suggest_command, suggest_external, suggest_retry


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """One sentence on the state of the cluster, and the command to run next."""

    sentence: str
    command: NextStep


def diagnose(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], findings: Sequence[Finding], plan: NextStep | None
) -> Diagnosis:
    """Return the state of the cluster and the least destructive next step.

    ``plan`` is the command that plans the restore, or None if the operator named no snapshot.
    """
    masters = {host.name: facts_by_host[host.name] for host in inventory.masters if host.name in facts_by_host}
    # A claim marks a host as being in use by a run (a restore or a similar operation) that has not finished.
    if claim := next((facts.markers.claim for facts in masters.values() if facts.markers.claim), None):
        return Diagnosis(f"Run {claim.run} is open: continue or undo it first.", suggest_command("status", claim.run))
    unknown = [
        host.name for host in inventory.masters if not (host.name in masters and facts_by_host[host.name].member.config)
    ]
    if unknown:
        return Diagnosis(f"Unknown: etcd on {join_names(unknown)} could not be examined.", suggest_retry())
    blocking = [finding for finding in findings if finding.severity is Severity.BLOCK]
    if expired := next((finding for finding in blocking if finding.name == "certificate-expiry"), None):
        host = expired.host or expired.hosts[0]
        renewal = facts_by_host[host].renewal
        command = _suggest_ssh(inventory, inventory.host(host), shell_line(renewal)) if renewal else suggest_retry()
        return Diagnosis("Certificates have expired. A restore does not renew them: do that first.", command)
    if any(finding.name == "split-cluster" for finding in findings):
        sentence = "The masters are not one cluster. Save the data of each, and restore the right one on all."
        return Diagnosis(sentence, plan or suggest_command("backup", "--all-masters", "--to", "."))
    running = [facts.member.live for facts in masters.values() if facts.member.live]
    if 2 * len(running) > len(masters) and not any(member.answers_clients for member in running):
        return Diagnosis(
            "Unknown: most members run, but none responds on its client port. Read their logs.", suggest_retry()
        )
    if serving_masters(masters):
        return _diagnose_with_quorum(inventory, masters, findings, plan)
    if plan and blocking:
        return Diagnosis("etcd has no quorum. Resolve the blockers, then restore.", suggest_retry())
    if plan:
        return Diagnosis("etcd has no quorum. If its members cannot be started, restore the snapshot.", plan)
    if any(facts.volume.members_on_disk for facts in masters.values()):
        sentence = (
            "etcd has no quorum. If its members cannot be started, save their data, then restore that or a backup."
        )
        return Diagnosis(sentence, suggest_command("salvage", "--to", "salvaged.db"))
    return Diagnosis("No master has etcd's data: restore a backup.", suggest_command("plan", "--snapshot", "latest"))


def _diagnose_with_quorum(
    inventory: Inventory, masters: Mapping[str, HostFacts], findings: Sequence[Finding], plan: NextStep | None
) -> Diagnosis:
    """Diagnose a cluster that has a quorum: look for differing data, then alarms, then members that are down."""
    differing = [finding for finding in findings if finding.name == "data-differs" and finding.checked]
    if differing and (divergent := differing[0].host):
        sentence = f"No restore is needed: only {divergent} holds different data, and can copy the others'."
        return Diagnosis(sentence, suggest_command("join", divergent, "--override", "member-healthy"))
    if differing:
        sentence = "The members hold different data, and no majority agrees: restore a backup."
        return Diagnosis(
            sentence, plan or suggest_command("plan", "--snapshot", "latest", "--override", "quorum-healthy")
        )
    not_compared = any(finding.name == "data-differs" for finding in findings)
    if facts := find_master_with_alarm(masters, "CORRUPT"):
        if down := [host for host, other in masters.items() if not other.member.has_quorum]:
            return Diagnosis(
                f"etcd reports corruption, and {join_names(down)} is down: replace it.",
                suggest_command("join", down[0]),
            )
        if not_compared:
            return Diagnosis(
                "etcd reports corruption: find the divergent member.", suggest_command("check", "--compare-data")
            )
        sentence = "etcd reports corruption, but its members agree: clear the alarm."
        return Diagnosis(
            sentence, _suggest_ssh(inventory, inventory.host(facts.host), etcdctl_command(facts, "alarm", "disarm"))
        )
    if facts := find_master_with_alarm(masters, "NOSPACE"):
        compact = etcdctl_command(facts, "--command-timeout=10m", "compact", "--physical", str(facts.member.revision))
        defragment = etcdctl_command(facts, "--command-timeout=10m", "defrag", "--cluster")
        # The compaction fails if the revision is already compacted, so its exit status is ignored.
        script = f"{compact}; {defragment} && {etcdctl_command(facts, 'alarm', 'disarm')}"
        sentence = "No restore is needed: etcd is out of space. Compact, defragment and disarm it."
        return Diagnosis(sentence, _suggest_ssh(inventory, inventory.host(facts.host), script))
    if down := [host for host, facts in masters.items() if not facts.member.has_quorum]:
        sentence = (
            f"No restore is needed: the others serve without {join_names(down)}. Start it, or replace its member."
        )
        return Diagnosis(sentence, suggest_command("join", down[0]))
    data = "their data was not compared" if not_compared else "there is no alarm"
    sentence = (
        f"No restore is needed: {pluralize(len(masters), 'member')} serve, and {data}. `recover` brings back objects."
    )
    return Diagnosis(sentence, plan or suggest_command("backup", "--to", "."))


def _suggest_ssh(inventory: Inventory, host: Host, script: str) -> NextStep:
    ssh_options = ["-t", *(("-F", host.config) if host.config else ()), *(("-i", host.key) if host.key else ())]
    ssh_options += ["-p", str(host.port)] if host.port else []
    ssh_options += ["-o", f"UserKnownHostsFile={host.known_hosts[0]}"] if host.known_hosts else []
    if jumps := inventory.bastions_to(host):
        ssh_options += [
            "-J",
            ",".join(_ssh_destination(jump) + (f":{jump.port}" if jump.port else "") for jump in jumps),
        ]
    as_root = script if host.user == "root" else shell_line(("sudo", "sh", "-c", script))
    return suggest_external("ssh", *ssh_options, _ssh_destination(host), as_root)


def _ssh_destination(host: Host) -> str:
    return f"{host.user}@{host.address}" if host.user else host.address
