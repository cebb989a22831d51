cluster: prod
nodes:
  node1:
groups:
  db:
    nodes: [node1]
    resources:
      - postgresql: 15-main
      - postgresql: 12/main
      - {postgresql: 15/main, max_loss: 5s}
