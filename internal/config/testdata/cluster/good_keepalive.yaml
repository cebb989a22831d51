cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
alerts:
  - {webhook: {url_file: /etc/picket/a.url, format: alertmanager}}
  - {webhook: {url_file: /etc/picket/a.url, format: alertmanager}, keepalive: 1m}
