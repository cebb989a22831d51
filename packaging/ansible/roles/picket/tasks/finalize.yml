- name: Finalize the upgrade
  ansible.builtin.command: picket upgrade finalize --json
  register: __picket_finalized
  changed_when: __picket_finalized.rc == 0 and (__picket_finalized.stdout | from_json).changed
  when: not ansible_check_mode

- name: Predict the finalization
  ansible.builtin.debug:
    msg: A pending upgrade would be finalized.
  changed_when: "'upgrade' in __picket_status.stdout | from_json"
  when: ansible_check_mode
