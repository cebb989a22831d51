# Applies the node settings of __picket_host. The file keeps its owner and mode.
- name: Edit the node configuration and reload it
  delegate_to: "{{ __picket_host }}"
  block:
    - name: Read the node configuration
      ansible.builtin.slurp:
        src: /etc/picket/node.yaml
      register: __picket_node_file

    - name: Write the node settings # noqa: risky-file-permissions
      ansible.builtin.template:
        src: node.yaml.j2
        dest: /etc/picket/node.yaml
      register: __picket_edit

    - name: Load the new settings
      when: __picket_edit is changed and not ansible_check_mode
      block:
        - name: Reload the daemon
          ansible.builtin.import_tasks: reload.yml
      rescue:
        # With an invalid file, the daemon would not start after the next boot.
        - name: Restore the node configuration # noqa: risky-file-permissions
          ansible.builtin.copy:
            dest: /etc/picket/node.yaml
            content: "{{ __picket_node_file.content | b64decode }}"

        - name: Report the refused settings
          ansible.builtin.fail:
            msg: "The node settings of {{ __picket_host }} were not applied: {{ __picket_reload.stderr or __picket_reload.stdout }}"
