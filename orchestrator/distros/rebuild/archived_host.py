"""The facts that a host will have once an archive's files are installed. No file leaves the laptop for this."""

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.etcd_tools import parse_tools
from orchestrator.core.hosts.host_facts import HostFacts, MemberFacts, VolumeFacts
from orchestrator.core.hosts.join.kubeadm import api_server_flags
from orchestrator.core.hosts.parse_host import parse_units
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG, credential_files
from orchestrator.core.hosts.trust import Certificate, CertificateSubject, StartRequirements
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros.encryption_file import read_encryption_rules
from orchestrator.distros.host_files import kubelet_paths
from orchestrator.distros.rebuild.unit_file import UnitSettings, environment_texts, format_properties, read_unit

_ETCD_URL_LINE = re.compile(r"(?im)^.*(?:urls|initial.cluster|etcd.servers|value:).*$")
_URL_START = re.compile(r"https?://[\w.-]+(?=:\d+(?![^\s,]*@))")
"""A URL's scheme and host. It does not match a URL with a password."""


@dataclass(frozen=True, slots=True)
class ArchivedHost:
    """The ``AssumedFiles`` of one host.

    Attributes:
        issued: Further paths, which the run creates.
        has_agent: Whether a vendor's agent manages etcd and its volume.
        missing_images: The images that the host lacks, besides those of the control plane.
    """

    host: Host
    tree: FileTree
    certificate_at: Callable[[str], Certificate | None]
    issued: tuple[str, ...] = ()
    has_agent: bool = False
    missing_images: tuple[str, ...] = ()

    def unit(self, name: str, loaded: str = "", hostname: str = "") -> UnitSettings:
        return read_unit(self.tree, f"{self.host.paths.units}/{service_name(name)}", loaded, hostname)

    @property
    def manifests(self) -> dict[str, str]:
        texts = self.tree.glob(f"{self.host.paths.manifests.rstrip('/')}/*")
        return {path.rpartition("/")[2]: text for path, text in texts.items()}

    def fact_script_inputs(self) -> ScriptValues:
        lines = _ETCD_URL_LINE.findall("\n".join(self.tree.texts().values()))
        urls = sorted(set(_URL_START.findall("\n".join(lines))))
        return {"urls": " ".join(urls), "etcd_user": "".join(self.unit(self.host.units.etcd)["User"])}

    # --- the first query ----------------------------------------------------------------------------------

    def amend_output(self, printed: Mapping[str, str]) -> dict[str, str]:
        replaced = ("etcd_environment_", "api_environment_", "kubelet_pod_path", "kubelet_certificate")
        amended = {name: value for name, value in printed.items() if not name.startswith(replaced)}
        for unit, state in parse_units(printed.get("units", "")).items():
            if state == "not-found" and f"{self.host.paths.units}/{unit}" in self.tree:
                amended["units"] += f"\n\nId={unit}\nActiveState=inactive"
        for path, text in self.tree.texts().items():
            if "peer-urls" in text or "client-urls" in text:
                amended[f"pod_config_{path}"] = f"{path}\n{text}"
        amended.update(self._unit_output("etcd", self.host.units.etcd, printed))
        amended.update(self._unit_output("api", self.host.units.api_server, printed))
        amended.update(self._kubelet_output())
        return amended

    def _unit_output(self, name: str, unit: str, printed: Mapping[str, str]) -> Iterator[tuple[str, str]]:
        """Yield what `lib/facts/unit_facts.sh` will print."""
        settings = self.unit(unit, printed.get(f"{name}_unit", ""), printed.get("hostname", "").strip())
        if not settings["ExecStart"]:
            return
        yield f"{name}_unit", format_properties(settings)
        environments = environment_texts(self.tree, settings)
        for number, text in enumerate(environments, start=1):
            yield f"{name}_environment_{number}", text
        if name != "etcd":
            return
        words = " ".join((*settings["ExecStart"], *settings["Environment"]))
        config = _last_value("config-file|ETCD_CONFIG_FILE", (words, *environments))
        if config in self.tree:
            yield "config_path", config
            yield "config", self.tree.text(config)
        program = self.tree.text(settings["ExecStart"][0])
        if program.startswith("#!"):
            yield "script", program

    def _kubelet_output(self) -> Iterator[tuple[str, str]]:
        settings = self.unit(self.host.units.kubelet)
        texts = [self.tree.text(path) for path in kubelet_paths(self.host, service_name(self.host.units.kubelet))]
        texts += [*settings["Environment"], *environment_texts(self.tree, settings)]
        texts.append(self.tree.text(_last_value("--config", texts)))
        yield "kubelet_name", _last_value("--hostname-override", texts)
        if endpoint := _last_value("--container-runtime-endpoint|containerRuntimeEndpoint", texts):
            yield "kubelet_endpoint", endpoint
        if certificate := self.certificate_at(_last_value("--kubeconfig", texts) or KUBELET_KUBECONFIG):
            yield "kubelet_subject", certificate.subject
            yield "kubelet_certificate", f"{certificate.path}\t{certificate.state}\t{certificate.ends}\t"

    # --- the second query ---------------------------------------------------------------------------------

    def amend_facts(self, facts: HostFacts) -> HostFacts:
        return replace(
            facts, is_rebuilt=True, needs=self._needs(facts), member=self._member(facts), volume=self._volume(facts)
        )

    def _needs(self, facts: HostFacts) -> StartRequirements:
        needs = facts.needs
        credentials = credential_files(facts)
        servers = [(path, _last_value("server", [self.tree.text(path)])) for path in credentials]
        hashes = {path: digest for path, digest in needs.hashes.items() if path not in self.issued}
        logins = tuple((path, "" if self._brings(path) else fault) for path, fault in needs.logins)
        return replace(
            needs,
            certificates=self._certificates(credentials, needs.certificates),
            missing_files=self._lacking(needs.missing_files),
            missing_images=tuple(dict.fromkeys((*needs.missing_images, *self.missing_images))),
            servers=tuple((path, url) for path, url in servers if url),
            logins=logins,
            hashes=hashes | self._hashes(hashes),
            subjects=self._subjects(facts),
        )

    def _subjects(self, facts: HostFacts) -> tuple[CertificateSubject, ...]:
        paths = (self.host.paths.kubeconfig, api_server_flags(facts).get("kubelet-client-certificate", ""))
        return tuple(
            CertificateSubject.parse(certificate.subject) for certificate in self._certificates(filter(None, paths), ())
        )

    def _member(self, facts: HostFacts) -> MemberFacts:
        member = facts.member
        trust = replace(member.trust, files=member.trust.files | self._hashes(facts.api.shared_files))
        if facts.api.encryption in self.tree:
            trust = replace(trust, encryption=read_encryption_rules(self.tree.text(facts.api.encryption)))
        if etcd := member.config:
            paths = (etcd.peer_tls.cert, etcd.client_tls.cert, etcd.peer_tls.ca)
            trust = replace(trust, certificates=self._certificates(paths, trust.certificates))
            if self.has_agent:  # it cannot confirm the path without its configuration
                member = replace(member, other_data=etcd.data)
            if etcd.image in facts.needs.missing_images and runtime_unit(self.host, facts) not in ("crio", "cri-o"):
                member = replace(member, tools=(*member.tools, *parse_tools(f"image - {etcd.image}")))
        if member.missing_certificates:  # that is why our queries fail, while the API server keeps its connection
            member = replace(member, serves_only_api=False)
        return replace(member, trust=trust, missing_certificates=self._lacking(member.missing_certificates))

    def _volume(self, facts: HostFacts) -> VolumeFacts:
        volume = facts.volume
        etcd = facts.member.config
        if self.has_agent or etcd is None:
            return volume
        if volume.data_disk is None:  # the run creates the directory
            return replace(volume, data_disk=volume.parent_disk, keeps_beside=True)
        packaged = f"{etcd.data}/default/member"  # Debian's package starts an etcd of its own when it is installed
        return replace(volume, members_on_disk=tuple(path for path in volume.members_on_disk if path != packaged))

    def _brings(self, path: str) -> bool:
        return path in self.tree or path in self.issued

    def _lacking(self, paths: Iterable[str]) -> tuple[str, ...]:
        return tuple(path for path in paths if not self._brings(path))

    def _hashes(self, paths: Iterable[str]) -> dict[str, str]:
        contents = {path: self.tree.content(path) for path in paths}
        return {path: hashlib.sha256(content).hexdigest() for path, content in contents.items() if content is not None}

    def _certificates(self, paths: Iterable[str], on_host: Iterable[Certificate]) -> tuple[Certificate, ...]:
        archived = filter(None, map(self.certificate_at, dict.fromkeys(paths)))
        return (*archived, *(certificate for certificate in on_host if not self._brings(certificate.path)))


def archived_endpoint(host: Host, tree: FileTree) -> str:
    """Return the server in the administrator's kubeconfig, or else in kubelet's. It is empty if there is neither."""
    return _last_value("server", (tree.text(KUBELET_KUBECONFIG), tree.text(host.paths.kubeconfig)))


def _last_value(names: str, texts: Iterable[str]) -> str:
    """Return the last value of a flag, a variable or a YAML key, outside comments. ``names`` is a pattern."""
    values = re.findall(rf"""(?m)^[^#\n]*?(?:{names})[=: ] *["']?([^\s"'$]+)""", "\n".join(texts))
    return values[-1] if values else ""
