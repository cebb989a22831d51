# The loop gives each host of the batch its own turn, so the play does not depend on "serial: 1".
- name: Upgrade one node at a time
  ansible.builtin.include_tasks: turn.yml
  loop: "{{ ansible_play_batch }}"
  loop_control:
    loop_var: __picket_turn
  vars:
    __picket_turn_tasks: upgrade_node.yml

- name: Finalize the upgrade
  ansible.builtin.include_tasks: finalize.yml
  when:
    - picket_finalize | bool
    - inventory_hostname != picket_witness_server
    - __picket_failed_hosts | length == 0
    - inventory_hostname == ansible_play_hosts | reject('eq', picket_witness_server) | last
