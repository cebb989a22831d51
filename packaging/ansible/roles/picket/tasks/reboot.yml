# The cluster lets only one node drain at a time, whatever the play does. The loop gives each host its own turn,
# because the linear strategy would otherwise hold back the drained host until all the others had drained too.
- name: Reboot one node at a time
  ansible.builtin.include_tasks: turn.yml
  loop: "{{ ansible_play_batch }}"
  loop_control:
    loop_var: __picket_turn
  vars:
    __picket_turn_tasks: reboot_node.yml
  when: inventory_hostname != picket_witness_server
