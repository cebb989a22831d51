cluster: prod
nodes:
  node1:
groups:
  db:
    nodes: [node1]
    resources:
      - {postgresql: 15/main, max_loss: 16MB}
      - systemd: postgresql@15-main
