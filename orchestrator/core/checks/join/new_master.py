"""Check that an empty machine becomes a master with the settings of its peers."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.checks.bindings import check_bindings, issued_subjects
from orchestrator.core.hosts.flags import FlagPairs
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.join.kubeadm import Replacement
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block, unchecked, warn
from orchestrator.core.model.settings import Aspect, Difference
from orchestrator.core.settings.compare import compare
from orchestrator.core.settings.describe import describe_difference, describe_uncompared
from orchestrator.core.settings.peers import compare_peers, describe_between
from orchestrator.core.settings.value import (
    ETCD,
    KUBELET,
    ComponentSettings,
    MasterSettings,
    host_settings,
    pod_settings,
)
from orchestrator.core.text import join_names, printable


def expected_settings(new: Replacement, pods: Sequence[StaticPod], kubelet_flags: FlagPairs) -> MasterSettings:
    """Return the machine's settings after the join, given the pods and flags that are carried over."""
    components = pod_settings(pods)
    flags = (*kubelet_flags, *new.machine.kubelet_flags)
    components[KUBELET] = ComponentSettings(version=new.facts.kubelet.version, flags=flags)
    # The run copies the shared keys, and `missing-file` reports any other file that the machine lacks.
    hashes = {**new.sponsor.needs.hashes, **new.machine.paths}
    return MasterSettings(components, hashes, host_settings(new.facts).own_names)


def remaining_differences(new: Replacement, expected: MasterSettings) -> tuple[Difference, ...]:
    return compare_peers(host_settings(new.sponsor), expected).differences


def check_new_master(
    new: Replacement, expected: MasterSettings, peers: Mapping[str, HostFacts], inventory: Inventory
) -> Iterator[Finding]:
    yield from _check_peers_agree(new, peers)
    yield from _report_carried(new, expected)
    yield from _check_remaining(new, expected)
    yield from _check_swap(new, expected)
    subjects = issued_subjects(new.machine.kubeadm_version)
    yield from check_bindings(inventory, new.host.name, subjects, new.cluster.grants, is_live=True)
    yield _report_marks(new)


def _check_peers_agree(new: Replacement, peers: Mapping[str, HostFacts]) -> Iterator[Finding]:
    sponsor = new.sponsor.host
    for name, facts in peers.items():
        comparison = compare_peers(host_settings(new.sponsor), host_settings(facts))
        if differences := [one for one in comparison.differences if not _is_kubelet_version(one)]:
            what = f"the other masters disagree: {describe_between(differences, sponsor, name)}"
            remedy = f"make them equal; to use the settings of {sponsor}: --override settings-differ"
            yield block(Check.SETTINGS_DIFFER, "", what, remedy, can_override=True)
        if comparison.uncompared:
            what = describe_uncompared(comparison.uncompared)
            yield unchecked(Check.SETTINGS_DIFFER, name, what, "compare that yourself after the join")


def _is_kubelet_version(difference: Difference) -> bool:
    # A new machine often has a newer patch release, which does no harm. `tools` checks the minor version.
    return difference.component == KUBELET and difference.aspect is Aspect.VERSION


def _report_carried(new: Replacement, expected: MasterSettings) -> Iterator[Finding]:
    """Show what the machine gets from the sponsor, and would not get from kubeadm."""
    name = new.host.name
    sponsor = new.sponsor.host
    model = host_settings(new.sponsor)
    bare = replace(expected.component(KUBELET), flags=new.machine.kubelet_flags)
    if added := compare_peers(expected, replace(expected, components={KUBELET: bare})).differences:
        flags = ", ".join(f"--{one.flag}={one.first}" for one in added)
        what = f"kubelet will get the same flags as on {sponsor}: {flags}"
        yield Finding(name=Check.KUBEADM_CONFIG, severity=Severity.INFO, host=name, what=what)
    if not new.cluster.rendered:
        what = f"how {sponsor} differs from kubeadm-config: its kubeadm failed: {printable(new.cluster.render_error)}"
        yield unchecked(Check.KUBEADM_CONFIG, name, what, f"the machine will get the manifests of {sponsor} anyway")
        return
    rendered = MasterSettings(pod_settings(new.cluster.rendered), own_names=model.own_names)
    edits = compare(model, rendered).differences
    if edits:
        listed = "; ".join(describe_difference(edit, "there", "in kubeadm-config") for edit in edits)
        remedy = "add that to the ConfigMap kubeadm-config, or the next `kubeadm upgrade` drops it"
        yield warn(Check.KUBEADM_CONFIG, name, f"will be copied from {sponsor}: {listed}", remedy)
    images = [model.component(edit.component).image for edit in edits if not edit.flag]
    if images and not new.has_images:
        what = printable(f"it may lack {join_names(images)}, which kubeadm does not pull")
        yield block(Check.MISSING_IMAGE, name, what, "pull the control plane's images there", can_override=True)


def _check_remaining(new: Replacement, expected: MasterSettings) -> Iterator[Finding]:
    """Report the differences that the run cannot remove."""
    name = new.host.name
    sponsor = new.sponsor.host
    etcd = expected.component(ETCD)
    if etcd.values("name") != (new.node,) or etcd.values("initial-cluster-state") != ("existing",):
        what = f"etcd's settings cannot be copied: {sponsor} has them in a script or a configuration file"
        yield block(Check.KUBEADM_CONFIG, name, what, "make them flags in its manifest, or run `kubeadm join` yourself")
        return
    for difference in remaining_differences(new, expected):
        what = describe_between([difference], sponsor, name)
        if _is_kubelet_version(difference):
            yield warn(Check.SETTINGS_DIFFER, name, what, "install the same version on all masters")
        elif difference.aspect is not Aspect.FILE:
            remedy = "correct that first; kubelet's own flags are in /etc/default/kubelet or /etc/sysconfig/kubelet"
            yield block(Check.KUBEADM_CONFIG, name, f"after the join, {what}", remedy, can_override=True)
        elif difference.flag == "encryption-provider-config":
            what += ": Secrets may be unreadable"
            yield block(Check.ENCRYPTION_DIFFERS, name, what, f"copy it from {sponsor}", can_override=True)
        elif difference.first not in new.cluster.shared_paths:  # `not-empty` reports those
            yield block(Check.SETTINGS_DIFFER, name, what, f"copy it from {sponsor}", can_override=True)


def _check_swap(new: Replacement, expected: MasterSettings) -> Iterator[Finding]:
    """Since 1.23, kubeadm only warns of swap. kubelet still exits (pkg/kubelet/cm/container_manager_linux.go)."""
    flags = expected.component(KUBELET).values("fail-swap-on")
    allows_swap = flags[-1].lower() in ("false", "f", "0") if flags else new.cluster.allows_swap
    if new.machine.has_swap and not allows_swap:
        what = "swap is on, and kubelet would exit: the cluster's kubelet-config lacks `failSwapOn: false`"
        remedy = "run `swapoff -a` there, and remove swap from /etc/fstab"
        yield block(Check.KUBEADM_PREFLIGHT, new.host.name, what, remedy, can_override=True)


def _report_marks(new: Replacement) -> Finding:
    marks = new.marks
    if marks is None:
        what = "which labels and taints it needs: no Node is labelled as a master"
        return unchecked(Check.NODE_LABELS, new.host.name, what, "correct kubeadm's defaults after the join")
    labels = ", ".join(f"{key}={value}".rstrip("=") for key, value in marks.labels.items())
    taints = ", ".join(map(str, marks.taints)) or "none"
    source = f"the old Node {join_names(new.predecessors)}" if new.predecessors else "the other masters"
    what = printable(f"from {source}, it will get the labels {labels}; taints: {taints}")
    if marks.left_out:
        what += printable(f"; omitted, because they describe another machine: {', '.join(marks.left_out)}")
    return Finding(name=Check.NODE_LABELS, severity=Severity.INFO, host=new.host.name, what=what)
