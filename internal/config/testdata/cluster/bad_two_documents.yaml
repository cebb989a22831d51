cluster: prod
nodes: {node1: {}}
---
cluster: other
