cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
alerts:
  - {mail: ann@example.org, keepalive: 1m}
  - {webhook: {url_file: /etc/picket/a.url, format: slack}, keepalive: 1m}
  - {webhook: {url_file: /etc/picket/b.url}, keepalive: 1m, severity: critical}
  - {webhook: {url_file: /etc/picket/c.url}, keepalive: 1s}
