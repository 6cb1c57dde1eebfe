"""Conversion of Ansible inventories."""

import json

import pytest

from orchestrator.adapters.config.drafts import load_draft
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.ansible import draft_from_ansible
from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.draft import Draft, DraftHost
from orchestrator.core.inventory.file_kinds import is_ansible
from orchestrator.core.inventory.values import Login
from orchestrator.distros.recognition import guess_from_ansible
from orchestrator.errors import UsageError

INI = """
# kubespray's sample
[all]
node1 ansible_host=95.54.0.12 ip=10.3.0.1 etcd_member_name=etcd1
node2 ansible_host=95.54.0.13  # ip=10.3.0.2
node3 ip=10.3.0.3
node[4:5]
bastion ansible_host=x

[all:vars]
ansible_user=ops
ansible_port = 2222
ansible_ssh_private_key_file='~/.ssh/prod'

[kube_control_plane]
node1
node2

[etcd:children]
kube_control_plane
third

[third]
node3

[kube_node]
node2
node[4:5]

[bastion]
bastion

[k8s_cluster:children]
kube_control_plane
kube_node
"""

YAML = """
all:
  vars: {ansible_user: ops, ansible_port: 2222, ansible_ssh_private_key_file: ~/.ssh/prod}
  hosts:
    node1: {ansible_host: 95.54.0.12, ip: 10.3.0.1}
    node2: {ansible_host: 95.54.0.13}
    node3: {ip: 10.3.0.3}
    node[4:5]:
    bastion: {ansible_host: x}
  children:
    kube_control_plane: {hosts: {node1: , node2: }}
    etcd: {children: {kube_control_plane: , third: {hosts: {node3: }}}}
    kube_node: {hosts: {node2: , node4: , node5: }}
    bastion: {hosts: {bastion: }}
"""

LOGIN = {"ansible_user": "ops", "ansible_port": 2222, "ansible_ssh_private_key_file": "~/.ssh/prod"}
JSON = json.dumps(
    {
        "_meta": {
            "hostvars": {
                name: {**LOGIN, **host_vars}
                for name, host_vars in {
                    "node1": {"ansible_host": "95.54.0.12"},
                    "node2": {"ansible_host": "95.54.0.13"},
                    "node3": {"ip": "10.3.0.3"},
                    "node4": {},
                    "node5": {},
                    "bastion": {"ansible_host": "x"},
                }.items()
            }
        },
        "all": {"children": ["ungrouped", "etcd", "kube_node", "bastion"]},
        "etcd": {"hosts": ["node1", "node2", "node3"]},
        "kube_control_plane": {"hosts": ["node1", "node2"]},
        "kube_node": {"hosts": ["node2", "node4", "node5"]},
        "bastion": {"hosts": ["bastion"]},
    }
)


def convert(text: str, name: str = "prod") -> tuple[Draft, tuple[str, ...]]:
    data = read_yaml(text, as_ansible=True).data
    assert is_ansible(text, data)
    return draft_from_ansible(read_groups(text, data), name, "kubeadm")


@pytest.mark.parametrize("text", [INI, YAML, JSON], ids=["ini", "yaml", "json"])
def test_all_formats_give_the_same_draft(text: str) -> None:
    assert convert(text) == (
        Draft(
            cluster="prod",
            distribution="kubeadm",
            login=Login("ops", "", 2222),
            key="~/.ssh/prod",
            masters=(
                DraftHost("node1", "95.54.0.12", jump="bastion"),
                DraftHost("node2", "95.54.0.13", jump="bastion"),
                DraftHost("node3", "node3", jump="bastion"),
            ),
            workers=(DraftHost("node4", "node4", jump="bastion"), DraftHost("node5", "node5", jump="bastion")),
            bastions=(DraftHost("bastion", "x"),),
            left_out=("ip of node3: without ansible_host, Ansible connects to the host's name",),
        ),
        (),
    )


def test_separate_etcd_hosts_become_masters() -> None:
    draft, _ = convert("[etcd]\ne1\ne2\ne3\n[kube-master]\ncp1\ncp2\n[kube-node]\nw1\n")
    assert [host.name for host in draft.masters] == ["e1", "e2", "e3"]
    assert [host.name for host in draft.api_servers] == ["cp1", "cp2"]
    assert [host.name for host in draft.workers] == ["w1"]


def test_groups_without_roles_are_refused() -> None:
    with pytest.raises(UsageError, match=r"cannot tell which group contains the masters; the file has web"):
        convert("[web]\na\n")


def test_unbalanced_apostrophe_is_an_error_only_on_host_lines() -> None:
    convert("[etcd]\na\n[all:vars]\nmotd=Don't touch\n")
    with pytest.raises(UsageError, match="cannot read line 2"):
        convert("[etcd]\na motd=Don't\n")


def test_native_inventory_is_not_detected_as_ansible() -> None:
    for text in (
        "format: 1\nmasters: {hosts: {}}\n",
        "masters: {hosts: {a: {address: b}}}\n",
        "masters: {hosts: {a: b}}\n",
        "masters: {hosts: [a]}\n",
        "defaults: {user: ops}\nmasters: {hosts: {a: }}\n",
        "format: 1\nmasters: {\n  [a]\n",
    ):
        assert not is_ansible(text, read_yaml(text).data)


def routes(text: str) -> dict[str, str]:
    """Return each host's route in the written file, as `ssh -J` takes it."""
    inventory = load_draft(convert(text)[0], "test")
    return {
        host.name: ",".join(f"{hop.user}@{hop.address}:{hop.port}" for hop in (*inventory.bastions_to(host), host))
        for host in (*inventory.hosts_to_stop, *inventory.workers)
    }


@pytest.mark.parametrize(
    ("line", "route"),
    [
        ("ansible_host=new ansible_ssh_host=old ansible_ssh_user=u ansible_ssh_port=2", "u@old:2"),
        ("ansible_host='{{ inventory_hostname }}.{{zone}}' zone=lan", "ops@a.lan:None"),
        ("ansible_ssh_common_args='-o ProxyJump=u@j:2'", "u@j:2,ops@a:None"),
        ("ansible_ssh_extra_args='-J j,u@k'", "None@j:None,u@k:None,ops@a:None"),
        ("""ansible_ssh_common_args='-o ProxyCommand="ssh -qW %h:%p -p 2 u@j"' """, "u@j:2,ops@a:None"),
        ("""ansible_ssh_common_args='-o "proxycommand ssh -l u j nc %h %p" -J k' """, "u@j:None,ops@a:None"),
        ("ansible_ssh_args='-l first' ansible_ssh_common_args='-oPort=2 -l last'", "first@a:2"),
    ],
)
def test_each_host_keeps_its_own_route(line: str, route: str) -> None:
    text = f"[etcd]\na {line}\nb\n[all:vars]\nansible_user=ops\n"
    assert routes(text) == {"a": route, "b": "ops@b:None"}
    assert convert(text)[0].left_out == ()


@pytest.mark.parametrize(
    ("masters", "workers"), [("master", "node"), ("K8s-Masters", "k8s_workers"), ("controlplane", "worker_nodes")]
)
def test_alternative_group_names_are_recognized(masters: str, workers: str) -> None:
    draft, _ = convert(f"[{masters}]\nm\n[{workers}]\nw\n[gpu]\ng\n")
    assert (draft.masters, draft.workers) == ((DraftHost("m", "m"),), (DraftHost("w", "w"),))
    assert [note.partition(":")[0] for note in draft.left_out] == ["g (in the group gpu)"]


def test_left_out_settings_are_reported_without_their_values() -> None:
    draft, unknown = convert("""
etcd:
  vars: {ansible_become_password: s3cret, ansible_become: true, ansible_python_interpreter: auto}
  hosts:
    a: {ansible_user: !vault "$ANSIBLE_VAULT;1.1;AES256 s3cret", ansible_port: ssh, ansible_become_method: su}
    b: {ansible_host: "{{ b_ip }}", ansible_ssh_common_args: -o ProxyCommand='tunnel s3cret %h'}
masters:
  hosts: {alias: {ansible_host: A}}
""")
    assert [note.partition(":")[0] for note in draft.left_out] == [
        "the host alias",
        "ansible_become_method of a",
        "ansible_become_password of a, b",
        "ansible_host of b",
        "ansible_user of a",
        "the port of a",
        "the ssh option ProxyCommand of b",
    ]
    assert "address of b: ansible_host is an unresolved template ({{ b_ip }})" in unknown[0]
    assert "s3cret" not in repr(draft)
    assert [host.address for host in load_draft(draft, "test").hosts] == ["a", "b"]


def test_kubeasz_is_detected_as_systemd_and_keeps_node_names() -> None:
    text = "[etcd]\n10.0.0.1\n[kube_master]\n10.0.0.1 k8s_nodename='m-01'\n"
    assert guess_from_ansible(read_groups(text, None))[0] == "systemd"
    assert convert(text)[0].masters[0].node == "m-01"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[etcd]\nw[1:100000000]\n", "limit of 10,000 hosts"),
        ("[etcd]\nw[0:999][0:999][0:999]\n", "limit of 10,000 hosts"),
        ("[etcd]\n" + "w[1:9999]\n" * 1000, "limit of 100,000 entries"),
        ("".join(f"[g{n}:children]\n" + f"g{n + 1}\n" * 10 for n in range(12)), "limit of 100,000 entries"),
        ("".join(f"[g{n}:children]\ng{n + 1}\n" for n in range(1500)), "limit of 50 levels"),
        ("".join(f"[g{n}]\n" for n in range(3000)), "limit of 2,000 groups"),
        ("[a]\nw[1:9000]\n" + "".join(f"[g{n}:children]\na\n" for n in range(1900)), "limit of 100,000 entries"),
        ("[etcd:children]\na\n[a:children]\netcd\n", "form a cycle"),
        ("[etcd]\nw[1:c]\n", "invalid range"),
        ("[etcd]\na\n[ kube_node ]\nw\n", "line 3: expected"),
    ],
    ids=lambda text: text[:20],
)
def test_exceeded_limits_and_syntax_errors_are_reported(text: str, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        convert(text)
