# A two-node cluster without a third machine or a shared disk. Create it with 'picket init --witness bmc', as in
# docs/tutorials/postgresql.md. The comments in postgresql-replicated.yaml and drbd.yaml explain how to prepare the
# database and the DRBD resource. Delete the group that you do not need.
cluster: demo
alerts: # Use your own addresses. See docs/how-to/monitoring.md for a mail relay and other targets.
  - mail: {to: admin@example.org, from: picket@example.org}
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/node2.bmc
groups:
  db:
    nodes: [node1, node2]
    resources:
      - postgresql: 17/main
        min_standbys: 0 # Commits continue on one node while the other is down. With 1, they wait.
      - ip: 192.168.60.201/24
        interface: eth0
  files:
    nodes: [node1, node2]
    resources:
      - drbd: r0
      - filesystem: /srv/files
        device: /dev/drbd0
        type: ext4
      - ip: 192.168.60.200/24
        interface: eth0
