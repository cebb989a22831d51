cluster: prod
connectivity: {ping: [192.168.60.1], interval: 400ms, timeout: 500ms}
nodes: {node1: {}}
