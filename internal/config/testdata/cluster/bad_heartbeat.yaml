cluster: prod
heartbeat:
  interval: 100ms
  dead: 500ms
nodes: {node1: {}}
