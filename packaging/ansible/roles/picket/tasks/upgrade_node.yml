- name: Check that the earlier nodes are upgraded
  ansible.builtin.assert:
    that:
      - __picket_failed_hosts | length == 0
      - ansible_play_batch[:ansible_play_batch.index(inventory_hostname)] | map('extract', hostvars)
        | selectattr('__picket_upgraded', 'undefined') | list | length == 0
    fail_msg: >-
      {{ inventory_hostname }} was not upgraded, because another host has failed or is still being upgraded. Fix that
      host and run the play again, with the linear strategy.
    quiet: true

- name: Wait until the cluster is healthy
  ansible.builtin.import_tasks: healthy.yml
  when: inventory_hostname != picket_witness_server

- name: Install the new version
  ansible.builtin.include_tasks: package.yml

- name: Activate the new version
  when: inventory_hostname != picket_witness_server and not ansible_check_mode
  block:
    - name: Wait until the cluster is healthy again
      ansible.builtin.import_tasks: healthy.yml

    # The package reloads the daemon, but its installation succeeds even if the reload is refused.
    - name: Replace a daemon that still runs the old version
      ansible.builtin.include_tasks: "{{ item }}"
      loop: [reload.yml, healthy.yml]
      when: (__picket_status.stdout | from_json).version not in __picket_program.stdout.split()

- name: Record the upgrade
  ansible.builtin.set_fact:
    __picket_upgraded: true
