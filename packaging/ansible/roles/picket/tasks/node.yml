- name: Create the configuration directory
  ansible.builtin.file:
    path: /etc/picket
    state: directory
    mode: "0755"
  when: not __picket_member

- name: Write the password files
  ansible.builtin.copy:
    dest: /etc/picket/{{ item }}
    content: "{{ picket_password_files[item] }}"
    owner: root
    group: root
    mode: "0600"
  loop: "{{ picket_password_files | list }}"
  no_log: true
  diff: false

- name: Apply the node settings
  ansible.builtin.include_tasks: settings.yml
  vars:
    __picket_host: "{{ inventory_hostname }}"
  when: __picket_member and __picket_settings | length > 0

- name: Form or join the cluster
  ansible.builtin.include_tasks: bootstrap.yml
  when: not __picket_member

# The last node does the work for the whole cluster, so that it is done once even if the play has several batches.
- name: Finish the play on its last node
  when: inventory_hostname == ansible_play_hosts | reject('eq', picket_witness_server) | last
  block:
    - name: Complete the nodes whose batch ended before the cluster formed
      ansible.builtin.include_tasks: complete.yml
      loop: >-
        {{ ansible_play_hosts | map('extract', hostvars) | selectattr('__picket_pending', 'defined')
           | selectattr('__picket_pending') | map(attribute='inventory_hostname') | list }}
      loop_control:
        loop_var: __picket_host
      when: __picket_member

    - name: Configure the cluster
      ansible.builtin.include_tasks: cluster.yml
      when: __picket_member

    - name: Predict the first configuration
      ansible.builtin.debug:
        msg: The cluster configuration would be applied. It can be validated only on a cluster node.
      changed_when: true
      when: ansible_check_mode and not __picket_member and picket_configuration | length > 0
