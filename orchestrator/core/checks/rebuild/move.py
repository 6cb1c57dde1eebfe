"""Checks for rebuilding kubeadm's masters: whether the machines can take their place, and whether clients find them."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from orchestrator.core.checks.join.empty_machine import OLDEST_MINOR, check_programs
from orchestrator.core.hosts.bare import is_empty
from orchestrator.core.hosts.join.kubeadm import SHARED_FILES
from orchestrator.core.hosts.network import is_loopback, url_host, url_port
from orchestrator.core.hosts.rebuild.lost_cluster import KUBELET_PKI, EndpointView, LostCluster, LostMaster, NewMachine
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.kubectl import KubectlCommand, kubectl_on
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, on_hosts, unchecked, warn
from orchestrator.core.model.rebuild import Move, ServingPair, Successor
from orchestrator.core.text import join_names, one_line, printable, shell_line

ONLY_KUBEADM_MOVES = "other addresses need masters on which kubeadm also set up etcd"
_OLD_PLACES = "give the machines the old names and addresses"
_WHEN_WRITTEN = "once the commit phase has written the files; if the run has halted by then, `resume` it"


def check_successors(
    lost: LostCluster, move: Move, machines: Sequence[NewMachine], nodes: Collection[str], inventory: Inventory
) -> Iterator[Finding]:
    """``nodes`` are all Nodes in the snapshot."""
    kubectl = _kubectl_after_run(machines[0].host, inventory)
    if nodes and not lost.nodes:
        what = "which Nodes belonged to the old masters: the snapshot has no readable Node with a master's label"
        deletion = kubectl.in_sentence("delete", "node", "NAME")
        yield unchecked(Check.OTHER_NODES, "", what, f"after the run, delete each: {deletion}")
    taken = set(nodes) - lost.addresses.keys()
    for machine, successor in zip(machines, move.successors, strict=True):
        model = lost.masters[successor.model]
        if successor.node in taken:
            what = f"its Node would be {successor.node}, which is another machine's"
            yield block(Check.MEMBERS, successor.host, what, "set another `node:` in the inventory")
        taken.add(successor.node)
        if successor.renames:
            yield from _check_address(machine, successor, model)
        if successor.is_issued:
            yield from _check_can_issue(successor, model, lost.minor, kubectl)
            yield from check_programs(successor.host, machine.kubeadm, lost.minor, "kubeadm")
        if not machine.kubeadm.has_kubectl:
            yield block(Check.TOOLS, successor.host, "kubectl is not installed", "install it")
        if is_empty(machine.facts):
            yield from _check_machine(machine)


def _kubectl_after_run(host: Host, inventory: Inventory) -> KubectlCommand:
    """Use the kubeconfig that the run will install on the empty machine."""
    return kubectl_on(host, host.paths.kubeconfig, inventory)


def _check_address(machine: NewMachine, successor: Successor, model: LostMaster) -> Iterator[Finding]:
    name = successor.host
    remedy = "in the inventory, set `advertise_address:` to the IP address at which the other masters reach it"
    if len(machine.candidates) > 1:
        yield block(Check.PEERS, name, f"its address is unknown: it has {join_names(machine.candidates)}", remedy)
    elif successor.address not in machine.facts.machine.own_addresses:
        yield block(Check.PEERS, name, f"{successor.address} is not one of its IP addresses", remedy)
    elif unrouted := [address for address in model.addresses if address not in successor.renames]:
        what = f"it has no route to {join_names(unrouted)}, which the settings of {model.host} use"
        yield block(Check.PEERS, name, what, "give it an address in that network, and install iproute2")


def check_interfaces(lost: LostCluster, move: Move, machines: Sequence[NewMachine]) -> Iterator[Finding]:
    """Check the interfaces that load balancers use. New hardware may name them differently, even at the old address."""
    for machine, successor in zip(machines, move.successors, strict=True):
        if not successor.is_intact:
            yield from _check_interfaces(machine, lost.masters[successor.model])


def _check_interfaces(machine: NewMachine, model: LostMaster) -> Iterator[Finding]:
    present = machine.kubeadm.interfaces
    for address, interface in model.balancer.interfaces.items():
        if present and interface and interface not in present:
            what = printable(f"it has no interface {interface}, on which {model.host} announced {address}")
            files = join_names(sorted(model.balancer.paths))
            remedy = printable(f"give its interface that name, or override and correct it in {files} {_WHEN_WRITTEN}")
            yield block(Check.API_ENDPOINT, machine.host.name, what, remedy, can_override=True)


def check_configuration(host: str, objection: str) -> Iterator[Finding]:
    """``objection`` is kubeadm's error message about the configuration for the host's certificates."""
    if objection:
        what = printable(f"kubeadm rejects the configuration for its certificates: {one_line(objection)[:500]}")
        yield block(Check.KUBEADM_PREFLIGHT, host, what, f"correct the inventory, or {_OLD_PLACES}")


def find_move_obstacle(masters: Iterable[LostMaster], minor: int) -> str | None:
    """Return why machines with other names or addresses could not take the masters' place."""
    if not minor:
        return "whether other addresses would work is unknown: the API server's image has no version"
    for master in masters:
        for finding in _check_authorities(master.host, master, minor, is_renamed=True):
            return f"for {master.host}, {finding.what}"
    return None


def check_lost_cluster(lost: LostCluster, stranded: Sequence[str]) -> Iterator[Finding]:
    """Report a rebuild's problems on any machine. ``stranded`` are the volumes on the masters' own disks."""
    for host, master in lost.masters.items():
        if master.has_expired:
            what = "its certificates in the archive have expired, so a rebuild needs new ones from kubeadm"
            yield warn(Check.CERTIFICATE_EXPIRY, host, what, "renew them on the masters, and take a new backup")
            yield from _check_authorities(host, master, lost.minor, is_renamed=False)
    if url_host(lost.endpoint) in lost.addresses.values():
        what = f"the cluster's endpoint {lost.endpoint} is a master's own address"
        yield warn(Check.API_ENDPOINT, "", what, "on other addresses, every kubeconfig must change, even on workers")
    yield from check_leftovers((), stranded)


def _check_authorities(name: str, model: LostMaster, minor: int, *, is_renamed: bool) -> Iterator[Finding]:
    if minor < OLDEST_MINOR:
        yield block(Check.TOOLS, name, f"new certificates need kubeadm 1.{OLDEST_MINOR} or later", _OLD_PLACES)
    if absent := [file for file in SHARED_FILES if f"{model.pki}/{file}" not in model.paths]:
        what = f"kubeadm cannot issue its certificates: the archive lacks {join_names(absent)}"
        remedy = f"with an external CA, {_OLD_PLACES}; after `put-back`, renew any expired certificate"
        yield block(Check.MISSING_FILE, name, what, remedy)
    serving = {model.api_flags.get("tls-cert-file"), *map(model.etcd_flags.get, ("cert-file", "peer-cert-file"))}
    foreign = sorted(path for path in serving if path and path not in model.issued_paths)
    if foreign and is_renamed:
        what = printable(f"kubeadm does not issue {join_names(foreign)}, which was issued for {model.host}")
        yield block(Check.MISSING_FILE, name, what, _OLD_PLACES, can_override=True)


def _check_can_issue(successor: Successor, model: LostMaster, minor: int, kubectl: KubectlCommand) -> Iterator[Finding]:
    name = successor.host
    yield from _check_authorities(name, model, minor, is_renamed=bool(successor.renames))
    if f"{KUBELET_PKI}/kubelet-server-current.pem" in model.paths:
        what = "its kubelet will request a serving certificate: until then, `kubectl logs` fails for its pods"
        remedy = f"unless a controller does, approve it: {kubectl.in_sentence('get', 'csr')}"
        yield warn(Check.OTHER_MACHINES, name, what, remedy)
    if successor.serving_pair is ServingPair.OWN and "kubelet-certificate-authority" in model.api_flags:
        what = "the API server will not trust the kubelet's self-signed certificate: `kubectl logs` fails for its pods"
        yield warn(Check.OTHER_MACHINES, name, what, "after the run, issue one for it, and set tlsCertFile again")


def _check_machine(machine: NewMachine) -> Iterator[Finding]:
    name = machine.host.name
    for check, text in machine.kubeadm.objections.items():
        what = printable(f"kubeadm preflight error ({check}): {text}")
        yield warn(Check.KUBEADM_PREFLIGHT, name, what, "correct that, unless the old masters ran with the same fault")


def check_old_cluster_gone(machines: Sequence[NewMachine], views: Collection[EndpointView]) -> Iterator[Finding]:
    """Block while an API server responds that the run would not stop. Workers would alternate between two clusters."""
    installed = [machine.facts for machine in machines if not is_empty(machine.facts)]
    serving = [facts for facts in installed if facts.api.port in facts.machine.listens]
    endpoints = set()
    old_masters: set[str] = set()
    for view in views:
        if not serving and view.url in view.answering:
            endpoints.add(view.url)
        old_masters.update(view.answering - {view.url})
    if endpoints:
        what = f"an API server still responds at {join_names(sorted(endpoints))}, and not on one of these machines"
        remedy = "power the old masters off; if one of them still works, keep it and `join` the new machines"
        yield block(Check.OLD_CLUSTER, "", what, remedy)
    elif old_masters:
        what = f"an API server still responds at an old master's address: {join_names(sorted(old_masters))}"
        remedy = "power it off; if that address now belongs to another cluster: --override old-cluster"
        yield block(Check.OLD_CLUSTER, "", what, remedy, can_override=True)


def check_endpoint(
    lost: LostCluster, move: Move, machines: Sequence[NewMachine], views: Mapping[str, EndpointView | None]
) -> Iterator[Finding]:
    """Report the hosts that would not find the new masters. A host that did not respond has no view."""
    if move.endpoint != lost.endpoint:
        what = f"the cluster's endpoint was {lost.endpoint}, a master's own address: it will become {move.endpoint}"
        remedy = "change `server:` in every kubeconfig, or add the old address to a new master and plan again"
        yield warn(Check.API_ENDPOINT, "", what, remedy)
    own = {*machine.facts.machine.own_addresses for machine in machines}
    reachable = {address for address in own if not is_loopback(address)}
    hosts: dict[Finding, list[str]] = {}
    for host, view in views.items():
        if finding := _evaluate_view(host, view, lost, move, reachable):
            hosts.setdefault(finding, []).append(host)
    for finding, names in hosts.items():
        yield on_hosts(finding, names)


def _evaluate_view(
    host: str, view: EndpointView | None, lost: LostCluster, move: Move, own: set[str]
) -> Finding | None:
    targets = ", ".join(successor.address for successor in move.successors)
    if view is None:
        what = "which API server address it uses: the host did not report it"
        return unchecked(Check.API_ENDPOINT, "", what, f"make sure that {move.endpoint} points to {targets}")
    name = url_host(view.url)
    dead = sorted(view.addresses & move.heirs.keys())
    if view.addresses.isdisjoint(own):  # an excluded master has no replacement
        dead = sorted(view.addresses.intersection(lost.addresses.values()))
    remedy = f"make {name} resolve to {targets} or their load balancer, in DNS or in /etc/hosts"
    if name in dead and name == url_host(move.endpoint):
        what = f"the endpoint {view.url} is the address of an excluded master"
        remedy = "add that address to another master, or remove the lost master from the inventory"
    elif name in dead:
        what = f"its kubelet looks for the API server at {name}, which was an old master"
        replacement = rf"s#\(server\W*\)https://[][:alnum:].:[-]*#\1{move.endpoint}#"  # YAML or JSON
        edit = shell_line(("sed", "-i", replacement, "/etc/kubernetes/kubelet.conf"))
        remedy = f"run there: {edit} && systemctl restart kubelet"
    elif dead:
        what = f"the endpoint {view.url} points to {join_names(dead)}, where an old master was"
    elif not view.addresses:
        what = f"the name of the endpoint {view.url} does not resolve"
    elif view.addresses <= own:
        return None
    else:
        return _evaluate_balancer(host, view, lost, move)
    return block(Check.API_ENDPOINT, "", what, remedy, can_override=True)


def _evaluate_balancer(host: str, view: EndpointView, lost: LostCluster, move: Move) -> Finding | None:
    # A load balancer in a static pod cannot respond yet: the run itself starts it.
    balancers = {each.host: lost.masters[each.model].balancer for each in move.successors}
    is_local = all(map(is_loopback, view.addresses))
    if is_local and host in balancers and url_port(view.url) in balancers[host].ports:
        return None
    targets = ", ".join(successor.address for successor in move.successors)
    if any(each.announces and view.addresses <= each.interfaces.keys() for each in balancers.values()):
        if not any(successor.renames for successor in move.successors):
            return None
        what = f"whether the new masters can take the virtual address of {view.url}: their static pods will announce it"
        return unchecked(Check.API_ENDPOINT, "", what, f"make sure that {targets} are in its network")
    what = f"whether {view.url} points to the new masters: it is a load balancer or a virtual address"
    return unchecked(Check.API_ENDPOINT, "", what, f"before you confirm, make it forward to {targets}")


def check_balancer(successor: Successor, move: Move, places: Mapping[str, Sequence[str]]) -> Iterator[Finding]:
    """``places`` has the `PATH:LINE` of each setting of the machine's load balancer that uses a lost address."""
    targets = ", ".join(each.address for each in move.successors)
    for address, lines in places.items():
        what = printable(f"its load balancer still lists {address}, an old master, in {', '.join(lines)}")
        heir = (move.heirs | successor.renames).get(address, "a new master's address")
        when = "before you confirm" if successor.is_intact else _WHEN_WRITTEN
        remedy = f"put {heir} there (the masters are {targets}) and restart the load balancer, {when}"
        yield warn(Check.API_ENDPOINT, successor.host, what, remedy)


def check_provider_id(host: str, node: str, provider_id: str, inventory: Inventory) -> Finding:
    """Return the warning for a machine whose files and Node the run cannot adapt."""
    what = printable(
        f"its Node will keep the providerID {provider_id}: a cloud provider deletes Nodes of lost instances"
    )
    deletion = _kubectl_after_run(inventory.host(host), inventory).in_sentence("delete", f"node/{node}")
    remedy = f"on a new instance, after the run: drop the id from kubelet's settings, {deletion}, restart kubelet"
    return warn(Check.OTHER_MACHINES, host, what, remedy)


def check_leftovers(places: Sequence[str], volumes: Sequence[str]) -> Iterator[Finding]:
    if volumes:
        what = printable(f"these PVs were on the old masters' local disks: {join_names(volumes)}")
        yield warn(Check.OTHER_MACHINES, "", what, "restore their data elsewhere, and recreate them")
    if places:
        what = printable(f"an old master's address will remain in {join_names(places)}")
        yield warn(Check.OTHER_MACHINES, "", what, "if something connects to that address, correct it after the run")
