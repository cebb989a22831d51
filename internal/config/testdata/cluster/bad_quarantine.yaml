cluster: prod
quarantine: three per hour
nodes:
  node1: {}
