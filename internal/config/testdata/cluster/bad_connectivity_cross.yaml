cluster: prod
connectivity: {ping: [192.168.60.1, 192.168.60.200]}
nodes: {node1: {}, node2: {}}
groups:
  web:
    nodes: [node1, node2]
    resources: [{ip: 192.168.60.200/24, interface: eth0}]
