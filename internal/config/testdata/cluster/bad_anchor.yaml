cluster: prod
nodes:
  node1: &n {}
  node2: *n
  node3:
    <<: *n
  node4: !!map {}
