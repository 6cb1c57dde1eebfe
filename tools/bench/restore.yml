# The aided restore as an operator would write it for Ansible: one task per step, so that each step ends on all masters
# before the next one starts, and any error ends the play. The snapshot is already on every master.
- name: Restore etcd on every master
  hosts: masters
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Reach every master before anything is stopped
      ansible.builtin.ping:

    - name: Stop the agent
      ansible.builtin.systemd_service: {name: kublr, state: stopped}

    - name: Stop the kubelet
      ansible.builtin.systemd_service: {name: kublr-kubelet, state: stopped}

    - name: Stop the runtime
      ansible.builtin.command: systemctl stop docker.socket docker

    - name: Copy the old data
      ansible.builtin.command: cp -a {{ data }}/member {{ old_copy }}

    - name: Schedule the restore
      ansible.builtin.command: /opt/kublr/bin/kublr etcd restore --file {{ snapshot }}

    - name: Hash what was scheduled
      ansible.builtin.stat: {path: "{{ data }}/restore.db", checksum_algorithm: sha256}
      register: scheduled
      failed_when: scheduled.stat.checksum != snapshot_sha256

    - name: Start the agent
      ansible.builtin.systemd_service: {name: kublr, state: started}

    - name: Wait until every member shows the data of the snapshot
      ansible.builtin.uri:
        url: https://127.0.0.1:2380/members/hashkv
        method: GET
        body_format: json
        body: {revision: "{{ revision | int }}"}
        ca_path: /etc/kubernetes/pki/etcd/ca.crt
        client_cert: /etc/kubernetes/pki/etcd/peer.crt
        client_key: /etc/kubernetes/pki/etcd/peer.key
      register: answer
      until: answer.json is defined and answer.json.hash == hash_kv
      retries: 1000
      delay: 1
