- name: Read the installed version
  ansible.builtin.command: picket version
  register: __picket_program
  changed_when: false
  check_mode: false

- name: Wait until the cluster is healthy
  ansible.builtin.command: picket wait healthy --timeout {{ picket_timeout }}s {{ __picket_ignore }}
  changed_when: false
  check_mode: false

- name: Wait until all nodes are online and all groups are running
  ansible.builtin.command: picket status --json
  register: __picket_status
  vars:
    __picket_cluster: "{{ __picket_status.stdout | from_json }}"
    __picket_ready: >-
      {{ __picket_status.rc in [0, 1]
         and __picket_cluster.nodes | rejectattr('state', 'eq', 'online') | list | length == 0
         and __picket_cluster.groups | selectattr('wanted', 'eq', 'started')
             | rejectattr('state', 'in', ['running', 'unmanaged']) | list | length == 0
         and __picket_cluster.conditions | selectattr('severity', 'eq', 'critical') | list | length == 0 }}
  until: __picket_ready | bool
  retries: "{{ __picket_retries }}"
  delay: 2
  failed_when: not __picket_ready | bool
  changed_when: false
  check_mode: false
