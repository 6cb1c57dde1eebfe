"""Probes of the kubelet configuration, an etcd pod's configuration and the encryption configuration."""

import json

import pytest
import yaml

from orchestrator.core.hosts.encryption import parse_rules
from orchestrator.distros.static_pods import etcd_config_texts

SECRET = "c2VjcmV0IGlzIHNlY3VyZSwgb3IgaXMgaXQ/Cg=="
ENCRYPTION = {
    "kind": "EncryptionConfiguration",
    "resources": [
        {
            "resources": ["secrets", "*.example.com"],
            "providers": [{"aescbc": {"keys": [{"name": "a", "secret": SECRET}, {"secret": "b3RoZXI=", "name": "b"}]}}],
        },
        {"resources": ["*.*"], "providers": [{"kms": {"name": "vault", "endpoint": "unix:///a"}}, {"identity": {}}]},
    ],
}
SERIALIZERS = (
    yaml.safe_dump,
    json.dumps,
    lambda config: yaml.safe_dump(config, sort_keys=False).replace("\n", "\r\n"),
    lambda config: yaml.safe_dump(config).replace("secret: ", "secret: >-\n          "),
    lambda config: yaml.safe_dump(config).replace("secret: ", "secret:\n          "),
)


def test_encryption_rules_are_read_without_their_keys(host):
    parsed = []
    for serialize in SERIALIZERS:
        (host.root / "encryption").write_text(serialize(ENCRYPTION))
        facts = host.facts("observe/needs.sh", needs="", encryption=host.root / "encryption", shared=())
        assert SECRET[:8] not in str(facts)
        parsed.append(parse_rules(facts["encryption_rules"]))
    first, second = parsed[0]
    assert parsed == [parsed[0]] * len(SERIALIZERS)
    assert (first.resources, list(first.keys)) == (("secrets", "*.example.com"), ["aescbc a", "aescbc b"])
    assert len(set(first.keys.values())) == 2
    assert (second.resources, dict(second.keys)) == (("*.*",), {"kms vault": (), "identity": ()})


def test_configuration_of_an_etcd_pod_is_found_behind_its_mount(host):
    manifests, mounted = host.root / "manifests", host.root / "etc"
    for path, text in {
        manifests / "etcd.yaml": f"- --config-file=/conf/sub/etcd.yml\n- path: {mounted}\n- /conf/key\n",
        mounted / "sub/etcd.yml": "listen-client-urls: http://a:1\n",
        mounted / "key": "private",
    }.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    facts = host.facts("observe/host.sh", state=host.state, hosts="/dev/null", manifests=manifests, units=())
    assert etcd_config_texts(facts) == {f"{mounted}/sub/etcd.yml": "listen-client-urls: http://a:1\n"}


@pytest.mark.parametrize(
    ("text", "path"),
    [("staticPodPath: /etc/other # old\n", "/etc/other"), ('{"staticPodPath":"/m/"}', None), ("kind: x\n", "")],
)
def test_static_pod_path_is_reported_if_it_differs(host, text, path):
    (host.root / "config").write_text(text)
    host.program("systemctl", f"echo 'ExecStart=kubelet --config={host.root}/config'")
    host.program("grep", 'case "$*" in *"/comm"*) exit 1 ;; esac; exec /bin/grep "$@"')  # this machine's own kubelet
    facts = host.facts("observe/host.sh", state=host.state, hosts="/dev/null", kubelet="k", manifests="/m", units=())
    assert facts.get("kubelet_pod_path", "absent").strip() == ("absent" if path is None else path)
