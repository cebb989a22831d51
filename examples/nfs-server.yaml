# A highly available NFSv4 server, whose files and locks are on a shared disk. On each node, run:
#   apt install nfs-kernel-server resource-agents xfsprogs
# Then follow "Prepare an NFS server" in docs/how-to/shared-storage.md.
# On one node, create the file system. These commands ERASE the disk:
#   mkfs.xfs /dev/disk/by-id/wwn-0x5000c500a0b1c2d4
#   mount /dev/disk/by-id/wwn-0x5000c500a0b1c2d4 /mnt && mkdir /mnt/export && umount /mnt
# Clients mount 192.168.60.202:/srv/nfs/export.
cluster: demo
alerts: # Use your own addresses. See docs/how-to/monitoring.md for a mail relay and other targets.
  - mail: {to: admin@example.org, from: picket@example.org}
nodes: # See docs/how-to/fencing.md for the fence devices.
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/node2.bmc
  node3:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.103 -U picket -f /etc/picket/node3.bmc
groups:
  nfs:
    nodes: [node1, node2, node3]
    resources:
      - filesystem: /srv/nfs
        device: /dev/disk/by-id/wwn-0x5000c500a0b1c2d4
        type: xfs
      - systemd: nfsdcld.service
      - systemd: nfs-server.service
      - ocf: heartbeat:exportfs
        params: {clientspec: 192.168.60.0/24, directory: /srv/nfs/export, fsid: "1", options: "rw,sync", rmtab_backup: none}
      - ip: 192.168.60.202/24
        interface: eth0
