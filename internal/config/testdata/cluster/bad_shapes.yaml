cluster: [prod]
single_node: yes
nodes:
  - node1
  - node2
groups:
  web: node1
  db:
    nodes: node1
    failback: 1
    resources: ip
  Web_1: {}
  empty:
    nodes: []
    resources:
