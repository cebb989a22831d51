cluster: prod
nodes:
  node1: {}
  node2: {}
groups:
  web:
    nodes: [node1, node2]
    after: [dbb]
    resources: [{ip: 192.168.60.1/24, interface: eth0}]
  db:
    nodes: [node1, node2]
    resources: [{ip: 192.168.60.2/24, interface: eth0}]
