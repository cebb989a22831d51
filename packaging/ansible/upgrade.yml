- name: Upgrade picket on one node at a time
  hosts: picket
  become: true
  gather_facts: false
  serial: 1
  tasks:
    - name: Upgrade picket
      ansible.builtin.import_role:
        name: picket
        tasks_from: upgrade
