- name: Read the status of the cluster
  ansible.builtin.command: picket status --json
  register: __picket_status
  failed_when: __picket_status.rc not in [0, 1] # 1 means degraded, as a cluster without its witness is.
  changed_when: false
  check_mode: false

- name: Connect the cluster to the witness server
  vars:
    __picket_server: "{{ __picket_addresses[picket_witness_server] }}"
    __picket_server_host: "{{ '[' ~ __picket_server ~ ']' if ':' in __picket_server else __picket_server }}"
  when: >-
    (__picket_status.stdout | from_json).get('witness', {}).get('address')
    != 'picket:' ~ __picket_server_host ~ '/' ~ picket_cluster
  block:
    - name: Predict the use of the witness server
      ansible.builtin.debug:
        msg: The cluster would use the witness server {{ picket_witness_server }}.
      changed_when: true
      when: ansible_check_mode

    # The address contains a one-time code, so the tasks that handle it are not logged.
    - name: Add the cluster to the witness server
      ansible.builtin.command: picket witness add {{ picket_cluster | quote }} --host {{ __picket_server_host | quote }}
      delegate_to: "{{ picket_witness_server }}"
      register: __picket_added
      changed_when: true
      no_log: true
      when: not ansible_check_mode

    - name: Use the witness server
      ansible.builtin.command: picket witness use {{ __picket_added.stdout.split() | last }}
      changed_when: true
      no_log: true
      when: not ansible_check_mode
  rescue:
    - name: Report why the witness server is not used
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg) }}"
