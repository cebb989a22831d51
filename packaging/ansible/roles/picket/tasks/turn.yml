# Runs __picket_turn_tasks on the host __picket_turn, while the linear strategy holds back the others. The condition
# cannot be on the loop that includes this file, because Ansible would then order the turns by which host answers first.
- name: Take the turn of {{ __picket_turn }}
  ansible.builtin.include_tasks: "{{ __picket_turn_tasks }}"
  when: __picket_turn == inventory_hostname
