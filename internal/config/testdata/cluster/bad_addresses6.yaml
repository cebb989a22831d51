cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: "fd00::1", interface: eth0}
      - {ip: "::/64", interface: eth0}
      - {ip: "fd00::1/129", interface: eth0}
      - {ip: "fd00::/64", interface: eth0}
      - {ip: "fe80::200/64", interface: eth0}
      - {ip: "ff05::1/64", interface: eth0}
      - {ip: "::1/128", interface: lo}
      - {ip: "::ffff:192.168.60.200/120", interface: eth0}
      - {ip: "fd00::1/0", interface: eth0}
      - {ip: "fd00::200/64", interface: eth0, dad: optimistic}
      - {ip: "fd00::200/64", interface: eth0, dad: maybe}
      - {ip: 192.168.60.200/24, interface: eth0, dad: kernel, source: true}
