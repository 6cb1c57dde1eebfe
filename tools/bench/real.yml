# The restore of tools/bench/real_steps.py as an operator would write it for Ansible: one task per step, so that each
# step ends on all masters before the next one starts, and any error ends the play.
- name: Restore etcd on every master
  hosts: masters
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Restore the snapshot beside the data
      ansible.builtin.shell: "{{ beside }}"

    - name: Take the manifests of API servers and controllers away
      ansible.builtin.shell: "{{ withdraw }}"

    - name: Wait until API servers and controllers have ended
      ansible.builtin.shell: "{{ end_clients }}"

    - name: Stop etcd on the followers
      ansible.builtin.shell: "{{ stop }}"
      when: inventory_hostname != leader

    - name: Stop etcd on the leader
      ansible.builtin.shell: "{{ stop }}"
      when: inventory_hostname == leader

    - name: Swap the data
      ansible.builtin.shell: "{{ swap }}"

    - name: Start etcd on one master after the other
      ansible.builtin.shell: "{{ start }}"
      throttle: 1

    - name: Put the manifests of API servers and controllers back
      ansible.builtin.shell: "{{ clients_back }}"
