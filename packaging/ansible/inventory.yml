# An example inventory: three nodes that keep a virtual IP and HAProxy available.
picket:
  hosts:
    node1: {ansible_host: 192.168.60.11}
    node2: {ansible_host: 192.168.60.12}
    node3: {ansible_host: 192.168.60.13}
  vars:
    picket_cluster: demo
    picket_package: picket.deb
    # Create the secret with `picket bootstrap secret` or `openssl rand -hex 32`, and keep it in Ansible Vault.
    picket_secret: "{{ vault_picket_secret }}"
    picket_configuration: "{{ lookup('ansible.builtin.template', 'cluster.yaml.j2') }}"
