cluster: prod
nodes:
  node1:
groups:
  web:
    nodes: [node1]
    resources:
      - systemd: nginx
      - systemd: backup.timer
      - systemd: picket.service
      - systemd: "getty@.service"
      - systemd: ../nginx.service
      - systemd: 5
      - systemd: web.service
        interface: eth0
      - systemd: web.service
        ip: 192.168.60.200/24
      - systemd: db.service
      - systemd: db.service
