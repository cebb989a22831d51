cluster: prod
timing: {profile: fast, lease: 2s}
nodes: {node1: {}}
