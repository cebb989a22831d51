# Exit codes 3 and 4 mean that something temporary, such as a fencing operation, prevents the reload.
- name: Reload the daemon
  ansible.builtin.command: picket reload
  register: __picket_reload
  until: __picket_reload.rc not in [3, 4]
  retries: "{{ __picket_retries }}"
  delay: 2
  changed_when: true
