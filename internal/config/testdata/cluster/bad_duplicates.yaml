cluster: prod
cluster: prod2
nodes:
  node1: {}
  node2: {}
  node1: {}
groups:
  web:
    nodes: [node1, node2, node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
      - {ip: 192.168.60.200/16, interface: eth1}
  db:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0, interface: eth1}
      - {ip: 192.168.60.200/24, interface: eth0}
