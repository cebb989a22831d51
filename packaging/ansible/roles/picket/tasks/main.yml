- name: Look for picket and its node configuration
  ansible.builtin.stat:
    path: "{{ item }}"
    get_checksum: false
    get_mime: false
    get_attributes: false
  loop: [/usr/bin/picket, /etc/picket/node.yaml]
  register: __picket_files

- name: Record the state of the machine
  ansible.builtin.set_fact:
    __picket_installed: "{{ __picket_files.results[0].stat.exists }}"
    __picket_member: "{{ __picket_files.results[1].stat.exists }}"
    # Another host may have to apply the settings later, and cannot see this host's role variables.
    __picket_settings: "{{ picket_node_settings }}"
    __picket_pending: false

# An installed package is left alone, because this play would upgrade all nodes at once.
- name: Install picket
  ansible.builtin.include_tasks: package.yml
  when: not __picket_installed

- name: Set up a cluster node
  ansible.builtin.include_tasks: node.yml
  when: inventory_hostname != picket_witness_server
