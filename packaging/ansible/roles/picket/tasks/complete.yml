# Waits for the bootstrap of __picket_host, and then applies its node settings.
- name: Wait until the machine is a cluster node
  ansible.builtin.command: picket bootstrap --timeout {{ picket_timeout }}s
  delegate_to: "{{ __picket_host }}"
  changed_when: false # Starting the service has been reported as the change.

- name: Apply the node settings
  ansible.builtin.include_tasks: settings.yml
  when: hostvars[__picket_host]['__picket_settings'] | length > 0
