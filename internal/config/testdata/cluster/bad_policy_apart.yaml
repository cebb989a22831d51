# The node of web has to be that of db and of cache, which never run beside each other.
cluster: prod
nodes:
  node1: {}
  node2: {}
groups:
  cache:
    nodes: [node1, node2]
    apart: [db]
    resources: [{ip: 192.168.60.1/24, interface: eth0}]
  db:
    nodes: [node1, node2]
    resources: [{ip: 192.168.60.2/24, interface: eth0}]
  web:
    nodes: [node1, node2]
    with: [db, cache]
    resources: [{ip: 192.168.60.3/24, interface: eth0}]
