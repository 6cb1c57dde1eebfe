"""Decide how kubeadm configures an empty machine."""

import json

from orchestrator.core.hosts.join.kubeadm import Replacement, api_server_flags, bound_addresses, runtime_socket
from orchestrator.core.hosts.network import is_address, url_host
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.plans.master import RunHost
from orchestrator.core.settings.own import own_names
from orchestrator.core.settings.value import host_settings


def plan_new_master(new: Replacement, run: str, *, ignores_objections: bool) -> NewMasterSettings:
    members = {key: urls for key, urls in new.live.members.items() if key not in new.old_members}
    members[new.node] = (new.etcd.peer_url,)
    return NewMasterSettings(
        host=new.host.name,
        sponsor=new.sponsor.host,
        renames=_renames(new),
        etcd_flags={
            "name": new.node,
            "initial-advertise-peer-urls": new.etcd.peer_url,
            "initial-cluster": ",".join(f"{name}={url}" for name, urls in members.items() for url in urls),
            "initial-cluster-state": "existing",
        },
        configuration=_join_configuration(new, run, ignores_objections=ignores_objections),
    )


def _renames(new: Replacement) -> dict[str, str]:
    sponsor = new.sponsor
    renames = {name: new.node for name in own_names(host_settings(sponsor)) if not is_address(name)}
    for address in bound_addresses(sponsor):
        if address in new.routes:
            renames[address] = new.routes[address]
    # kubeadm issues the certificates of etcd and the API server for one address.
    model = new.sponsor_etcd
    advertised = api_server_flags(sponsor).get("advertise-address", "")
    for address in (url_host(model.peer_url), url_host(model.client_url), advertised):
        if address in bound_addresses(sponsor):
            renames[address] = new.address
    return renames


def _join_configuration(new: Replacement, run: str, *, ignores_objections: bool) -> str:
    # These directories may hold `lost+found` or other pods. A check has made sure that no master's files are there.
    directories = (new.cluster.data, "/etc/kubernetes/manifests")
    accepted = [*new.machine.objections, *(f"DirAvailable-{path.replace('/', '-')}" for path in directories)]
    registration: dict[str, object] = {
        "name": new.node,
        "criSocket": runtime_socket(new.facts, new.sponsor, new.cluster.minor),
        "imagePullPolicy": "Never" if new.has_images else "IfNotPresent",
        # Until 1.27, kubeadm accepts `all` only on its command line, and no version accepts it with other names.
        "ignorePreflightErrors": [] if ignores_objections else accepted,
    }
    if new.marks:
        registration["taints"] = [taint._asdict() for taint in new.marks.taints]
    folder = f"{RunHost(new.host, run).run_dir}/credentials"
    document = {
        "apiVersion": new.cluster.api_version,
        "kind": "JoinConfiguration",
        "caCertPath": f"{new.cluster.pki}/ca.crt",
        "discovery": {"file": {"kubeConfigPath": f"{folder}/discovery.conf"}},
        "controlPlane": {"localAPIEndpoint": {"advertiseAddress": new.address, "bindPort": new.sponsor.api.port}},
        "nodeRegistration": registration,
        "patches": {"directory": f"{folder}/patches"},
    }
    return json.dumps(document)
