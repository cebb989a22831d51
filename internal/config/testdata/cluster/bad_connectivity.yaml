cluster: prod
connectivity:
  ping: [gateway, fe80::1%eth0, {name: gw}, {any: [192.168.60.1]}, {name: dns, any: [192.168.60.53], all: []}, {name: two, any: [192.168.60.1, host]}, 192.168.60.1, 192.168.60.1]
  interface: eth/0
  interval: 1ms
  damping: 5
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    connectivity: never
    resources: [{ip: 192.168.60.200/24, interface: eth0}]
