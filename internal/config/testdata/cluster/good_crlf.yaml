cluster: prod
nodes:
  node1: {}
