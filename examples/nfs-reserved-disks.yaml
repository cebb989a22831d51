# An NFSv4 server on two nodes with shared disks and no fence device. Clients mount 192.168.60.200:/srv/nfs/export.
# On each node, run:
#   apt install lvm2 nfs-kernel-server resource-agents
# Then follow "Prepare an NFS server" in docs/how-to/shared-storage.md.
# On one node, create the volumes. These commands ERASE both disks:
#   vgcreate shared /dev/disk/by-id/wwn-0x5000c500a0b1c2d5 /dev/disk/by-id/wwn-0x5000c500a0b1c2d6
#   lvcreate -n data -l 100%FREE shared && mkfs.ext4 /dev/shared/data
#   mount /dev/shared/data /mnt && mkdir /mnt/export && umount /mnt && vgchange -an shared
# Use a third, blank LUN as the witness:
#   picket witness use disk:/dev/disk/by-id/wwn-0x5000c500a0b1c2d7
cluster: demo
alerts: # Use your own addresses. See docs/how-to/monitoring.md for a mail relay and other targets.
  - mail: {to: admin@example.org, from: picket@example.org}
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
      - systemd: nfsdcld.service
      - systemd: nfs-server.service
        may_run_twice: true # The kernel of a failed node can still serve reads, so clients must mount only the virtual IP.
      - ocf: heartbeat:exportfs
        params: {clientspec: 192.168.60.0/24, directory: /srv/nfs/export, fsid: "1", options: "rw,sync", rmtab_backup: none}
      - ip: 192.168.60.200/24 # It comes last, so that clients never reach a server without the export.
        interface: eth0
