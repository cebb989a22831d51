cluster: prod
quarantine: off
nodes:
  node1: {}
