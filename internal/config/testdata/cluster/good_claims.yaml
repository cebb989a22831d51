# What two groups may have side by side: an export that both only read, two partitions, two instances of a template, the RAID under
# a file system in one group, and a directory of each node.
cluster: prod
nodes:
  node1:
  node2:
groups:
  data:
    nodes: [node1, node2]
    resources:
      - {ocf: "heartbeat:Raid1", params: {raidconf: /etc/mdadm.conf, raiddev: /dev/md1}}
      - {filesystem: /srv/data, device: /dev/md1, type: ext4}
      - {filesystem: /srv/a, device: /dev/sdb1, type: ext4}
      - {filesystem: /srv/pages, device: "nas:/pages", type: nfs4, options: ro}
      - systemd: db@1.service
      - {ocf: "heartbeat:mysql", params: {datadir: /var/lib/mysql}}
  web:
    nodes: [node2, node1]
    resources:
      - {filesystem: /srv/b, device: /dev/sdb2, type: ext4}
      - {filesystem: /srv/www, device: "NAS:/pages", type: nfs4, options: "ro,noatime"}
      - systemd: db@2.service
      - {ocf: "heartbeat:mysql", name: two, params: {datadir: /var/lib/mysql}}
