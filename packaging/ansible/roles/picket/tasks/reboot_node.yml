- name: Check that no host has failed
  ansible.builtin.assert:
    that: __picket_failed_hosts | length == 0
    fail_msg: >-
      {{ inventory_hostname }} was not rebooted, because {{ __picket_failed_hosts | join(', ') }} failed. Fix the
      cause, and run the play again.
    quiet: true

- name: Run the tasks that need a drained node
  when: picket_drained_tasks != ""
  block:
    - name: Drain the node for the tasks
      ansible.builtin.include_tasks: drain.yml

    - name: Run the tasks
      ansible.builtin.include_tasks: "{{ picket_drained_tasks }}"

- name: Check whether a reboot is required
  ansible.builtin.shell: |
    if [ -e /etc/debian_version ]; then
      [ ! -e /run/reboot-required ] || echo required
    elif [ -d /etc/zypp/repos.d ]; then
      zypper needs-rebooting >&2 || { [ $? = 102 ] && echo required; }
    else
      dnf needs-restarting --help >/dev/null || exit
      dnf needs-restarting --reboothint >&2 || echo required
    fi
  register: __picket_required
  changed_when: false
  check_mode: false
  when: picket_reboot_only_if_required | bool

- name: Reboot the node
  when: __picket_required is skipped or __picket_required.stdout == 'required'
  block:
    # This is needed even after picket_drained_tasks, because a restart of picket there would have ended the drain.
    - name: Drain the node for the reboot
      ansible.builtin.include_tasks: drain.yml

    - name: Reboot the machine
      ansible.builtin.reboot:
        reboot_timeout: "{{ picket_reboot_timeout }}"

- name: Return the node to service without a reboot
  ansible.builtin.command: picket node undrain --json
  register: __picket_undrain
  changed_when: __picket_undrain.rc == 0 and (__picket_undrain.stdout | from_json).changed
  when: picket_drained_tasks != "" and __picket_required.stdout | default('required') != 'required'

- name: Wait until the cluster is healthy
  ansible.builtin.command: picket wait healthy --timeout {{ picket_timeout }}s {{ __picket_ignore }}
  changed_when: false
  when: picket_drained_tasks != "" or __picket_required.stdout | default('required') == 'required'
