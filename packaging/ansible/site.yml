- name: Install picket, form the cluster and configure it
  hosts: picket
  become: true
  gather_facts: false
  roles:
    - picket
