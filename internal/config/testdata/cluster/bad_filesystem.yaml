cluster: prod
nodes:
  node1:
  node2:
groups:
  web:
    nodes: [node1, node2]
    resources:
      - {filesystem: /usr, device: /dev/vdb, type: ext4}
      - {filesystem: webdata, device: vdb, type: nfs}
      - {filesystem: /a/../b, device: /dev/../vdb, type: Ext4, options: "noatime, bind"}
      - {filesystem: /a, device: UUID=, type: ext4, options: remount}
      - {filesystem: /b}
      - {filesystem: /c, device: /dev/vdc, type: ext4, interface: eth0}
      - {filesystem: /d, ip: 192.168.60.200/24, interface: eth0}
      - {ip: 192.168.60.200/24, interface: eth0, options: noatime}
      - {device: /dev/vdd, type: ext4}
      - {filesystem: /e, device: /dev/vde, type: xfs, fsck: preen}
      - {filesystem: /f, device: /dev/vdf, type: ext4, fsck: force}
      - {filesystem: /g, device: /dev/vdg, type: ext4, device_wait: 1h}
