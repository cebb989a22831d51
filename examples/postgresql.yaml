# PostgreSQL 17 on Debian 13, with its data on a disk that all three nodes can reach (SAN or iSCSI). On each node, run:
#   all# apt install postgresql
#   all# systemctl disable --now postgresql
#   all# pg_conftool 17 main set data_directory /srv/postgresql/17/main
#   all# pg_conftool 17 main set listen_addresses '*'
#   all# echo 'host all all 192.168.60.0/24 scram-sha-256' >>/etc/postgresql/17/main/pg_hba.conf
#   all# id postgres
# The user and group IDs must be the same on all nodes, because the file system stores file ownership by number.
#
# Before you apply this file, copy the data to the shared disk from one node. mkfs ERASES the disk:
#   node1# mkfs.ext4 /dev/disk/by-id/wwn-0x5000c500a0b1c2d3
#   node1# mount --mkdir /dev/disk/by-id/wwn-0x5000c500a0b1c2d3 /srv/postgresql
#   node1# cp -a /var/lib/postgresql/17 /srv/postgresql/
#   node1# umount /srv/postgresql
# This copies node1's databases, or the empty database that the package created. From now on, only picket mounts the
# disk, so do not add it to /etc/fstab.
cluster: demo
alerts: # Use your own addresses. See docs/how-to/monitoring.md for a mail relay and other targets.
  - mail: {to: admin@example.org, from: picket@example.org}
timing:
  profile: default
  drain: 5s # How long a failed node's writes can still reach the disk. This depends on your storage.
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
  db:
    nodes: [node1, node2, node3]
    resources:
      - filesystem: /srv/postgresql
        device: /dev/disk/by-id/wwn-0x5000c500a0b1c2d3
        type: ext4
        options: noatime
      - systemd: postgresql@17-main.service
      - ip: 192.168.60.201/24 # Last, so that clients connect only when the database is ready.
        interface: eth0
