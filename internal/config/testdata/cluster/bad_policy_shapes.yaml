cluster: prod
quarantine: 0 in 1h
nodes:
  node1: {max_groups: 0}
  node2: {max_groups: many}
groups:
  web:
    nodes: [node1, node2]
    with: {db: true}
    apart: [db, db, [x]]
    after: ["", B]
    resources: [{ip: 192.168.60.1/24, interface: eth0}]
