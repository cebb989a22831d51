# A highly available NFS server, whose files and locks are on a shared disk. On each node, run:
#   apt install nfs-kernel-server resource-agents xfsprogs && systemctl disable --now nfs-server
# On one node, create the file system. This command ERASES the disk:
#   mkfs.xfs /dev/disk/by-id/wwn-0x5000c500a0b1c2d4
# Clients mount 192.168.60.202:/srv/export.
cluster: demo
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
      - filesystem: /srv/export
        device: /dev/disk/by-id/wwn-0x5000c500a0b1c2d4
        type: xfs
      - ocf: heartbeat:nfsserver
        params: {nfs_shared_infodir: /srv/export/.nfsinfo} # Keep the clients' locks on the shared disk.
      - ocf: heartbeat:exportfs
        params: {clientspec: 192.168.60.0/24, directory: /srv/export, fsid: "1", options: "rw"}
      - ip: 192.168.60.202/24
        interface: eth0
