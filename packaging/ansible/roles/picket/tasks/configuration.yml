# The configuration can contain passwords, which Ansible would write to the system log.
- name: Validate and apply the configuration
  ansible.builtin.command:
    cmd: picket apply - --json {% if ansible_check_mode %}--dry-run{% elif picket_confirm | int %}--rollback-after {{ picket_confirm }}s{% endif %}
    stdin: "{{ picket_configuration if picket_configuration is string else picket_configuration | to_nice_yaml(sort_keys=false) }}"
    stdin_add_newline: false # Any difference in the text would create a new revision.
  register: __picket_apply
  failed_when: false
  changed_when: __picket_apply.rc == 0 and (__picket_apply.stdout | from_json).changed
  check_mode: false
  no_log: true

- name: Report the refusal
  ansible.builtin.fail:
    msg: "The cluster configuration was not applied: {{ __picket_apply.stderr or __picket_apply.stdout }}"
  when: __picket_apply.rc != 0

- name: Show the changes and warnings # noqa: no-handler
  ansible.builtin.debug:
    msg: "{{ (__picket_apply.stdout | from_json).get('changes', []) + (__picket_apply.stdout | from_json).get('warnings', []) }}"
  when: __picket_apply is changed

- name: Confirm the configuration if the cluster is healthy
  when: picket_confirm | int > 0 and not ansible_check_mode
  block:
    - name: Give the change time to take effect # noqa: no-handler
      ansible.builtin.wait_for:
        timeout: "{{ picket_confirm_delay }}"
      when: __picket_apply is changed

    - name: Wait until the cluster is healthy
      ansible.builtin.command: picket wait healthy --timeout {{ [picket_timeout | int, picket_confirm | int] | min }}s {{ __picket_ignore }}
      changed_when: false

    - name: Confirm the configuration
      ansible.builtin.command: picket config confirm {{ (__picket_apply.stdout | from_json).revision }} --json
      register: __picket_confirmed
      changed_when: __picket_confirmed.rc == 0 and (__picket_confirmed.stdout | from_json).changed
  rescue:
    - name: Report the unconfirmed configuration
      ansible.builtin.fail:
        msg: >-
          The cluster configuration was not confirmed, so it is rolled back {{ picket_confirm }} seconds after it was applied.
