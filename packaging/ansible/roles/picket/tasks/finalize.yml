- name: Finalize the upgrade
  ansible.builtin.command: picket upgrade finalize --json
  register: __picket_finalized
  changed_when: __picket_finalized.rc == 0 and (__picket_finalized.stdout | from_json).changed
  when: not ansible_check_mode

- name: Predict whether a pending upgrade would be finalized
  ansible.builtin.command: picket status --json
  register: __picket_status
  failed_when: __picket_status.rc not in [0, 1]
  changed_when: __picket_status.rc in [0, 1] and 'upgrade' in __picket_status.stdout | from_json
  check_mode: false
  when: ansible_check_mode
