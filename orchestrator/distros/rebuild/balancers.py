"""Read the balancers that run on the masters themselves, and adapt their configuration to other machines.

Source: kubeadm's "High Availability Considerations", and the manuals of haproxy, nginx, keepalived and kube-vip.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.hosts.network import is_address
from orchestrator.core.hosts.rebuild.lost_cluster import Balancer
from orchestrator.core.model.rebuild import Move, Successor
from orchestrator.core.settings.own import replace_name
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.join.kubeadm_carry import Renamer

_PROGRAM = re.compile("haproxy|nginx|keepalived|kube-vip")
_SECTION = re.compile(r"\s*(backend|listen|peers|upstream)\s+[^\s;]+\s*(\{|#|$)")
_TARGET = re.compile(
    r"(?P<start>\s*(?:server|peer)\s+)(?:(?P<label>[^\s:]+)\s+)?"
    r"(?P<host>\[[\da-fA-F:]+\]|[\da-fA-F]*:[\da-fA-F:]+|[\w.-]+):(?P<port>\d+)(?P<options>[\s;].*|)"
)
"""haproxy's `server LABEL HOST:PORT OPTIONS`, or nginx's, which has no label."""
_USES_LABELS = re.compile(r"(?m)^[^#\n]*\b(use-server|track|srv_is_up)\b")
_OWN_SETTING = re.compile(r"\s*(bind|listen|source|unicast_src_ip|mcast_src_ip)\s")
_PEERS = re.compile(r"(?m)^([ \t]*)unicast_peer\s*\{([^}]*)\}")
_KUBEADM_FILE = re.compile(
    r"/etc/kubernetes/(pki/.*|manifests/.*|(.*admin|kubelet|controller-manager|scheduler)\.conf)"
)
"""kube-vip mounts a kubeconfig, or its whole directory."""
_COMMENT = re.compile(r"(?m)(^|\s)[#!].*")


def _is_balancer_file(path: str, pods: Collection[StaticPod]) -> bool:
    if any(pod.path == path for pod in pods):
        return False
    if path.startswith(("/etc/haproxy/", "/etc/keepalived/")):
        return True
    mounted = (mount.rstrip("/") for pod in _balancer_pods(pods) for mount in _host_paths(pod))
    is_mounted = any(f"{path}/".startswith(f"{mount}/") for mount in mounted)
    return is_mounted and not _KUBEADM_FILE.fullmatch(path)


def read_balancer(texts: Mapping[str, str], pods: Collection[StaticPod]) -> Balancer:
    """``texts`` has a master's files, by path."""
    paths = frozenset(path for path in texts if _is_balancer_file(path, pods))
    settings = _COMMENT.sub("", "\n".join(texts[path] for path in sorted(paths)))
    interfaces = dict(_keepalived_addresses(settings))
    for pod in _balancer_pods(pods):
        interfaces.update(_kube_vip_addresses(pod))
    ports = frozenset(map(int, re.findall(r"(?m)^\s*(?:bind|listen)\s+(?:\S*:)?(\d{1,5})\b(?!\.)", settings)))
    programs = {*_PROGRAM.findall(pod.text) for pod in _balancer_pods(pods)}
    return Balancer(
        paths=paths | {pod.path for pod in _balancer_pods(pods)},
        interfaces=interfaces,
        announces=not programs.isdisjoint(("keepalived", "kube-vip")),
        ports=frozenset() if programs.isdisjoint(("haproxy", "nginx")) else ports,
    )


def _balancer_pods(pods: Collection[StaticPod]) -> list[StaticPod]:
    others = [pod for pod in pods if pod.component is None]
    return [pod for pod in others if _PROGRAM.search(" ".join((pod.name, *pod.images)))]


def _spec(pod: StaticPod) -> object:
    document = next(read_documents(pod.text), None)
    return document.get("spec") if isinstance(document, dict) else None


def _listed(parent: object, key: str) -> list[object]:
    items = parent.get(key) if isinstance(parent, dict) else None
    return items if isinstance(items, list) else []


def _host_paths(pod: StaticPod) -> Iterator[str]:
    for volume in _listed(_spec(pod), "volumes"):
        match volume:
            case {"hostPath": {"path": str(path)}} if path.strip("/") not in ("", "etc"):
                yield path


def _keepalived_addresses(settings: str) -> Iterator[tuple[str, str]]:
    for instance in settings.split("vrrp_instance")[1:]:
        interface = re.search(r"\binterface\s+([\w.@-]+)", instance)
        for block in re.findall(r"virtual_ipaddress(?:_excluded)?\s*\{([^}]*)\}", instance):
            for address in filter(is_address, re.findall(r"(?m)^\s*([^\s/]+)", block)):
                yield address, interface[1] if interface else ""


def _kube_vip_addresses(pod: StaticPod) -> Iterator[tuple[str, str]]:
    variables = {}
    for container in _listed(_spec(pod), "containers"):
        for variable in _listed(container, "env"):
            match variable:
                case {"name": str(name), "value": str(value)}:
                    variables[name] = value
    addresses = variables.get("address") or variables.get("vip_address", "")
    for address in filter(is_address, addresses.split(",")):
        yield address, variables.get("vip_interface", "")


@dataclass(frozen=True, slots=True)
class BalancerEditor:
    """Adapts one machine's files. What is not certain stays as it is, and a check reports it."""

    move: Move
    successor: Successor
    api_port: int

    def adapt(self, text: str) -> str:
        lines = text.split("\n")
        named = _addresses_in(text, self.move.old_masters.values())
        is_about_itself = self.successor.renames.keys() >= set(named)
        edited = [self._adapt_line(line, is_about_itself=is_about_itself) for line in lines]
        # A removed or renamed label would make haproxy reject the lines that refer to it.
        if not _USES_LABELS.search(text):
            for numbers in self._lists_of_masters(lines):
                targets = self._adapt_list([lines[number] for number in numbers])
                for number in numbers:
                    edited[number] = "\0"
                edited[numbers[0]] = "\n".join(targets)
        adapted = "\n".join(line for line in edited if line != "\0")
        return _PEERS.sub(self._adapt_peers, adapted)

    def _adapt_line(self, line: str, *, is_about_itself: bool) -> str:
        renames = self.successor.renames
        if _TARGET.fullmatch(line):
            renames = self.move.heirs | renames
        elif not (is_about_itself or _OWN_SETTING.match(line)):
            return line
        renames = {old: new for old, new in renames.items() if old not in self.move.virtual_addresses}
        return Renamer(renames, frozenset()).rename(line)

    def _lists_of_masters(self, lines: Sequence[str]) -> Iterator[list[int]]:
        """Yield the numbers of the lines with which a section balances one port between the masters."""
        known = {*self.move.old_masters, *self.move.old_masters.values()}
        lists: dict[tuple[int, int], list[int]] = {}
        section = 0
        for number, line in enumerate(lines):
            if _SECTION.match(line):
                section = number
            target = _TARGET.fullmatch(line)
            if target and not known.isdisjoint(_names(target)):
                lists.setdefault((section, int(target["port"])), []).append(number)
        had_one_master = len(self.move.old_masters) == 1
        for (_, port), numbers in lists.items():
            if len(numbers) > 1 or (had_one_master and port == self.api_port):
                yield numbers

    def _adapt_list(self, lines: Sequence[str]) -> list[str]:
        targets = list(filter(None, map(_TARGET.fullmatch, lines)))
        dead = [target for target in targets if not self.move.heirs.keys().isdisjoint(_names(target))]
        living = [target for target in targets if target not in dead]
        listed = {*_names(target) for target in living}
        labels = {target["label"] for target in living}
        adapted = [target[0] for target in living]
        for each in self.move.successors:
            if listed.isdisjoint((each.node, each.address)):
                model = dead.pop(0) if dead else targets[-1]
                label = f"{each.node}-new" if each.node in labels else each.node
                adapted.append(_retarget(model, label, each.address))
        return adapted

    def _adapt_peers(self, block: re.Match[str]) -> str:
        indent = block[1]
        peers = _COMMENT.sub("", block[2]).split()
        if not all(map(is_address, peers)) or set(peers).isdisjoint(self.move.old_masters.values()):
            return block[0]
        living = [peer for peer in peers if peer not in self.move.heirs]
        addresses = dict.fromkeys((*living, *(each.address for each in self.move.successors)))
        others = [address for address in addresses if address != self.successor.address]
        if others == peers:
            return block[0]
        listed = "".join(f"{indent}    {address}\n" for address in others)
        return f"{indent}unicast_peer {{\n{listed}{indent}}}"


def _names(target: re.Match[str]) -> set[str]:
    """Return what a target's host may be called. A Node's name often lacks the domain."""
    host = target["host"].strip("[]")
    return {host} if is_address(host) else {host, host.partition(".")[0]}


def _retarget(model: re.Match[str], label: str, address: str) -> str:
    host = f"[{address}]" if ":" in address else address
    options = re.sub(r"\s+id\s+\d+", "", model["options"])  # an id must be unique, and haproxy can choose one
    options = replace_name(options, model["host"].strip("[]"), address)
    if model["label"] is None:
        return f"{model['start']}{host}:{model['port']}{options}"
    options = re.sub(rf"(?<=\s){re.escape(model['label'])}(?!\S)", label, options)
    return f"{model['start']}{label} {host}:{model['port']}{options}"


def find_lost_addresses(files: Iterable[HostFile], balancer: Balancer, move: Move) -> dict[str, list[str]]:
    """Return the `PATH:LINE` of each setting that names an address which no master has any more, by address."""
    renames = [each.renames for each in move.successors]
    in_use = {*move.virtual_addresses, *(new for each in renames for new in each.values())}
    in_use.update(address for address in move.old_masters.values() if address not in move.heirs)
    lost = sorted(filter(is_address, set(move.heirs).union(*renames) - in_use))
    places: dict[str, list[str]] = {}
    for file in files:
        if file.path not in balancer.paths:
            continue
        for number, line in enumerate(file.content.decode(errors="replace").split("\n"), start=1):
            for address in _addresses_in(line, lost):
                places.setdefault(address, []).append(f"{file.path}:{number}")
    return places


def _addresses_in(text: str, addresses: Iterable[str]) -> list[str]:
    settings = _COMMENT.sub("", text)
    return [address for address in addresses if replace_name(settings, address, "") != settings]
