# db would give way to web, and web could then not run either.
cluster: prod
nodes:
  node1: {}
  node2: {}
groups:
  db:
    nodes: [node1, node2]
    apart: [web]
    resources: [{ip: 192.168.60.2/24, interface: eth0}]
  web:
    nodes: [node1, node2]
    after: [db]
    resources: [{ip: 192.168.60.3/24, interface: eth0}]
