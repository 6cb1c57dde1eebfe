"""Say why a host's certificates are not valid. Its clock comes first: a renewal would copy the clock's error."""

from collections.abc import Mapping

from orchestrator.core.checks.hosts import CLOCK_WARN_S
from orchestrator.core.checks.trust import renewal_commands
from orchestrator.core.diagnosis.state import Cause
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.hosts.trust import Certificate
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.text import format_duration, format_utc, join_names, printable


def explain_dates(host: Host, facts: HostFacts, invalid: Mapping[str, Certificate], laptop_s: float) -> Cause:
    offset_s = facts.machine.clock_offset_s
    if abs(offset_s) > CLOCK_WARN_S and any(found.is_valid_at(laptop_s) for found in invalid.values()):
        direction = "ahead of" if offset_s > 0 else "behind"
        summary = (
            f"the clock is {format_duration(abs(offset_s))} {direction} the laptop's, "
            f"so certificates seem invalid: {printable(join_names(list(invalid)))}"
        )
        return Cause(summary, "if the laptop's clock is right, set the host's, and keep the certificates", ("date -u",))
    if expired := [path for path, found in invalid.items() if found.state == "expired"]:
        return _expired(host, facts, expired)
    return _not_valid_yet(host, facts, invalid)


def _expired(host: Host, facts: HostFacts, expired: list[str]) -> Cause:
    commands = renewal_commands(host, facts, expired)
    tool = "" if commands else " with the tool that issued them"
    remedy = f"renew them{tool}, and restart what uses them; a restore does not renew them"
    if commands and expired == [KUBELET_KUBECONFIG]:  # the new file embeds a certificate, which expires in turn
        remedy = "replace kubelet.conf; once the Node is Ready, `kubeadm init phase kubelet-finalize all` rotates it"
    return Cause(f"certificates have expired: {join_names(expired[:1], total=len(expired))}", remedy, commands)


def _not_valid_yet(host: Host, facts: HostFacts, early: Mapping[str, Certificate]) -> Cause:
    """Never advise new CAs: they would lock out every worker for good, whereas this fault passes by itself."""
    valid_from = format_utc(max(found.starts_s for found in early.values()))
    summary = (
        f"certificates are not valid before {valid_from}, as if a clock was ahead when they were issued: "
        f"{printable(join_names(list(early)))}"
    )
    if commands := renewal_commands(host, facts, list(early)):
        return Cause(summary, "renew them, and restart what uses them; keep the CAs", commands)
    remedy = "wait until then, or issue them again from the same CAs if those are valid; keep the CAs"
    return Cause(summary, remedy, ("date -u",))
