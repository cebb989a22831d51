- name: Reboot one node at a time
  hosts: picket
  become: true
  gather_facts: false
  tasks:
    - name: Reboot the node
      ansible.builtin.import_role:
        name: picket
        tasks_from: reboot
