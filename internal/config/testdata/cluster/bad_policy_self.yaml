cluster: prod
nodes:
  node1: {}
  node2: {}
groups:
  web:
    nodes: [node1, node2]
    apart: web
    resources: [{ip: 192.168.60.1/24, interface: eth0}]
