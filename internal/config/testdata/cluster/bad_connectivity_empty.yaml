cluster: prod
connectivity: {damping: 1s}
nodes: {node1: {}}
