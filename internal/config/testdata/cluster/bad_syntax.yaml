cluster: prod
nodes:
  node1: {fence: [
