cluster: prod
nodes:
  node1:
  node2: {}
