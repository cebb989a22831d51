cluster: prod
connectivity: {ping: ["fe80::1"]}
nodes: {node1: {}}
