# A file system that DRBD replicates between node1 and node2. node3 only provides a vote. See docs/how-to/drbd.md.
#
# Install DRBD on node1 and node2:
#   both# apt install drbd-utils
#   both# modprobe drbd
# Create /etc/drbd.d/r0.res on both nodes. The name after 'on' must match the output of uname -n:
#   resource r0 {
#     device /dev/drbd0;
#     disk /dev/vg0/r0;
#     meta-disk internal;
#     disk { fencing resource-and-stonith; }
#     handlers { fence-peer "/usr/bin/picket drbd fence-peer"; }
#     on node1 { address 10.10.10.11:7789; }
#     on node2 { address 10.10.10.12:7789; }
#   }
# If the disks are new, create the file system before you apply this file. These commands ERASE the disks:
#   both# drbdadm create-md r0
#   both# drbdadm up r0
#   node1# drbdadm primary --force r0
#   node1# mkfs.ext4 /dev/drbd0
# picket then adopts the running primary.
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
  files:
    nodes: [node1, node2]
    resources:
      - drbd: r0
      - filesystem: /srv/files
        device: /dev/drbd0
        type: ext4
      - ip: 192.168.60.200/24
        interface: eth0
