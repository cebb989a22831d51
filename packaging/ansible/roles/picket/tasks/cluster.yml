# Changes what belongs to the whole cluster. It runs on one node.
- name: Use the witness server
  ansible.builtin.include_tasks: witness_server.yml
  when: picket_witness_server != ""

- name: Apply the cluster configuration
  ansible.builtin.include_tasks: configuration.yml
  when: picket_configuration | length > 0
