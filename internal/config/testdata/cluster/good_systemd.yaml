cluster: prod
nodes:
  node1:
  node2:
groups:
  web:
    nodes: [node1, node2]
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: nginx.service
      - systemd: postgresql@15-main.service
        data: external
        monitor: {interval: 30s}
