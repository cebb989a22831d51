cluster: prod
nodes:
  node1:
  node2:
groups:
  data:
    nodes: [node1, node2]
    resources:
      - {filesystem: /srv/data, device: /dev/vg/data, type: ext4}
      - {filesystem: /srv/a, device: UUID=1F-22, type: ext4}
      - {filesystem: /srv/raid, device: /dev/md1, type: ext4}
      - {ip: 10.0.0.5/24, interface: eth0}
      - systemd: nginx.service
  web:
    nodes: [node2, node1]
    with: data
    resources:
      - {filesystem: /srv/web, device: /dev/mapper/vg-data, type: ext4}
      - {filesystem: /srv/b, device: /dev/disk/by-uuid/1f-22, type: ext4}
      - {filesystem: /srv/part, device: /dev/md1p1, type: ext4}
      - {ocf: "heartbeat:IPaddr2", params: {ip: 10.0.0.5, cidr_netmask: "16"}}
      - script: /etc/init.d/nginx
