cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200, interface: eth0}
      - {ip: 192.168.60.0/24, interface: eth0}
      - {ip: 192.168.60.255/24, interface: eth0}
      - {ip: 127.0.0.1/8, interface: lo}
      - {ip: 224.0.0.5/24, interface: eth0}
      - {ip: 0.0.0.0/0, interface: eth0}
      - {ip: 192.168.60.200/33, interface: eth0}
      - {ip: www.example.com, interface: eth0}
      - {ip: 192.168.60.7/0, interface: eth0}
      - {ip: 0.1.2.3/24, interface: eth0}
      - {ip: 192.168.60.200/24, interface: "eth0/../../x"}
      - {ip: 192.168.60.200/24, interface: averyveryverylongname}
      - {ip: 192.168.60.200/24}
      - {interface: eth0}
      - ip:
        interface: eth0
      - 192.168.60.200/24
