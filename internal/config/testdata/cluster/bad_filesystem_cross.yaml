cluster: prod
nodes:
  node1:
  node2:
groups:
  db:
    nodes: [node1, node2]
    resources:
      - {filesystem: /webdata/db, device: /dev/vdd, type: ext4}
  web:
    nodes: [node1, node2]
    resources:
      - {filesystem: /webdata, device: /dev/vdb, type: ext4}
      - {filesystem: /srv/www, device: /dev/vdc, type: ext4}
      - {filesystem: /srv, device: /dev/vde, type: ext4}
      - {filesystem: /webdata2, device: /dev/vdb, type: ext4}
