- name: Check the variables for the bootstrap
  ansible.builtin.assert:
    that:
      - picket_cluster | length > 0
      - picket_secret | length > 0
      - picket_seed_hosts | length > 0
    fail_msg: >-
      {{ inventory_hostname }} is not a cluster node yet. Set picket_cluster and picket_secret, and list the founding
      machines in the inventory group "picket" or in picket_seed_hosts.
    quiet: true

- name: Write the bootstrap secret
  ansible.builtin.copy:
    dest: /etc/picket/bootstrap.secret
    content: "{{ picket_secret | trim }}\n"
    owner: root
    group: root
    mode: "0600"
  no_log: true
  diff: false
  register: __picket_secret_file

- name: Write the bootstrap configuration
  ansible.builtin.template:
    src: bootstrap.yaml.j2
    dest: /etc/picket/bootstrap.yaml
    mode: "0600" # The address of a witness can contain a secret.
    validate: /usr/bin/picket bootstrap --file %s --dry-run
  diff: false
  register: __picket_bootstrap_file

- name: Predict the bootstrap
  ansible.builtin.debug:
    msg: >-
      {{ picket_name }} would form or join the cluster {{ picket_cluster }} with the seeds
      {{ __picket_seeds | join(', ') }}.
  changed_when: true
  when: ansible_check_mode

- name: Run the bootstrap
  when: not ansible_check_mode
  block:
    # The secret expires soon after the cluster has formed. The command fails on a machine that is not a node, and for a revoked
    # secret, which the bootstrap then reports.
    - name: Renew the bootstrap secret if the cluster exists
      ansible.builtin.command:
        argv: [picket, bootstrap, install, --json]
        removes: /etc/picket/node.yaml
      delegate_to: "{{ item }}"
      loop: "{{ picket_seed_hosts | difference([inventory_hostname]) }}"
      ignore_unreachable: true
      register: __picket_renewal
      failed_when: false
      changed_when: __picket_renewal.rc | default(1) == 0 and '"changed":true' in __picket_renewal.stdout | replace(' ', '')

    # The bootstrap needs all seeds at once. As a service, it does not occupy a fork or hold up the next batch.
    - name: Start the bootstrap
      ansible.builtin.systemd:
        name: picket-bootstrap.service
        state: "{{ 'restarted' if __picket_secret_file is changed or __picket_bootstrap_file is changed else 'started' }}"
        no_block: true

    - name: Record that the bootstrap has started
      ansible.builtin.set_fact:
        __picket_pending: true

    - name: Look for the seeds that this play has not reached
      ansible.builtin.wait_for:
        host: "{{ __picket_addresses[item] }}"
        port: "{{ picket_port }}"
        timeout: 3
      loop: "{{ picket_seed_hosts }}"
      when: hostvars[item]['__picket_pending'] is undefined
      register: __picket_search
      failed_when: false

    - name: Wait for the cluster if all seeds are running
      vars:
        __picket_host: "{{ inventory_hostname }}"
        # wait_for returns the field "port" only if it could connect.
        __picket_absent: >-
          {{ __picket_search.results | reject('skipped') | selectattr('port', 'undefined') | map(attribute='item') | list }}
      block:
        - name: Complete the bootstrap
          ansible.builtin.include_tasks: complete.yml
          when: __picket_absent | length == 0

        - name: Record whether the machine is a cluster node
          ansible.builtin.set_fact:
            __picket_member: "{{ __picket_absent | length == 0 }}"
            __picket_pending: "{{ __picket_absent | length > 0 }}"

        - name: Report the missing seeds
          ansible.builtin.debug:
            msg: >-
              picket is not running on {{ __picket_absent | join(', ') }}. The bootstrap of {{ inventory_hostname }}
              continues in the background.
          when: __picket_absent | length > 0
