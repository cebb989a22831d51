cluster: prod
port: 6940
nodes:
  node1: {role: any}
groups:
  web:
    nodes: [node1]
    managed: false
    resources:
      - systemd: nginx.service
      - ocf: heartbeat:apache
        monitor: {interval: 10s, timeout: 20s}
      - script: /usr/local/bin/x
