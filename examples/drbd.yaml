# A file system that DRBD mirrors between two machines; the third has a vote and no copy. On node1 and node2:
#   both# apt install drbd-utils
#   both# modprobe drbd
# Both get this /etc/drbd.d/r0.res, in which 'on' is followed by what uname -n prints:
#   resource r0 {
#     device /dev/drbd0;
#     disk /dev/vg0/r0;
#     meta-disk internal;
#     disk { fencing resource-and-stonith; }
#     handlers { fence-peer "/usr/bin/picket drbd fence-peer"; }
#     on node1 { address 10.10.10.11:7789; }
#     on node2 { address 10.10.10.12:7789; }
#   }
# New disks get their file system once, before this file is applied. That ERASES them:
#   both# drbdadm create-md r0
#   both# drbdadm up r0
#   node1# drbdadm primary --force r0
#   node1# mkfs.ext4 /dev/drbd0
# picket takes the primary over where it is.
cluster: demo
nodes: # as in chapter two of docs/install.md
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
  files:
    nodes: [node1, node2]
    resources:
      - drbd: r0
      - filesystem: /srv/files
        device: /dev/drbd0
        type: ext4
      - ip: 192.168.60.200/24
        interface: eth0
