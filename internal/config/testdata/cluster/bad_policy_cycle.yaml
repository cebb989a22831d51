# web waits for db, db for disks, and disks for web.
cluster: prod
nodes:
  node1: {}
  node2: {}
groups:
  web:
    nodes: [node1, node2]
    with: [db]
    resources: [{ip: 192.168.60.1/24, interface: eth0}]
  db:
    nodes: [node1, node2]
    after: [disks]
    resources: [{ip: 192.168.60.2/24, interface: eth0}]
  disks:
    nodes: [node1, node2]
    after: [web]
    resources: [{ip: 192.168.60.3/24, interface: eth0}]
