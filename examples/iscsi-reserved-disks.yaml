# An iSCSI target on two nodes with shared disks and no fence device. On each node, run:
#   apt install lvm2 targetcli-fb resource-agents && systemctl disable --now rtslib-fb-targetctl
# On one node, create the volumes. These commands ERASE both disks:
#   vgcreate shared /dev/disk/by-id/wwn-0x5000c500a0b1c2d5 /dev/disk/by-id/wwn-0x5000c500a0b1c2d6
#   lvcreate -n data -l 100%FREE shared && vgchange -an shared
# Use a third, blank LUN as the witness:
#   picket witness use disk:/dev/disk/by-id/wwn-0x5000c500a0b1c2d7
# See "Prepare iSCSI clients" in docs/how-to/shared-storage.md.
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
      - ocf: heartbeat:iSCSITarget
        params:
          implementation: lio-t
          iqn: iqn.2026-01.com.example:storage
          portals: 192.168.60.200:3260
          allowed_initiators: iqn.2026-01.com.example:client
      - ocf: heartbeat:iSCSILogicalUnit
        params:
          implementation: lio-t
          target_iqn: iqn.2026-01.com.example:storage
          path: /dev/shared/data
          lun: "0"
          scsi_sn: 7c1e52a9 # Choose your own. Clients identify the disk by it, and the default is the same in every cluster.
      - ip: 192.168.60.200/24 # It comes last, so that clients never reach a target without the logical unit.
        interface: eth0
