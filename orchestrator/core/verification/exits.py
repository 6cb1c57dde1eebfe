"""Distinguish crash loops from transient exits, so that a wait can fail early.

For etcd, only known errors count as permanent. A port, a lock, a name, a peer or a file may be available at the next
start. The other components may be killed without logging an error, so their exits are counted.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass, field, replace

from orchestrator.core.hosts.logs import log_message
from orchestrator.core.model.frozen_text import HOST_BOOTING, KUBELET_EXIT, KUBELET_NOT_RESTARTED, POD_EXIT
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.verification.restored import explain_no_response

EXIT_GRACE_S = 20.0
"""How long a member must stay down. kubelet tries again after ten seconds, perhaps with a newer manifest."""

_MAX_POD_EXITS = 3
"""How many exits of a pod one wait must see. The first two may have a cause that was fixed after the wait began."""
_POD_REMEDY = "waiting will not help: read its log in /var/log/pods, and check the limits and flags in its manifest"

_KUBELET_REMEDY = "waiting will not help: correct that on the host, and systemd will restart kubelet"

_TRANSIENT = re.compile(
    r"resolve |lookup |: timeout|i/o timeout|deadline exceeded|no space left|cannot allocate|locked"
)
_RESTART = "then restart kubelet there, or etcd's unit"
"""`status` shows this too, without the command of `core.runs.restarts`."""
_REMEDIES = (
    (
        r"invalid downgrade|cannot be downgraded|storage schema|illegal v2store content|version \S+ is not supported|"
        r"too many learner members",  # 3.6 finds the promotions missing that 3.5 did not store before 3.5.20
        f"give it the version of etcd that wrote the data, {_RESTART}",
    ),
    (
        r"flag provided but not defined|invalid (boolean )?value .* for (flag )?-|verify(ing)? flags|"
        r"conflicting environment variable|couldn't find local name",
        f"correct its flags, which fail with any data, {_RESTART}",
    ),
    (
        r"recover v3 backend|crc mismatch|invalid database|checksum error|freepages: |"
        r"(tocommit|state\.commit).* out of range|already been bootstrapped|data inconsistency|"
        r"wal: (file|snapshot) not found|wal: max entry size|permanently removed from the cluster",
        "its data is damaged, or is inconsistent with its peers",
    ),
)


def explain_lasting_exit(fatal_log_line: str) -> str | None:
    """Return etcd's error message and what it means, or None if waiting may help."""
    if KUBELET_EXIT.match(fatal_log_line):
        return f"{explain_no_response(fatal_log_line)}; {_KUBELET_REMEDY}"
    message = log_message(fatal_log_line)
    if _TRANSIENT.search(message):
        return None
    for pattern, remedy in _REMEDIES:
        if re.search(pattern, message):
            return f"{explain_no_response(fatal_log_line)}; waiting will not help: {remedy}"
    return None


def as_final(verdict: ProbeVerdict, hosts: Collection[str]) -> ProbeVerdict:
    """Return the verdict with which a wait for ``hosts`` ends. If members cannot start, it lists only those."""
    dying = {}
    for host, reason in verdict.reasons.items():
        if reason.startswith(KUBELET_NOT_RESTARTED):
            dying[host] = reason
        elif KUBELET_EXIT.search(reason) and not verdict.exits:  # the wait for the API servers, or for a worker
            dying[host] = f"{reason}; {_KUBELET_REMEDY}"
        elif POD_EXIT.search(reason):
            dying[host] = f"{reason}; {_POD_REMEDY}"
    if dying and verdict.answer is ProbeAnswer.NO:
        # While one host is healthy, repairing the others is better than undoing the run.
        answer = ProbeAnswer.WRONG if verdict.reasons.keys() >= set(hosts) else ProbeAnswer.NO
        return replace(verdict, answer=answer, reasons={**verdict.reasons, **dying})
    if not verdict.exits:
        return verdict
    reasons = {host: explain_lasting_exit(line) or line for host, line in verdict.exits.items()}
    return replace(verdict, answer=ProbeAnswer.WRONG, reasons=reasons)


@dataclass(slots=True)
class ExitWatch:
    """Follows the verdicts of one wait.

    Attributes:
        started_earlier: The hosts whose member an earlier attempt has started. The operator may have removed the cause
            since, so the line that such a host reports first does not count.
    """

    started_earlier: Collection[str]
    _old_lines: dict[str, str] | None = None
    _down_since_s: dict[str, float] = field(default_factory=dict)
    _pod_exits: dict[tuple[str, str], set[str]] = field(default_factory=dict)

    def is_hopeless(self, verdict: ProbeVerdict, now_s: float) -> bool:
        if verdict.answer is ProbeAnswer.UNKNOWN:
            return False
        for host, reason in verdict.reasons.items():
            for component, restart in POD_EXIT.findall(reason):
                self._pod_exits.setdefault((host, component), set()).add(restart)
            for count in KUBELET_EXIT.findall(reason):
                self._pod_exits.setdefault((host, "kubelet"), set()).add(count)
        if any(len(restarts) >= _MAX_POD_EXITS for restarts in self._pod_exits.values()):
            return True
        if self._old_lines is None:
            self._old_lines = {host: line for host, line in verdict.exits.items() if host in self.started_earlier}
        down = [host for host, line in verdict.exits.items() if line != self._old_lines.get(host)]
        self._down_since_s = {host: self._down_since_s.get(host, now_s) for host in down}
        return any(now_s - since_s >= EXIT_GRACE_S for since_s in self._down_since_s.values())


@dataclass(slots=True)
class KubeletWatch:
    """Follows the verdicts of the wait for one restarted worker; see `workers/is_restarted.sh`.

    A count alone is not enough: with a short RestartSec, kubelet exits many times while its runtime starts.
    """

    _first_seen_s: float | None = None
    _counts: set[str] = field(default_factory=set)

    def is_hopeless(self, verdict: ProbeVerdict, now_s: float) -> bool:
        reason = "".join(verdict.reasons.values())
        if reason.startswith(HOST_BOOTING) or not _is_kubelet_exit(reason):
            return False
        if self._first_seen_s is None:
            self._first_seen_s = now_s
        self._counts.update(KUBELET_EXIT.findall(reason))
        is_lasting = reason.startswith(KUBELET_NOT_RESTARTED) or len(self._counts) >= _MAX_POD_EXITS
        return is_lasting and now_s - self._first_seen_s >= EXIT_GRACE_S


def _is_kubelet_exit(reason: str) -> bool:
    return reason.startswith(KUBELET_NOT_RESTARTED) or bool(KUBELET_EXIT.search(reason))
