cluster: prod
timing: fats
nodes: {node1: {}}
