cluster: prod
nodes:
  node1: {}
  node2: {}
groups:
  db:
    nodes: [node1]
    resources: [{ip: 192.168.60.2/24, interface: eth0}]
  web:
    nodes: [node2]
    with: [db]
    resources: [{ip: 192.168.60.3/24, interface: eth0}]
