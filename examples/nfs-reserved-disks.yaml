# An NFS server on two nodes with shared disks and no fence device. Clients mount 192.168.60.200:/srv/nfs/export.
# On each node, run:
#   apt install lvm2 nfs-kernel-server resource-agents && systemctl disable --now nfs-server nfsdcld
# On one node, create the volumes. These commands ERASE both disks:
#   vgcreate shared /dev/disk/by-id/wwn-0x5000c500a0b1c2d5 /dev/disk/by-id/wwn-0x5000c500a0b1c2d6
#   lvcreate -n data -l 100%FREE shared && mkfs.ext4 /dev/shared/data && vgchange -an shared
# Use a third, blank LUN as the witness:
#   picket witness use disk:/dev/disk/by-id/wwn-0x5000c500a0b1c2d7
# See docs/how-to/shared-storage.md. The recovery of locks is unverified: in the only test, in which nfsdcld
# was not running, the client kept writing after a failover, but lost its lock.
cluster: demo
nodes:
  node1: {}
  node2: {}
groups:
  storage:
    nodes: [node1, node2]
    proof: expiry
    resources:
      - disk: /dev/disk/by-id/wwn-0x5000c500a0b1c2d5
      - disk: /dev/disk/by-id/wwn-0x5000c500a0b1c2d6
      - lvm: shared
      - filesystem: /srv/nfs
        device: /dev/shared/data
        type: ext4
        options: data_err=abort
      - ocf: heartbeat:nfsserver
        # Clients reclaim their locks only if the next server has the same records and the same scope.
        params: {nfs_shared_infodir: /srv/nfs/info, nfs_server_scope: storage, nfsv4_only: "true"}
      - ocf: heartbeat:exportfs
        params: {clientspec: 192.168.60.0/24, directory: /srv/nfs/export, fsid: "1", options: "rw,sync"}
      - ip: 192.168.60.200/24 # It comes last, so that clients never reach a server without the export.
        interface: eth0
