cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
alerts:
  - mail: [ann@example.org, bob@example.org]
    groups: [wbe]
  - mail: ann@example.org
