# ansible.builtin has no module for zypper.
- name: Run zypper install
  ansible.builtin.command: zypper --non-interactive --xmlout install {{ __picket_zypper_options }} {{ __picket_zypper_arguments }}
  vars:
    __picket_zypper_options: "{{ '--dry-run' if ansible_check_mode else '' }} {{ '--oldpackage' if picket_allow_downgrade | bool else '' }}"
  register: __picket_zypper_result
  check_mode: false
  changed_when: "'<solvable' in __picket_zypper_result.stdout"
  # When zypper refuses a downgrade, it exits with 0 and only suggests --oldpackage.
  failed_when: __picket_zypper_result.rc != 0 or '--oldpackage' in __picket_zypper_result.stdout
