# Copy one file to every host, as an operator would do it with Ansible.
- name: Bring the snapshot to every host
  hosts: all
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Copy it
      ansible.builtin.copy: {src: "{{ file }}", dest: "{{ place }}", mode: "0600"}
