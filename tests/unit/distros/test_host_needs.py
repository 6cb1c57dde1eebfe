"""What kubelet and the static pods will open, and what of it an archive lacks."""

import pytest

from orchestrator.distros.rebuild.host_needs import find_needs
from tests.support.builders import inventory
from tests.support.lost_masters import with_texts
from tests.support.static_pods import HAPROXY, manifest, mount

HOST = inventory().masters[0]
POD = f"{HOST.paths.manifests}/pod.yaml"
CONFIG = "/var/lib/kubelet/config.yaml"
KUBECONFIG = "/etc/kubernetes/kubelet.conf"
KUBELET = {"/var/lib/kubelet/kubeadm-flags.env": "", CONFIG: "", KUBECONFIG: ""}


def needs_of(texts, issued=()):
    return find_needs(HOST, with_texts((), KUBELET | texts), issued)


def lacking(texts, issued=()):
    needs = needs_of(texts, issued)
    return {each.path for each in needs.missing_configuration}, {each.path for each in needs.from_machine}


@pytest.mark.parametrize(
    ("volume", "configuration", "from_machine"),
    [
        (mount("/etc/haproxy/haproxy.cfg", "FileOrCreate"), "/etc/haproxy/haproxy.cfg", ""),
        (mount("/etc/keepalived/check_apiserver.sh"), "/etc/keepalived/check_apiserver.sh", ""),
        (mount("/opt/lb/", "DirectoryOrCreate", "/etc/nginx"), "/opt/lb", ""),
        (mount("/opt/rules", readOnly=True), "/opt/rules", ""),
        (mount("/etc", "Directory", "/x", subPath="lb/lb.cfg"), "/etc/lb/lb.cfg", ""),
        (mount("/var/lib/etcd", "DirectoryOrCreate", readOnly=True), "", ""),
        (mount("/opt/state"), "", ""),
        (mount("/etc/ssl/certs", "DirectoryOrCreate", readOnly=True), "", ""),
        (mount("/etc/localtime"), "", ""),
        (mount("/lib/modules", "Directory", readOnly=True), "", "/lib/modules"),
        (mount("/var/log/audit/audit.log", "FileOrCreate"), "", "/var/log/audit"),
        (mount("/etc/vault/agent", "Socket"), "", "/etc/vault/agent"),
    ],
)
def test_mounts(volume, configuration, from_machine):
    assert lacking({POD: manifest("lb", volume)}) == ({configuration} - {""}, {from_machine} - {""})


def test_files_are_followed_through_mounts_and_other_files():
    command = ("kube-apiserver", "--admission-control-config-file=/in/admission.yaml", "--oidc-ca-file=/image/ca.crt")
    texts = {
        POD: manifest("kube-apiserver", mount("/srv/api", "DirectoryOrCreate", "/in"), command=command),
        "/srv/api/admission.yaml": "kind: AdmissionConfiguration\nplugins:\n- path: hook.yaml\n# path: /in/old\n",
        "/srv/api/hook.yaml": "kubeConfigFile: /in/hook.conf\n",
        "/srv/api/hook.conf": "clusters: []\nclient-key: keys/hook.key\nclient-certificate-data: abcd\n",
    }
    assert lacking(texts) == ({"/srv/api/keys/hook.key"}, set())
    assert lacking(texts, issued=["/srv/api/keys/hook.key"]) == (set(), set())


def test_a_kms_socket_comes_from_the_machine_unless_a_pod_serves_it():
    sockets = mount("/run/kms", "DirectoryOrCreate")
    command = ("kube-apiserver", "--encryption-provider-config=/etc/keys.yaml")
    texts = {
        POD: manifest("kube-apiserver", sockets, mount("/etc/keys.yaml", "File"), command=command),
        "/etc/keys.yaml": "endpoint: unix:///run/kms/socket\n",
    }
    assert lacking(texts) == (set(), {"/run/kms/socket"})
    assert lacking({**texts, f"{POD}.kms": manifest("kms", sockets)}) == (set(), set())


def test_kubelets_files():
    flags = (
        "--cloud-config /etc/cloud.conf --config-dir=/etc/kubelet.d --bootstrap-kubeconfig=/etc/gone.conf "
        "--image-credential-provider-config=/etc/providers.yaml --image-credential-provider-bin-dir=/opt/bin"
    )
    texts = {
        "/etc/default/kubelet": f'KUBELET_EXTRA_ARGS="{flags}"',
        CONFIG: "tlsCertFile: /etc/replaced.crt\nresolvConf: /run/systemd/resolve/resolv.conf\n",
        "/etc/kubelet.d/tls.conf": "tlsCertFile: /etc/node.crt\n",
        "/etc/providers.yaml": "providers:\n- name: ecr\n",
        KUBECONFIG: "clusters: []\nclient-key: /var/lib/kubelet/pki/client.pem\n",
    }
    assert lacking(texts) == (
        {"/etc/cloud.conf", "/etc/node.crt", "/var/lib/kubelet/pki/client.pem"},
        {"/run/systemd/resolve/resolv.conf", "/opt/bin/ecr"},
    )


def test_environment_files_of_kubelets_unit():
    texts = {f"{HOST.paths.units}/{HOST.units.kubelet}.service.d/20.conf": "EnvironmentFile=/a\nEnvironmentFile=-/b\n"}
    assert lacking(texts) == ({"/a"}, set())
    assert needs_of(texts).optional == ("/b",)


def test_a_balancer_is_a_pod_or_a_unit():
    needs = needs_of({POD: HAPROXY, "/etc/haproxy/haproxy.cfg": "x", "/etc/keepalived/keepalived.conf": "x"})
    assert not needs.lacking
    assert needs.images == ("haproxy:1",)
    assert needs.other_pods == {"kube-system/haproxy": 1}
    assert needs.balancer_units == ("keepalived",)
